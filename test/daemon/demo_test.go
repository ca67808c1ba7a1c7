//go:build integration

package daemon

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// runningDemo is a "cpctl demo" process with its own home directory.
type runningDemo struct {
	*exec.Cmd
	t     *testing.T
	home  string
	env   []string
	lines *bufio.Scanner
}

// newDemo prepares a demo with the given extra environment variables.
func newDemo(t *testing.T, home string, variables []string, flags ...string) *runningDemo {
	d := &runningDemo{t: t, home: home, env: append(live.Environ(home), variables...)}
	d.Cmd = exec.Command(live.Self(), append([]string{"demo"}, flags...)...)
	d.Args[0] = "cpctl"
	d.Env = d.env
	d.Stderr = os.Stderr
	return d
}

// start starts the demo, whose stdout can be read from out.
func (d *runningDemo) start(out io.Reader) {
	d.t.Helper()
	d.lines = bufio.NewScanner(out)
	if err := d.Start(); err != nil {
		d.t.Fatal(err)
	}
	late := time.AfterFunc(live.Patience, func() { d.Process.Kill() })
	d.t.Cleanup(func() { late.Stop(); d.Process.Kill() })
}

// startDemo prepares and starts a demo.
func startDemo(t *testing.T, home string, variables []string, flags ...string) *runningDemo {
	t.Helper()
	d := newDemo(t, home, variables, flags...)
	out, err := d.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	d.start(out)
	return d
}

// readTo returns the lines up to the first that matches.
func (d *runningDemo) readTo(pattern string) (read []string) {
	d.t.Helper()
	end := regexp.MustCompile(pattern)
	for d.lines.Scan() {
		read = append(read, d.lines.Text())
		if end.MatchString(d.lines.Text()) {
			return read
		}
	}
	d.t.Fatalf("the demo ended before it printed %q:\n%s", pattern, strings.Join(read, "\n"))
	return nil
}

// arrivals reads until the demo has reported line for the given number of nodes and mirrors.
func (d *runningDemo) arrivals(count int, line string) {
	d.t.Helper()
	arrived := map[string]bool{}
	for len(arrived) < count {
		read := d.readTo(`^  (n\d|mirror) +\d+ ms   ` + regexp.QuoteMeta(line) + `$`)
		arrived[strings.Fields(read[len(read)-1])[0]] = true
	}
}

// gone waits until the demo's processes have exited and its home directory holds only the
// given files.
func (d *runningDemo) gone(but ...string) {
	d.t.Helper()
	poll.Until(d.t, live.Patience, "the files of the demo are removed", func() bool {
		names := []string{}
		entries, err := os.ReadDir(d.home)
		if err != nil {
			d.t.Fatal(err)
		}
		for _, e := range entries {
			names = append(names, e.Name())
		}
		return slices.Equal(names, but)
	})
	poll.Until(d.t, live.Patience, "its processes have ended", func() bool {
		processes, err := filepath.Glob("/proc/[0-9]*/cwd")
		if err != nil {
			d.t.Fatal(err)
		}
		return !slices.ContainsFunc(processes, func(path string) bool {
			dir, _ := os.Readlink(path) // empty if the process has exited
			return strings.Contains(dir, filepath.Join(filepath.Base(filepath.Dir(d.home)), filepath.Base(d.home), "cpctl-demo"))
		})
	})
}

// The demo shows a change reaching all nodes, a revocation, and the cluster surviving the loss of
// its leader. The commands that it suggests work as printed. Its nodes ignore the
// user's CPCTL_* settings.
func TestDemoRunsAndCleansUp(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	mine := filepath.Join(home, "mine")
	d := startDemo(t, home, []string{"CPCTL_CONTEXT=production", "CPCTL_SERVER=unix:" + mine, "CPCTL_OUTPUT=json", "CPCTL_TENANT=mine",
		"CPCTL_DATA_DIR=" + mine, "CPCTL_FILES_DIR=" + mine, "CPCTL_BACKUP_DIR=" + mine, "CPCTL_KEYS_GROUP=no-such-group", "CPCTL_ADVERTISE=192.0.2.1:1"},
		"--kill-leader-every", "1s")
	d.arrivals(3, `"https://acme.example/new"`)

	const revocation = `(?s)200 OK +eyJ.*/orders +200 OK +hello, batch\n.* --wait\n  in effect on 3 of 3 nodes, 1 of 1 mirror and 1 of 1 gate\n` +
		`.*401 Unauthorized +invalid_client\n.*/orders +401 Unauthorized`
	if printed := strings.Join(d.readTo("^Try it yourself"), "\n"); !regexp.MustCompile(revocation).MatchString(printed) {
		t.Errorf("want a token, a confirmed revocation and a refusal, got:\n%s", printed)
	}

	var typed []string
	for _, line := range d.readTo("^Press Ctrl-C to stop") {
		if command, ok := strings.CutPrefix(line, "  "); ok {
			typed = append(typed, command)
		}
	}
	d.readTo(" became the leader after ")
	bin := t.TempDir()
	if err := os.Symlink(live.Self(), filepath.Join(bin, "cpctl")); err != nil {
		t.Fatal(err)
	}
	if len(typed) != 4 || !strings.Contains(typed[3], "/mirror/data/") {
		t.Fatalf("the demo suggests %q, want four commands that end with reading the mirror's file", typed)
	}
	terminal := exec.Command("sh", "-ec", strings.Join(typed[:3], "\n"))
	terminal.Env = append(d.env, "PATH="+bin+":"+os.Getenv("PATH"), "CPCTL_TIMEOUT="+live.Patience.String())
	if out, err := terminal.CombinedOutput(); err != nil {
		t.Errorf("typed: %q\nprinted: %s%v", typed, out, err)
	}
	d.arrivals(4, `"https://acme.example/mine"`)
	if out := run(t, "", "sh", "-c", typed[3]); !strings.Contains(out, `"https://acme.example/mine"`) {
		t.Errorf("%s printed:\n%s", typed[3], out)
	}

	if err := d.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	d.readTo("^Stopped the nodes")
	if err := d.Wait(); err != nil {
		t.Errorf("after Ctrl-C: %v", err)
	}
	d.gone()
}

// After its own failover, the demo suggests killing the node that leads now, and reports only that kill.
func TestDemoSuggestsKillingTheCurrentLeader(t *testing.T) {
	t.Parallel()
	d := startDemo(t, t.TempDir(), nil)
	printed := strings.Join(d.readTo("^Press Ctrl-C to stop"), "\n")
	find := func(pattern string) string {
		match := regexp.MustCompile(pattern).FindStringSubmatch(printed)
		require.NotNil(t, match, "%s in:\n%s", pattern, printed)
		return match[1]
	}
	killed := find(`The leader, (n\d), is killed`)
	suggested := find(`kill -9 \$\(cat \S+/(n\d)/lock`)
	if suggested == killed { // on a busy machine, the restarted node can have won another election
		status := run(t, "", "env", "CPCTL_SERVER="+find(`export CPCTL_SERVER=(\S+)`), "bash", "-c", `exec -a cpctl "$0" cluster health --wait`, live.Self())
		require.Contains(t, status, "leader "+suggested)
	}

	run(t, "", "sh", "-c", find(`(?m)^  (kill -9 .*)$`))
	assert.Equal(t, suggested, strings.Fields(strings.Join(d.readTo(" was killed"), " "))[0], "the first report after the tour")
	require.NoError(t, errors.Join(d.Process.Signal(syscall.SIGINT), d.Wait()))
}

// With --once, the exit code tells whether the whole tour worked. The demo cleans up in any case.
func TestDemoOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		disturb  func(*runningDemo) error // called before the first node starts
		exitCode int
	}{
		{"success", func(*runningDemo) error { return nil }, 0},
		{"failed backup", func(d *runningDemo) error {
			return os.Mkdir(filepath.Join(d.home, "cpctl-demo", "backup.tgz"), 0o700)
		}, 1},
		{"failed mirror", func(d *runningDemo) error { // a file takes the place of the mirror's directory
			return os.WriteFile(filepath.Join(d.home, "cpctl-demo", "mirror"), nil, 0o600)
		}, 1},
		{"interrupt", func(d *runningDemo) error { return d.Process.Signal(syscall.SIGINT) }, 130},
	} {
		t.Run(c.name, func(t *testing.T) {
			// A full pipe blocks the demo at its first line, right after it has created its directory.
			out, in := fullPipe(t)
			d := newDemo(t, t.TempDir(), nil, "--once")
			d.Stdout = in
			d.start(out)
			in.Close()
			poll.Until(t, live.Patience, "the demo has created its directory", func() bool {
				_, err := os.Stat(filepath.Join(d.home, "cpctl-demo"))
				return err == nil
			})
			if err := c.disturb(d); err != nil {
				t.Fatal(err)
			}

			last := ""
			for d.lines.Scan() {
				last = d.lines.Text()
			}
			if err := d.Wait(); d.ProcessState.ExitCode() != c.exitCode {
				t.Errorf("the demo ended with %v, want exit code %d", err, c.exitCode)
			}
			if finished := strings.Contains(last, "401 Unauthorized"); finished != (c.exitCode == 0) {
				t.Errorf("the last line is %q", last)
			}
			d.gone()
		})
	}
}

// fullPipe returns a pipe that is filled with empty lines, so that the next write blocks.
func fullPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(); w.Close() })
	size, err := unix.FcntlInt(w.Fd(), unix.F_GETPIPE_SZ, 0)
	if err == nil {
		_, err = w.WriteString(strings.Repeat("\n", size))
	}
	if err != nil {
		t.Fatal(err)
	}
	return r, w
}

// A demo that waits for the user rarely reads files. A busy machine can only lower the rate.
func TestIdleDemoPollsSlowly(t *testing.T) {
	t.Parallel()
	d := startDemo(t, t.TempDir(), nil)
	d.readTo("^Press Ctrl-C to stop")
	readCalls := func() (n int) {
		counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", d.Process.Pid))
		if err != nil {
			t.Skip(err) // the kernel has no I/O accounting
		}
		_, rest, _ := strings.Cut(string(counters), "syscr:")
		if _, err := fmt.Sscan(rest, &n); err != nil {
			t.Fatal(err)
		}
		return n
	}

	const calls, maxPerSecond = 64, 150
	began := time.Now()
	before := readCalls()
	poll.Until(t, live.Patience, "the demo has polled several times", func() bool { return readCalls() >= before+calls })
	if rate := calls / time.Since(began).Seconds(); rate > maxPerSecond {
		t.Errorf("%.0f read calls per second, want at most %d", rate, maxPerSecond)
	}
	if err := errors.Join(d.Process.Signal(syscall.SIGINT), d.Wait()); err != nil {
		t.Error(err)
	}
}

// The demo's processes and files are removed whenever it is killed. An unrelated
// directory with the same name is kept.
func TestKilledDemoLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	for _, moment := range []string{"^Starting", " ms  ", " is the new leader", "^  All three nodes"} {
		home := t.TempDir()
		if err := os.Mkdir(filepath.Join(home, "cpctl-demo"), 0o700); err != nil {
			t.Fatal(err)
		}
		d := startDemo(t, home, nil)
		d.readTo(moment)
		if err := d.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		var exit *exec.ExitError
		if err := d.Wait(); !errors.As(err, &exit) {
			t.Errorf("killed at %q: %v", moment, err)
		}
		d.gone("cpctl-demo")
	}
}
