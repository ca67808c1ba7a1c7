//go:build integration

package faults

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/load"
	"github.com/cpctl/cpctl/test/support/privilege"
)

// strace returns a command prefix that makes the system calls in inject fail,
// for one path or for all. With -D, the node remains the test's direct child.
// --seccomp-bpf keeps the other calls fast.
func strace(path, inject string) []string {
	calls, _, _ := strings.Cut(inject, ":")
	wrap := []string{"strace", "-D", "--seccomp-bpf", "-f", "-qq", "-o", "/dev/null", "-e", "trace=" + calls, "-e", "inject=" + inject}
	if path != "" {
		wrap = append(wrap, "-P", path)
	}
	return wrap
}

// needInjection skips the test if strace cannot inject errors.
func needInjection(t *testing.T) {
	t.Helper()
	needTool(t, "strace")
	out, err := exec.Command("strace", append(strace("", "fdatasync:error=EIO:when=1..2")[1:], "true")...).CombinedOutput()
	if err != nil {
		t.Skipf("needs strace that may trace and inject: %v: %s", err, out)
	}
}

// needAttach skips the test unless it may call [attach]. Systems such as Ubuntu let an ordinary user's strace trace
// only the programs that it starts.
func needAttach(t *testing.T) {
	t.Helper()
	privilege.NeedRoot(t, "attach strace to a running node")
	needInjection(t)
}

// attach injects errors into a running node until heal is called. Call [needAttach] first.
func attach(t *testing.T, n *live.Node, path, inject string) (heal func()) {
	t.Helper()
	args := append(strace(path, inject)[3:], "-p", strconv.Itoa(n.PID())) // without "strace", -D and --seccomp-bpf
	tracer := exec.Command("strace", args...)
	var said strings.Builder
	tracer.Stderr = &said
	tracer.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	if err := tracer.Start(); err != nil {
		t.Fatal(err)
	}
	end := sync.OnceFunc(func() {
		tracer.Process.Signal(syscall.SIGTERM) // strace detaches from the node
		tracer.Wait()
	})
	t.Cleanup(end)
	poll.Until(t, live.Patience, "strace watches node "+n.Name, func() bool {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
		return err == nil && strings.Contains(string(b), fmt.Sprintf("TracerPid:\t%d\n", tracer.Process.Pid))
	})
	return end
}

// Each system call that writes the Raft log or its marker files is made to fail, at startup
// and under load. The node exits with code 13 and the reason, and no acknowledged write is
// lost.
func TestLogWriteErrorStopsNode(t *testing.T) {
	t.Parallel()
	needInjection(t)
	c := live.Found(t, 3, "--heartbeat-timeout", "500ms") // use cpctl's short default timeout, because each round may need an election
	n := c.Nodes[0]
	makeTenant(c, n)
	c.Must(n.Server(), "tenant", "create", "padding")
	b := write(t, c, 3, steady, live.Patience)
	for _, tt := range []struct {
		file, inject string
		words        string
	}{
		{"raft.db", "ftruncate:error=ENOSPC:when=1", "no space left on device"},
		{"raft.db", "fsync:error=EIO:when=1", "input/output error"},
		{"raft.db", "fdatasync:error=EIO:when=1", "input/output error"},
		{"raft.db", "fdatasync:error=ENOSPC:when=9", "no space left on device"},
		{"raft.db", "pwrite64:error=ENOSPC:when=1", "no space left on device"},
		{"raft.db", "pwrite64:error=EIO:when=40", "input/output error"},
		{"journal", "fdatasync:error=EIO:when=1", "input/output error"},
		{"journal", "fdatasync:error=EIO:when=40", "input/output error"},
		{"journal", "fdatasync:error=ENOSPC:when=41", "no space left on device"},
		{"journal", "pwrite64:error=ENOSPC:when=1", "no space left on device"},
		{"journal", "pwrite64:error=ENOSPC:when=90", "no space left on device"},
		{"journal", "pwrite64:error=EROFS:when=60", "read-only file system"},
		{"journal", "pwrite64:error=EDQUOT:when=61", "quota"},
		{"tail", "pwrite64:error=ENOSPC:when=1", "no space left on device"},
		{"tail", "pwrite64:error=EIO:when=20", "input/output error"},
		{"committed", "pwrite64:error=ENOSPC:when=1", "no space left on device"},
		{"committed", "pwrite64:error=EIO:when=15", "input/output error"},
		{"committed", "fdatasync:error=EIO:when=2", "input/output error"},
	} {
		ok := t.Run(tt.file+" "+tt.inject, func(t *testing.T) {
			c, n := c.As(t), n
			n.Stop()
			file := filepath.Join(n.Dir, "raft", tt.file)
			n.Wrap = strace(file, tt.inject)
			n.Start()
			if tt.file == "raft.db" {
				grow(t, c, b, n)
			}
			n.Ends(13)
			n.Wrap = nil
			wantLastError(t, n, file, tt.words, "restart the node")
			if _, err := os.Lstat(filepath.Join(n.Dir, "node.running")); err == nil {
				t.Error("node.running is left, so the next start would report a crash")
			}
			b.More(t, 10)
			n.Start()
			c.Await(n)
			b.More(t, 5)
		})
		if !ok {
			return // the next case needs a running node
		}
	}
	end(t, b, n)
	c.Identical()
	noLeftovers(t, n.Dir)
}

// A node that cannot write a new term exits, although an embedded member would only close itself.
func TestTermWriteErrorStopsNode(t *testing.T) {
	t.Parallel()
	needAttach(t)
	c := live.Found(t, 3)
	leader, n := c.Leader(), c.Followers()[0]
	file := filepath.Join(n.Dir, "raft", "raft.db")
	attach(t, n, file, "pwrite64:error=EIO")
	leader.Stop()
	n.Ends(13)
	wantLastError(t, n, file, "CurrentTerm", "restart the node")
}

// grow writes large entries, which force raft.db to grow, until the node exits.
func grow(t *testing.T, c *live.Cluster, b *load.Writers, n *live.Node) {
	t.Helper()
	conn := rpc.NewClient(rpc.Options{Servers: []string{c.Nodes[1].Server(), c.Nodes[2].Server()}})
	defer conn.Close()
	padding := load.Writer{Name: "padding", Client: conn}
	deadline := time.Now().Add(live.Patience)
	note := randomText(50 << 10)
	for i := 0; n.Running() && time.Now().Before(deadline); i++ {
		req := &mutation.Request{Op: mutation.OpTenantUpdate, Name: "padding", Patch: fmt.Appendf(nil, `{"settings":{"note":"%d %s"}}`, i, note)}
		if _, err := b.Do(padding, req); err != nil {
			t.Fatal(err)
		}
	}
}

// The publisher's system calls fail for a while. The node reports that it is
// degraded, gives up leadership, and repairs its files when the calls succeed
// again.
func TestPublishErrorDegradesNodeUntilCleared(t *testing.T) {
	t.Parallel()
	needAttach(t)
	c := live.Found(t, 3)
	n := c.Nodes[0]
	makeTenant(c, n)
	b := write(t, c, 2, steady, live.Patience)
	for i, tt := range []struct {
		path, inject string
		reason       string
	}{
		{"", "renameat,renameat2:error=EIO:when=1+", "io_error"},
		{"", "renameat,renameat2:error=EROFS:when=1+", "io_error"},
		{"", "mkdirat:error=ENOSPC:when=1+", "disk_full"},
		{"data/.applied", "pwrite64:error=EDQUOT:when=1+", "disk_full"},
		{"data/.applied", "pwrite64:error=EIO:when=1+", "io_error"},
	} {
		t.Run(tt.path+" "+tt.inject, func(t *testing.T) {
			c, n := c.As(t), n
			path := tt.path
			if path != "" {
				path = filepath.Join(n.Dir, path)
			}
			pid := n.PID()
			heal := attach(t, n, path, tt.inject)
			addTenant(t, c, b, c.Servers(i), fmt.Sprintf("d%d", i)) // publishing a tenant creates a directory
			b.More(t, 10)
			degraded(t, c, n, tt.reason)
			poll.Until(t, live.Patience, "another node leads", func() bool { return c.Leader() != n })
			if tt.path == "" {
				wantServing(t, c, b, n, fmt.Sprintf("t%d", i))
			} else { // if only the marker fails, a retry still writes the files, so that revocations take effect
				wantAccepted(t, c, b, n, fmt.Sprintf("t%d", i))
			}
			heal()
			repaired(t, c, n, pid, b)
			b.More(t, 5)
		})
	}
	end(t, b, n)
	c.Identical()
	noLeftovers(t, n.Dir)
}
