//go:build integration

package live

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/support/privilege"
)

// launch preserves SysProcAttr, which Privately depends on.
func TestLaunchHonorsUnshareFlags(t *testing.T) {
	privilege.NeedRoot(t, "create a mount namespace")
	parentNamespace, err := os.Readlink("/proc/self/ns/mnt")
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
	got := strings.TrimSpace(out.String())
	assert.Zero(t, p.state.ExitCode(), "exit code; output: %s", got)
	assert.NotEmpty(t, got, "the mount namespace of the child")
	assert.NotEqual(t, parentNamespace, got, "the child shares the mount namespace of this process")
}
