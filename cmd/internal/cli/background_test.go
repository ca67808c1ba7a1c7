//go:build linux

package cli

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The test runs in a child process, because a process cannot raise its priority again.
func TestBackgroundPriorityAppliesToAllThreads(t *testing.T) {
	if os.Getenv("CPCTL_TEST_BACKGROUND") == "" {
		again := exec.Command(os.Args[0], "-test.run", t.Name(), "-test.v")
		again.Env = append(os.Environ(), "CPCTL_TEST_BACKGROUND=1")
		out, err := again.CombinedOutput()
		assert.NoError(t, err, "%s", out)
		assert.Contains(t, string(out), "PASS")
		return
	}
	LowerPriority()
	LowerPriority() // a second call must not lower the priority further
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil || len(threads) < 2 {
		t.Fatalf("%d threads, %v", len(threads), err)
	}
	for _, thread := range threads {
		stat, err := os.ReadFile("/proc/self/task/" + thread.Name() + "/stat")
		if err != nil {
			t.Fatal(err)
		}
		_, after, _ := strings.Cut(string(stat), ") ") // the remainder starts at field 3 of /proc/PID/stat; the nice value is field 19
		if nice := strings.Fields(after)[19-3]; nice != strconv.Itoa(niceness) {
			t.Errorf("thread %s has the niceness %s, want %d", thread.Name(), nice, niceness)
		}
	}
}
