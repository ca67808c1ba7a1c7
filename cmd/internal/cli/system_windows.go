package cli

import (
	"io/fs"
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

// openToOthers returns false. On Windows, the mode is always 0666 or 0444 and does not reflect who
// can read the file.
func openToOthers(fs.FileInfo) bool { return false }
