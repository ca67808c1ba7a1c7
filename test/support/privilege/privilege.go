// Package privilege marks the tests that need root. "bash .ci/run root" tests every package that
// imports it, so nobody has to keep a list of these tests.
package privilege

import (
	"os"
	"testing"
)

// requiredVariable is the environment variable that "bash .ci/run root" sets.
const requiredVariable = "CPCTL_TEST_ROOT"

// NeedRoot skips the test unless it runs as root. The purpose completes the sentence "needs root to".
// If only one case of a test needs root, call it in a subtest.
//
// Root in a container lacks most capabilities, so the test should still skip itself if the kernel
// refuses a call. Under "bash .ci/run root", the test fails if it is skipped for any reason, so
// call NeedRoot before checking for the programs that the test needs.
func NeedRoot(t testing.TB, purpose string) {
	t.Helper()
	if os.Getenv(requiredVariable) != "" {
		t.Cleanup(func() {
			if t.Skipped() {
				t.Errorf("the test was skipped, but must run because %s is set", requiredVariable)
			}
		})
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root to " + purpose)
	}
}
