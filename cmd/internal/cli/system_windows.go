package cli

import (
	"errors"
	"os"
	"os/exec"

	"github.com/cpctl/cpctl/pkg/store"
)

// GiveWay does nothing, because nodes do not run on Windows.
func GiveWay() {}

// stopGracefully does nothing. Windows has no SIGTERM, so the process is killed at once.
func stopGracefully(*exec.Cmd, bool) {}

// stdoutLostReason returns "". On Windows, a broken pipe is detected only on the first write.
func stdoutLostReason() string { return "" }

// useDescriptor returns an error, because Windows processes do not inherit descriptors by number.
func useDescriptor(string) (*PendingFile, error) {
	return nil, store.Errorf(store.CodeRefused, "--fd is not supported on Windows").WithHint("pass --out FILE")
}

// duplicateOutput is never called, because no path names a descriptor on Windows.
func duplicateOutput(int, string) (*os.File, error) { return nil, errors.ErrUnsupported }

func ownedByRoot(os.FileInfo) bool { return false }
