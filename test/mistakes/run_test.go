//go:build integration

package mistakes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/support/long"
)

// patience is the timeout for one build or one test run.
const patience = 10 * time.Minute

// needs skips the test if git or go is missing.
func needs(t *testing.T) {
	t.Helper()
	for _, tool := range []string{"git", "go"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s in PATH", tool)
		}
	}
}

// root returns the absolute path of the module root.
func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// suite holds the tests of one package that catch injected bugs. It is built once with all
// bugs compiled in, and run once with none active.
type suite struct {
	pkg     string
	tests   []string
	overlay string // file for go build -overlay

	once    sync.Once
	binary  string
	built   error
	healthy string // test output with no mistake active
}

// building serializes builds, so that each can use the cached results of the previous
// one.
var building sync.Mutex

// build compiles the test binary.
func (s *suite) build(t *testing.T, dir string) error {
	building.Lock()
	defer building.Unlock()
	s.binary = filepath.Join(dir, strings.ReplaceAll(s.pkg, "/", "-")[2:]+".test")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	c := exec.CommandContext(ctx, "go", "test", "-c", "-tags=integration", "-vet=off", "-overlay", s.overlay, "-o", s.binary, s.pkg)
	c.Dir = root(t)
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%s does not build: %v\n%s", s.pkg, err, out)
	}
	return nil
}

// run runs tests in the package's directory, like "go test". An empty mistake
// activates none.
func (s *suite) run(t *testing.T, tests, mistake string) (output string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience+10*time.Second)
	defer cancel()
	c := exec.CommandContext(ctx, s.binary, "-test.run", tests, "-test.v", "-test.timeout", patience.String())
	c.Dir = filepath.Join(root(t), s.pkg)
	tmp, err := os.MkdirTemp(long.Memory(), "cpctl-") // a short path, because tests create Unix sockets in it
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(tmp)
	c.Env = append(os.Environ(), "TMPDIR="+tmp, "CPCTL_TEST_LOGS=", Variable+"="+mistake) // do not keep the logs of expected failures
	out, err := c.CombinedOutput()
	return string(out), err
}

// prepare builds the tests and runs them with no bug active.
func (s *suite) prepare(t *testing.T, dir string) error {
	s.once.Do(func() {
		s.built = s.build(t, dir)
		if s.built != nil {
			return
		}
		var err error
		s.healthy, err = s.run(t, "^("+strings.Join(s.tests, "|")+")$", "")
		if err != nil {
			s.healthy += fmt.Sprintf("\n%v", err)
		}
	})
	return s.built
}

// catches activates an injected bug and returns nil if its test fails. The test must pass
// without the bug. If the test was skipped, skipped gives the reason.
func (s *suite) catches(t *testing.T, m *mistake) (skipped string, err error) {
	t.Helper()
	switch {
	case strings.Contains(s.healthy, "--- SKIP: "+m.test+" "):
		return m.test + " of " + s.pkg + " is skipped here, so that nothing can be said of the mistake", nil
	case !strings.Contains(s.healthy, "=== RUN   "+m.test+"\n"):
		return "", fmt.Errorf("%s of %s did not run:\n%s", m.test, s.pkg, s.healthy)
	case !strings.Contains(s.healthy, "--- PASS: "+m.test+" "):
		return "", fmt.Errorf("without any mistake %s of %s does not pass:\n%s", m.test, s.pkg, s.healthy)
	}

	switch out, err := s.run(t, "^"+m.test+"$", m.name()); {
	case err == nil:
		return "", fmt.Errorf("%s of %s passes with %s: it does not catch the mistake", m.test, s.pkg, m.path)
	case !strings.Contains(out, "--- FAIL: "+m.test+" "):
		return "", fmt.Errorf("%s of %s ended otherwise than by failing: %v\n%s", m.test, s.pkg, err, out)
	}
	return "", nil
}
