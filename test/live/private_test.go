//go:build integration

package live

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/test/support/privilege"
)

// launch preserves SysProcAttr, which Privately depends on.
func TestLaunchHonorsUnshareFlags(t *testing.T) {
	privilege.NeedRoot(t, "create a mount namespace")
	exitExpected, err := os.Readlink("/proc/self/ns/mnt")
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	c := exec.Command("readlink", "/proc/self/ns/mnt")
	c.Stdout = &out
	c.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	p, err := launches().launch(c)
	if err != nil {
		t.Skipf("no mount namespace: %v", err)
	}
	<-p.exited
	if got := strings.TrimSpace(out.String()); p.state.ExitCode() != 0 || got == "" || got == exitExpected {
		t.Errorf("it ended with %v in %q, this process is in %q", p.state, got, exitExpected)
	}
}
