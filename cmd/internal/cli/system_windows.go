package cli

import (
	"errors"
	"os"
	"os/exec"

	"golang.org/x/term"

	"github.com/cpctl/cpctl/pkg/store"
)

// LowerPriority does nothing, because nodes do not run on Windows.
func LowerPriority() {}

// stopGracefully does nothing. Windows has no SIGTERM, so the process is killed at once.
func stopGracefully(*exec.Cmd, bool) {}

// stdoutLostReason returns "". On Windows, a broken pipe is detected only on the first write.
func stdoutLostReason() string { return "" }

// useDescriptor returns an error, because Windows processes do not inherit descriptors by number.
func useDescriptor(string) (*PendingFile, error) {
	return nil, store.Errorf(store.CodeRefused, "--fd is not supported on Windows").WithHint("pass --out FILE")
}

// These are never called, because no path names a descriptor on Windows.

func isInheritedInput(int) bool                     { return false }
func duplicate(int, string) (*os.File, error)       { return nil, errors.ErrUnsupported }
func duplicateOutput(int, string) (*os.File, error) { return nil, errors.ErrUnsupported }

func ownedByRoot(os.FileInfo) bool { return false }

// ownerOf returns zeros, because access to a file does not depend on a user and a group ID on Windows.
func ownerOf(os.FileInfo) (uid, gid int) { return 0, 0 }

func readSecret(terminal *os.File) ([]byte, error) { return term.ReadPassword(int(terminal.Fd())) }

// discardInput does nothing, because the console does not pass an unfinished line to the next program.
func discardInput(int) {}
