//go:build !linux

package privilege

import (
	"os"
	"testing"
)

// Drop runs work as a user who is subject to file modes. It skips a test that runs as root.
func Drop(t testing.TB, work func()) {
	if os.Geteuid() == 0 {
		t.Skip("root needs Linux to act as another user in one thread")
	}
	work()
}
