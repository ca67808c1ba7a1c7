//go:build integration && linux && amd64

package years

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/isolate"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/loopback"
)

func TestMain(m *testing.M) { os.Exit(isolate.Run(m)) }

const (
	day      = 24 * time.Hour
	year     = 365 * day
	patience = 2 * time.Minute
)

// A site is the test's working directory, with processes that share a movable clock.
type site struct {
	t       *testing.T
	dir     string
	host    string        // a loopback address of its own, which replaces HOST in commands
	skipped *atomic.Int64 // in seconds
	running map[string]*exec.Cmd
}

func newSite(t *testing.T) *site {
	if !long.Named() {
		t.Skip("it runs with: bash .ci/run years")
	}
	s := &site{t: t, dir: t.TempDir(), host: loopback.Host(), running: map[string]*exec.Cmd{}}
	build := exec.Command("go", "build", "-overlay=test/years/testdata/overlay.json", "-ldflags=-w -checklinkname=0", "-o", s.dir, ".", "./cmd/cpctl-provider")
	build.Dir, build.Stderr = "../..", t.Output()
	s.check(build.Run())

	t.Chdir(s.dir)
	s.check(os.WriteFile("boot", []byte("boot"), 0o600)) // with a boot ID from a file, ages follow the wall clock
	clock, err := os.Create("clock")
	s.check(err)
	defer clock.Close()
	s.check(clock.Truncate(8))
	page, err := syscall.Mmap(int(clock.Fd()), 0, 8, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	s.check(err)
	s.skipped = (*atomic.Int64)(unsafe.Pointer(&page[0]))

	t.Cleanup(func() {
		for name, process := range s.running {
			process.Wait() // the test's context has killed it
			if log := s.read(name + ".log"); t.Failed() {
				t.Logf("the log of %s ends with:\n%s", name, log[max(0, len(log)-2000):])
			}
		}
	})
	return s
}

func (s *site) skip(d time.Duration) { s.skipped.Add(int64(d / time.Second)) }
func (s *site) age() time.Duration   { return time.Duration(s.skipped.Load()) * time.Second }

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// eventually waits until attempt succeeds.
func (s *site) eventually(attempt func() error) {
	s.t.Helper()
	s.check(poll.Retry(patience, attempt))
}

func (s *site) read(file string) string {
	s.t.Helper()
	b, err := os.ReadFile(file)
	s.check(err)
	return strings.TrimSpace(string(b))
}

// awaitOutput waits until a process has printed text.
func (s *site) awaitOutput(name, text string) {
	s.t.Helper()
	poll.Until(s.t, patience, name+" prints "+text, func() bool { return strings.Contains(s.read(name+".log"), text) })
}

func (s *site) command(line string) *exec.Cmd {
	words := strings.Fields(strings.ReplaceAll(line, "HOST", s.host))
	c := exec.CommandContext(s.t.Context(), filepath.Join(s.dir, words[0]), words[1:]...)
	c.Env = []string{"HOME=" + s.dir, "YEARS_CLOCK_FILE=clock", "CPCTL_BOOT_ID_FILE=boot"}
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return c
}

// try runs a command, and returns its stdout and stderr.
func (s *site) try(line string) (string, error) {
	out, err := s.command(line).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("day %d: %s: %w\n%s", s.age()/day, line, err, out)
	}
	return string(out), err
}

// run is like try for a command that must succeed.
func (s *site) run(line string) string {
	s.t.Helper()
	out, err := s.try(line)
	s.check(err)
	return out
}

// start starts a process, whose output replaces NAME.log.
func (s *site) start(name, line string) {
	s.t.Helper()
	log, err := os.Create(name + ".log")
	s.check(err)
	defer log.Close()
	c := s.command(line)
	c.Stdout, c.Stderr = log, log
	s.check(c.Start())
	s.running[name] = c
}

// startNode starts the node n1, n2 or n3.
func (s *site) startNode(n int, flags string) {
	s.t.Helper()
	s.start(fmt.Sprint("n", n), fmt.Sprintf("cpctl node --name n%d --data-dir n%[1]d --listen HOST:770%[1]d --heartbeat-timeout 2s --election-timeout 2s %s", n, flags))
}

func (s *site) stop(names ...string) {
	s.t.Helper()
	for _, name := range names {
		s.check(s.running[name].Process.Signal(syscall.SIGTERM))
		s.check(s.running[name].Wait())
	}
}

// logIn saves a context for a role. The flags are for the login command.
func (s *site) logIn(role, flags string) {
	s.t.Helper()
	s.run("cpctl token create --data-dir n1 --name ana --out login.token --role " + role)
	s.run("cpctl login HOST:7701 --token-file login.token --name prod " + flags)
	s.check(os.Remove("login.token"))
}
