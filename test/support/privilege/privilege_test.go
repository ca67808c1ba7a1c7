package privilege

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestNeedRootFailsASkippedTestOnlyIfRootIsRequired(t *testing.T) {
	const inChild = "CPCTL_TEST_CHILD"
	if os.Getenv(inChild) != "" {
		NeedRoot(t, "mount")
		t.Skip("a program is missing")
	}

	reason := "needs root to mount"
	if os.Geteuid() == 0 {
		reason = "a program is missing"
	}
	for required, want := range map[string]string{"": "--- SKIP", "1": "--- FAIL"} {
		child := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), inChild+"=1", requiredVariable+"="+required)
		out, err := child.CombinedOutput()
		if !strings.Contains(string(out), want) || !strings.Contains(string(out), reason) {
			t.Errorf("%s=%s: %v, want %q and %q in:\n%s", requiredVariable, required, err, want, reason, out)
		}
	}
}
