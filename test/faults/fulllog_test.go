//go:build integration

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/load"
)

// reserve returns the space that a node keeps free for its log: 5% of the disk,
// up to 64 MiB.
func reserve(total uint64) uint64 { return min(64<<20, total/20) }

// A voter that is low on log space does not count toward fault tolerance. If a majority is
// low, the leader accepts only writes that shrink the state. If their disks are full, it
// accepts no writes. No node exits.
func TestWritesAreRejectedBeforeLogDiskIsFull(t *testing.T) {
	t.Parallel()
	needMounts(t)
	const size = 64 << 20
	c := live.New(t)
	at := c.Add()
	small := []*live.Node{c.Add(), c.Add()}
	rafts := make([]string, len(small))
	for i, n := range small {
		rafts[i] = filepath.Join(n.Dir, "raft")
		mountTmpfs(t, rafts[i], "size=64m")
	}
	c.Found()
	c.Must(at.Server(), "tenant", "create", tenant)
	c.Must(at.Server(), "tenant", "create", "globex")

	// One voter's log disk is full. Writes continue, even after a leader change.
	fill(t, rafts[0])
	degraded(t, c, small[0], "disk_full")
	c.Must(at.Server(), "tenant", "create", "one-is-full")
	if r := c.Must(at.Server(), "cluster", "status"); !strings.Contains(string(r.Stdout), "0 voters; not counting "+small[0].Name+" (disk_full)") {
		t.Errorf("the status does not say why none may be lost:\n%s", r.Stdout)
	}
	c.Must(at.Server(), "cluster", "transfer", small[1].Name)
	c.Must(at.Server(), "tenant", "create", "under-another-leader")
	c.Must(at.Server(), "cluster", "transfer", at.Name)
	unfill(t, rafts[0])
	c.Await(small[0])
	c.Identical()

	// Two voters have less free space than they reserve for their logs.
	for i, n := range small {
		fillBut(t, rafts[i], reserve(size)-128<<10)
		degraded(t, c, n, "disk_full")
	}
	poll.Until(t, live.Patience, "changes are refused", func() bool {
		r := quick(t, c, at, "tenant", "update", tenant, "--display-name", "x"+time.Now().String())
		return r.Exit == 10
	})
	for _, want := range []string{small[0].Name, rafts[1], "too little disk space"} { // exit 9 means that the timeout interrupted an attempt
		poll.Until(t, live.Patience, "a refusal that names "+want, func() bool {
			r := quick(t, c, at, "tenant", "create", "initech")
			if r.Exit != 10 && r.Exit != 9 {
				t.Fatalf("exit %d, want 10\n%s", r.Exit, r.Stderr)
			}
			return r.Exit == 10 && strings.Contains(r.Stderr, want)
		})
	}
	if r := quick(t, c, at, "cluster", "health"); r.Exit != 10 {
		t.Errorf("cluster health: exit %d\n%s", r.Exit, r.Stderr)
	}
	c.Must(at.Server(), "tenant", "get", tenant)
	c.Must(at.Server(), "tenant", "delete", "globex", "--yes")

	// The log disks of two voters are full.
	for _, raft := range rafts {
		fill(t, raft)
	}
	poll.Until(t, live.Patience, "the leader knows", func() bool {
		return strings.Contains(quick(t, c, at, "tenant", "create", "initech").Stderr, "(0.0 MiB free")
	})
	if r := quick(t, c, at, "tenant", "delete", tenant, "--yes"); r.Exit != 10 {
		t.Errorf("a deletion on full disks: exit %d\n%s", r.Exit, r.Stderr)
	}
	for _, raft := range rafts {
		unfill(t, raft)
	}
	c.Await(at)
	c.Must(at.Server(), "tenant", "create", "initech")
	c.Identical()
}

// quick runs a command with a short timeout.
func quick(t *testing.T, c *live.Cluster, at *live.Node, args ...string) *live.Result {
	t.Helper()
	r, err := live.Run(c.Dir, nil, append(args, "-s", at.Server(), "--timeout", soon.String())...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Unthrottled writers are rejected before the log's disk is full, so the node
// never exits. The cases cover large and small documents, on a dedicated or a
// shared disk.
func TestWriteBurstCannotFillLogDisk(t *testing.T) {
	needMounts(t)
	for _, tt := range []struct {
		name  string
		apart bool
		bytes int
		room  uint64 // initial free space on the 32 MiB disk
		want  int    // minimum number of accepted writes
	}{
		{"large documents, a disk for the log", true, 60 << 10, 8 << 20, 40},
		{"large documents, one disk for all", false, 60 << 10, 11 << 20, 25},
		{"small documents, one disk for all", false, 0, 6 << 20, 200},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel() // the cases mostly wait, for timeouts or for deleted files to be freed
			c := live.New(t)
			n := c.Add()
			disk := n.Dir
			if tt.apart {
				disk = filepath.Join(n.Dir, "raft")
			}
			mountTmpfs(t, disk, "size=32m")
			c.Found()
			makeTenant(c, n)
			fillBut(t, disk, tt.room)
			pid := n.PID()
			began := time.Now()
			acked := burst(t, n, tt.bytes)
			t.Logf("%d writes in %v", acked, time.Since(began))
			if acked < tt.want {
				t.Errorf("%d writes were taken, want %d before the disk is short", acked, tt.want)
			}
			if !n.Running() || n.PID() != pid {
				t.Fatalf("the node ended\n%s", n.LogTail())
			}
			t.Logf("%d writes taken, %.1f MiB left", acked, float64(room(t, disk))/(1<<20))
			if left := room(t, disk); left < reserve(32<<20)/2 {
				t.Errorf("%d bytes are left, less than the log's own part of the reserve", left)
			}
			c.Must(n.Server(), "tenant", "delete", tenant, "--yes")
			if tt.apart { // the log file never shrinks
				return
			}
			c.Await(n)
			c.Must(n.Server(), "tenant", "create", "globex")
			repaired(t, c, n, pid)
			c.Identical()
		})
	}
}

// burst creates clients until eight writes in a row have failed, and returns
// the number acknowledged.
func burst(t *testing.T, n *live.Node, size int) int {
	t.Helper()
	var inRow atomic.Int64
	w := load.NewWriters(t, load.NewLedger(0, nil))
	for i := range 8 {
		w.Go(load.Writer{
			Name:    fmt.Sprintf("caller %d", i),
			Client:  rpc.NewClient(rpc.Options{Servers: []string{n.Server()}}),
			Accepts: outageErrors,
			Wait:    4 * soon,
			Next: func(k int) *mutation.Request {
				if inRow.Load() >= 8 {
					return nil
				}
				return client(fmt.Sprintf("b%d-%d", i, k), size)
			},
			Told: func(a *mutation.Answer, _ time.Duration) {
				if a == nil {
					inRow.Add(1)
				} else {
					inRow.Store(0)
				}
			},
		})
	}
	w.Wait()
	logTotals(t, w)
	acknowledged, _ := w.Acknowledged()
	return acknowledged
}

// Another process fills a follower's log disk under load. The follower either
// notices in time or exits with code 13. The others continue, and no
// acknowledged write is lost.
func TestFullLogDiskLosesNoWrites(t *testing.T) {
	t.Parallel()
	needMounts(t)
	c := live.New(t)
	c.Add()
	n := c.Add()
	c.Add()
	raft := filepath.Join(n.Dir, "raft")
	mountTmpfs(t, raft, "size=32m")
	c.Found()
	makeTenant(c, n)
	ended := 0
	for round := range 3 {
		b := write(t, c, 4, fast, soon)
		b.More(t, 20)
		fill(t, raft)
		b.More(t, 20)
		unfill(t, raft)

		// A node whose write has failed may still be shutting down, but it publishes nothing more.
		later := fmt.Sprint("later", round)
		addTenant(t, c, b, c.Nodes[0].Server(), later)
		poll.Until(t, live.Patience, "the node has caught up or exited", func() bool {
			_, err := os.Stat(filepath.Join(n.Data(), "tenants", later))
			return err == nil || !n.Running()
		})
		if !n.Running() {
			ended++
			n.Ends(13)
			wantLastError(t, n, filepath.Join(raft, "raft.db"), "no space left on device", "free some space")
			n.Start()
		}
		c.Await(n)
		end(t, b, n)
		c.Must(c.Nodes[0].Server(), "tenant", "delete", tenant, "--yes")
		makeTenant(c, c.Nodes[0])
	}
	c.Identical()
	noLeftovers(t, n.Dir)
	t.Logf("the node ended %d of 3 times", ended)
}

// wantLastError checks that the error with which a node exited contains all of
// words.
func wantLastError(t *testing.T, n *live.Node, words ...string) {
	t.Helper()
	log := n.LogTail()
	if at := strings.LastIndex(log, "\ncpctl: "); at >= 0 {
		log = log[at+1:]
	}
	for _, w := range words {
		if !strings.HasPrefix(log, "cpctl: ") || !strings.Contains(log, w) {
			t.Errorf("node %s ended with these words, want %q among them:\n%s", n.Name, w, log)
		}
	}
}

// If the log's disk becomes read-only, the node exits with code 13, and no
// acknowledged write is lost.
func TestReadOnlyLogDiskStopsNode(t *testing.T) {
	t.Parallel()
	needMounts(t)
	c := live.New(t)
	n := c.Add()
	c.Add()
	c.Add()
	image, raft := filepath.Join(c.Dir, "ext4.img"), filepath.Join(n.Dir, "raft")
	device := mountExt4(t, image, raft)
	c.Found()
	makeTenant(c, n)
	b := write(t, c, 2, steady, live.Patience)
	b.More(t, 10)
	breakExt4(t, device)
	n.Ends(13)
	wantLastError(t, n, raft, "restart the node")
	b.More(t, 10)
	n.Start()
	n.Ends(13)
	wantLastError(t, n, raft, "read-only", "make it writable")
	repairExt4(t, image, device, raft)
	loopMount(t, image, raft)
	n.Start()
	c.Await(n)
	end(t, b, n)
	c.Identical()
	noLeftovers(t, n.Dir)
}

// A node with little data works on a 32 MiB disk.
func TestNodeRunsOnSmallDisk(t *testing.T) {
	t.Parallel()
	needMounts(t)
	c := live.New(t)
	n := c.Add("--snapshot-interval", "1s", "--snapshot-threshold", "8")
	mountTmpfs(t, n.Dir, "size=32m")
	c.Found()
	t.Logf("an empty node takes %d KiB", taken(t, n.Dir)>>10)
	if taken(t, n.Dir) > 1<<20 {
		t.Errorf("an empty node takes %d bytes", taken(t, n.Dir))
	}
	c.Must(n.Server(), "tenant", "create", tenant)
	c.Must(n.Server(), "client", "create", "web", "-t", tenant, "--redirect-uri", "https://app.example/callback", "--secret-out", filepath.Join(c.Dir, "secret"))
	c.Must(n.Server(), "key", "rotate", "-t", tenant)
	c.Flood(8, tenant, 0, 100)
	c.Must(n.Server(), "snapshot", "save", filepath.Join(n.Dir, "mine.tgz"))
	poll.Until(t, live.Patience, "raft has a snapshot", func() bool { return n.NewestSnapshot() > 0 })
	c.Identical()
	n.Stop()
	n.Start()
	c.Await(n)
	c.Identical()
	t.Logf("with 100 clients %d KiB", taken(t, n.Dir)>>10)
}
