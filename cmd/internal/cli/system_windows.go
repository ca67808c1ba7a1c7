package cli

import (
	"context"
	"io/fs"
	"os/exec"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// GiveWay does nothing, because nodes do not run on Windows.
func GiveWay() {}

// Shell returns a command that runs text in sh, with args as $1, $2 and so on.
func Shell(ctx context.Context, text string, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, "sh", append([]string{"-c", text, "sh"}, args...)...)
	c.WaitDelay = time.Second
	return c
}

// stdoutLostReason returns "". On Windows, a broken pipe is detected only on the first write.
func stdoutLostReason() string { return "" }

// useDescriptor returns an error, because Windows processes do not inherit descriptors by number.
func useDescriptor(string) (*PendingFile, error) {
	return nil, store.Errorf(store.CodeRefused, "--fd is not supported on Windows").WithHint("pass --out FILE")
}

// openToOthers returns false. On Windows, the mode is always 0666 or 0444 and does not reflect who
// can read the file.
func openToOthers(fs.FileInfo) bool { return false }
