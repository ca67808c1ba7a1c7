//go:build linux

package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/cpctl-provider/testdata/asprovider"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/providertest"
)

const (
	mib         = 1 << 20
	ballastSize = 16 * mib
)

// imitateCgroup returns a command prefix that shows a program a cgroup with the given content of its limit files.
// The program sees ordinary files at /sys/fs/cgroup, in a mount namespace of its own. No real cgroup changes.
func imitateCgroup(t *testing.T, limit string) (wrap []string) {
	t.Helper()
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Skipf("needs cgroups: %v", err)
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil || !regexp.MustCompile(` /sys/fs/cgroup\S* .* - cgroup`).Match(mounts) {
		t.Skip("needs cgroups at /sys/fs/cgroup")
	}

	// The files cover both versions of cgroups, and mounts of the whole hierarchy or only of the process's group.
	root := t.TempDir()
	for line := range strings.Lines(string(groups)) {
		group := strings.TrimSpace(strings.SplitN(line, ":", 3)[2])
		for _, name := range []string{"memory.max", "unified/memory.max", "memory/memory.limit_in_bytes"} {
			mount := filepath.Join(root, filepath.Dir(name))
			for _, dir := range []string{mount, filepath.Join(mount, filepath.Clean(group))} {
				if err := os.MkdirAll(dir, 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(filepath.Join(dir, filepath.Base(name)), []byte(limit), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
	}

	const script = `mount --bind "$0" /sys/fs/cgroup && exec "$@"`
	wrap = []string{"unshare", "--map-root-user", "--mount", "sh", "-c", script, root}
	if out, err := wrapped(wrap, "true").CombinedOutput(); err != nil {
		t.Skipf("needs a user namespace with mounts: %v: %s", err, out)
	}
	return wrap
}

func wrapped(wrap []string, args ...string) *exec.Cmd {
	return exec.Command(wrap[0], slices.Concat(wrap[1:], args)...)
}

// metric waits until a process serves its metrics, and returns one of them.
func metric(t *testing.T, address, name string) int64 {
	t.Helper()
	var match [][]byte
	poll.Until(t, live.Patience, address+" serves "+name, func() bool {
		response, err := http.Get("http://" + address + "/metrics")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body) // after an error, there is no match
		match = regexp.MustCompile(`(?m)^` + name + ` (\d+)\n`).FindSubmatch(body)
		return match != nil
	})
	value, err := strconv.ParseInt(string(match[1]), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return value
}

// server is a running node, mirror, gate or provider.
type server struct{ monitor, logFile string }

// startServers starts one server of each kind behind the command prefix, and returns them by kind.
func startServers(t *testing.T, wrap []string) map[string]server {
	servers := map[string]server{}
	prepare := func(kind string, n *live.Node) {
		servers[kind] = server{monitor: live.ReserveAddress(t), logFile: n.Log}
		n.Wrap, n.Flags = wrap, append(n.Flags, "--http", servers[kind].monitor)
	}

	c := live.New(t)
	prepare("node", c.Add())
	c.Found()
	c.Must(c.Servers(0), "tenant", "create", "acme", "--set", "key_policy.alg=ES256")

	keys := filepath.Join(c.Dir, "keys")
	mirror := c.AddMirror("mirror", c.MirrorToken("mirror", "-t", "acme", "--signing-keys"), "--keys-dir", keys)
	prepare("mirror", mirror.Node)
	mirror.Start()
	mirror.Ready()

	gate := c.AddGate("gate", c.GateToken("gate", "-t", "acme"),
		"-t", "acme", "--resource", "https://api.acme.example", "--listen", "127.0.0.1:0")
	prepare("gate", gate.Node)
	gate.Start()
	gate.Ready()

	program := filepath.Join(c.Dir, asprovider.Name)
	if err := os.Symlink(live.Self(), program); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(program + ".log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	servers["provider"] = server{monitor: live.ReserveAddress(t), logFile: log.Name()}
	provider := wrapped(wrap, program, "--data-dir", mirror.Dir, "--keys-dir", keys,
		"--listen", "127.0.0.1:0", "--http", servers["provider"].monitor)
	provider.Env, provider.Stderr = live.Environ(c.Dir), log
	providertest.Start(t, provider).Next("ready")
	return servers
}

func TestMemoryLimitOfServers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name                string
		cgroupMiB, limitMiB int64
		ballast             bool
	}{
		{name: "small", cgroupMiB: 1000, limitMiB: 900, ballast: false},
		{name: "large", cgroupMiB: 2000, limitMiB: 1800, ballast: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for kind, s := range startServers(t, imitateCgroup(t, fmt.Sprint(c.cgroupMiB*mib))) {
				if got := metric(t, s.monitor, "go_memlimit_bytes"); got != c.limitMiB*mib {
					t.Errorf("the %s's limit is %d, want %d", kind, got, c.limitMiB*mib)
				}
				// Without a ballast, the heap of a new server is much smaller. A mirror never has one.
				want := c.ballast && kind != "mirror"
				if heap := metric(t, s.monitor, "go_memstats_heap_alloc_bytes"); (heap > ballastSize) != want {
					t.Errorf("the %s's heap has %d bytes, want a ballast: %t", kind, heap, want)
				}
				line := fmt.Sprintf(`msg="following a memory limit" limit_mib=%d source=cgroup`, c.limitMiB)
				poll.Until(t, live.Patience, "the "+kind+" logs "+line, func() bool {
					log, err := os.ReadFile(s.logFile)
					return err == nil && strings.Contains(string(log), line)
				})
			}
		})
	}
}

// With GOGC=off, only a memory limit starts a garbage collection.
func TestMemoryLimitOfALongCommand(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	trace, err := os.Create(filepath.Join(home, "trace"))
	if err != nil {
		t.Fatal(err)
	}
	defer trace.Close()
	command := wrapped(imitateCgroup(t, fmt.Sprint(mib)), live.Self(), "lint", "-f", "-")
	command.Env, command.Stderr = live.Environ(home, "GOGC=off", "GODEBUG=gctrace=1"), trace
	stdin, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	defer command.Wait()
	defer stdin.Close()

	poll.Until(t, live.Patience, "the command collects garbage", func() bool {
		if _, err := io.WriteString(stdin, strings.Repeat("# a comment\n", 500)); err != nil {
			t.Fatalf("the command has stopped reading: %v", err)
		}
		output, err := os.ReadFile(trace.Name())
		return err == nil && strings.HasPrefix(string(output), "gc 1 @") // the command itself prints nothing
	})
}
