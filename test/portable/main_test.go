//go:build darwin || cpctl_portable

package portable

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/cmd/cpctl-provider/testdata/asprovider"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/isolate"
)

const patience = 2 * time.Minute

// The test binary acts as the program under whose name it is started.
func TestMain(m *testing.M) {
	asprovider.Main()
	switch filepath.Base(os.Args[0]) {
	case "cpctl":
		env := cmd.System()
		env.System = filepath.Join(os.Getenv("HOME"), "system") // root's default data directory
		os.Exit(cmd.Main(env, os.Args[1:]))
	case "go": // imitates "go run . ARGS", without the time for linking
		child := exec.Command("cpctl", os.Args[3:]...)
		child.Stdout, child.Stderr = os.Stdout, os.Stderr
		child.Run()
		os.Exit(child.ProcessState.ExitCode())
	}
	isolate.Run(m)
}

// machine is a user's environment.
type machine struct {
	t          *testing.T
	home, temp string
}

// longestTemp is the length of the longest TMPDIR that the demo and "cpctl dev" use instead of /tmp.
const longestTemp = 71

func newMachine(t *testing.T) *machine {
	m := &machine{t: t}
	var err error
	m.home, err = os.MkdirTemp("/tmp", "cpctl-")
	m.must(err)
	t.Cleanup(func() { os.RemoveAll(m.home) })
	m.temp = m.pathOfLength(longestTemp)
	target := m.pathOfLength(longestTemp + len("/private"))
	m.must(os.Mkdir(target, 0o700))
	m.must(os.Symlink(target, m.temp))

	self, err := os.Executable()
	m.must(err)
	m.must(os.Mkdir(m.home+"/bin", 0o700))
	for _, name := range []string{"cpctl", asprovider.Name, "go"} {
		m.must(os.Symlink(self, filepath.Join(m.home, "bin", name)))
	}
	return m
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) pathOfLength(n int) string {
	return m.home + "/" + strings.Repeat("d", n-len(m.home)-1)
}

// process is a shell script. Its process group is killed when the test ends.
type process struct {
	*exec.Cmd
	t   *testing.T
	log string
}

func (m *machine) start(script string) process {
	m.t.Helper()
	log, err := os.CreateTemp(m.home, "log")
	m.must(err)
	defer log.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	m.t.Cleanup(cancel)
	c := exec.CommandContext(ctx, "bash", "-ec", script)
	c.Dir, c.Stdout, c.Stderr = m.home, log, log
	c.Env = []string{
		"HOME=" + m.home,
		"TMPDIR=" + m.temp + "/",
		"PATH=" + m.home + "/bin:" + os.Getenv("PATH"),
		"CPCTL_TIMEOUT=" + patience.String(),
		"CPCTL_HEARTBEAT_TIMEOUT=2s",
	}
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	m.must(c.Start())
	m.t.Cleanup(func() {
		syscall.Kill(-c.Process.Pid, syscall.SIGKILL)
		c.Wait()
	})
	return process{c, m.t, log.Name()}
}

// run runs a script, and checks its exit code and a part of its output.
func (m *machine) run(script string, wantCode int, wantText string) {
	m.t.Helper()
	p := m.start(script)
	p.Wait()
	if code := p.ProcessState.ExitCode(); code != wantCode || !strings.Contains(p.output(), wantText) {
		m.t.Fatalf("%s\nexits with %d, want %d and %q in:\n%s", script, code, wantCode, wantText, p.output())
	}
}

func (m *machine) awaitEmptyTemp() {
	m.t.Helper()
	poll.Until(m.t, patience, "TMPDIR is empty", func() bool {
		left, err := os.ReadDir(m.temp)
		return err == nil && len(left) == 0
	})
}

func (p process) output() string {
	out, _ := os.ReadFile(p.log)
	return string(out)
}

// await waits until the output matches a pattern, and returns the pattern's last group.
func (p process) await(pattern string) string {
	p.t.Helper()
	var match []string
	err := poll.Retry(patience, func() error {
		if match = regexp.MustCompile(pattern).FindStringSubmatch(p.output()); match == nil {
			return fmt.Errorf("want %q in:\n%s", pattern, p.output())
		}
		return nil
	})
	if err != nil {
		p.t.Fatal(err)
	}
	return match[len(match)-1]
}
