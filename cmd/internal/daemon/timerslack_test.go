package daemon

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/support/privilege"
)

func TestTimerSlackIsSetForAllThreads(t *testing.T) {
	privilege.NeedRoot(t, "change the timer slack of other threads")
	err := relaxTimers()
	if errors.Is(err, os.ErrPermission) || errors.Is(err, os.ErrNotExist) {
		t.Skipf("the kernel does not let this user change it: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}

	b, err := os.ReadFile("/proc/self/timerslack_ns")
	if err != nil || strings.TrimSpace(string(b)) != "5000000" {
		t.Errorf("the slack is %q, %v", b, err)
	}
}
