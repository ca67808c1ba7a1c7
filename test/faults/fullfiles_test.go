//go:build integration

package faults

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/load"
)

// mountSeparately mounts a small file system for a node's data directory, and a
// large one for its Raft log.
func mountSeparately(t *testing.T, n *live.Node, options string) {
	t.Helper()
	mountTmpfs(t, n.Dir, options)
	mountTmpfs(t, filepath.Join(n.Dir, "raft"), "size=1g")
}

// state returns one node's status, as another node or the same one reports it.
func state(c *live.Cluster, at, of *live.Node) cluster.NodeStatus {
	for _, m := range c.StatusAt(at).Nodes {
		if m.Name == of.Name {
			return m
		}
	}
	return cluster.NodeStatus{}
}

// degraded waits until a node reports that it is degraded for the given reason.
func degraded(t *testing.T, c *live.Cluster, n *live.Node, reason string) {
	t.Helper()
	var s cluster.NodeStatus
	defer func() {
		if t.Failed() {
			t.Logf("%+v", s)
		}
	}()
	poll.Until(t, live.Patience, "node "+n.Name+" is degraded: "+reason, func() bool {
		s = state(c, n, n)
		return s.State == "degraded" && s.Reason == reason
	})
}

// wantServing checks that a node that cannot write its files still serves
// reads, and accepts writes with a note that they are not published.
func wantServing(t *testing.T, c *live.Cluster, b *load.Writers, n *live.Node, name string) {
	t.Helper()
	wantAccepted(t, c, b, n, name)
	if _, err := os.Stat(filepath.Join(n.Data(), "tenants", name, "tenant.json")); err == nil {
		t.Errorf("the tenant %s is in the files", name)
	}
}

// wantAccepted is like wantServing, but allows the tenant's file to exist.
func wantAccepted(t *testing.T, c *live.Cluster, b *load.Writers, n *live.Node, name string) {
	t.Helper()
	a, r := addTenant(t, c, b, n.Server(), name)
	if a.Published {
		t.Errorf("a node that cannot write its files says that they show index %d", a.Index)
	}
	if !strings.Contains(r.Stderr, "is not yet in this node's published files") {
		t.Errorf("stderr says %q, want a note", r.Stderr)
	}
	for _, args := range [][]string{{"tenant", "get", name}, {"tenant", "get", name, "--stale"}, {"tenant", "list"}} {
		listed := c.Must(n.Server(), append(args, "-o", "name")...)
		assert.Contains(t, string(listed.Stdout), "tenant/"+name, "cpctl %s", args)
	}
}

// saveFails checks that saving an archive to a full disk fails and leaves no
// partial file.
func saveFails(t *testing.T, c *live.Cluster, n *live.Node, dir string) {
	t.Helper()
	file := filepath.Join(dir, "backup.tgz")
	r := c.Cpctl(n.Server(), nil, "snapshot", "save", file)
	assert.NotContains(t, []int{0, 10}, r.Exit, "exit code of snapshot save to a full disk\n%s", r.Stderr)
	assert.Contains(t, r.Stderr, dir, "the error names the file or its directory")
	assert.Contains(t, r.Stderr, "no space left")
	if _, err := os.Lstat(file); err == nil {
		t.Errorf("%s is there", file)
	}
}

// repaired waits until a node has recovered without a restart. It then pauses
// the writers and checks for temporary files.
func repaired(t *testing.T, c *live.Cluster, n *live.Node, pid int, writers ...*load.Writers) {
	t.Helper()
	poll.Until(t, live.Patience, "node "+n.Name+" is alive again", func() bool { return state(c, n, n).State == "alive" })
	if !n.Running() || n.PID() != pid {
		t.Errorf("node %s was restarted", n.Name)
	}
	for _, b := range writers {
		defer b.Pause()()
	}
	noLeftovers(t, n.Dir)
}

// A leader that cannot write its files transfers leadership and continues as a
// follower. It repairs the files when space is available again.
func TestFullDataDiskDegradesLeaderUntilFreed(t *testing.T) {
	t.Parallel()
	needMounts(t)
	for _, x := range exhaustions {
		t.Run(x.name, func(t *testing.T) {
			c := live.New(t)
			n := c.Add()
			c.Add()
			c.Add()
			mountSeparately(t, n, x.options)
			c.Found()
			makeTenant(c, n)
			b := write(t, c, 3, steady, live.Patience)
			b.More(t, 20)
			pid := n.PID()

			x.fill(t, n.Dir)
			b.More(t, 20)
			degraded(t, c, n, "disk_full")
			x.fill(t, n.Dir) // also fill the space that the node has freed from its staging directory
			poll.Until(t, live.Patience, "another node leads", func() bool { l := c.Leader(); return l != n })
			wantServing(t, c, b, n, "globex")
			saveFails(t, c, n, n.Dir)
			b.More(t, 20)

			x.free(t, n.Dir)
			repaired(t, c, n, pid, b)
			b.More(t, 5)
			end(t, b, n)
			c.Identical()
			if refused := b.Refused(); refused > 0 {
				t.Errorf("%d writes were refused", refused)
			}
			n.Stop()
			noLeftovers(t, n.Dir)
		})
	}
}

// A single node that cannot write its files still acknowledges writes, even
// after a restart on the full disk.
func TestSingleNodeAcceptsWritesOnFullDataDisk(t *testing.T) {
	t.Parallel()
	needMounts(t)
	for _, x := range exhaustions {
		t.Run(x.name, func(t *testing.T) {
			c := live.New(t)
			n := c.Add()
			mountSeparately(t, n, x.options)
			c.Found()
			makeTenant(c, n)
			b := write(t, c, 2, steady, live.Patience)
			b.More(t, 10)
			x.fill(t, n.Dir)
			degraded(t, c, n, "disk_full")
			b.More(t, 10)
			wantServing(t, c, b, n, "globex")
			end(t, b, n)

			n.Stop() // the node exits with 0, because the unpublished writes are safe in its log
			x.fill(t, n.Dir)
			if x.name == "no inodes" { // the socket needs an inode
				os.Remove(filepath.Join(n.Dir, ballastName, "0"))
			}
			n.Start()
			c.Await(n)
			wantServing(t, c, b, n, "initech")
			pid := n.PID()
			x.free(t, n.Dir)
			repaired(t, c, n, pid)
			end(t, b, n)
			c.Identical()
		})
	}
}

// A restore takes effect on all nodes. A node with a full disk publishes it
// when space is available.
func TestRestoreSucceedsWithOneFullDisk(t *testing.T) {
	t.Parallel()
	needMounts(t)
	c := live.New(t)
	n := c.Add()
	c.Add()
	c.Add()
	mountSeparately(t, n, "size=24m")
	c.Found()
	c.Must(n.Server(), "tenant", "create", tenant)
	c.Flood(live.ManyCallers, tenant, 0, 300)
	archive := filepath.Join(c.Dir, "archive.tgz")
	c.Must(n.Server(), "snapshot", "save", archive)
	c.Must(n.Server(), "tenant", "delete", tenant, "--yes")
	n.Stop() // frees the deleted files, which are kept for slow readers
	n.Start()
	c.Await(n)
	fill(t, n.Dir)
	pid := n.PID()
	r := c.Must(n.Server(), "restore", archive, "--yes", "-o", "json")
	if live.Decode[cluster.RestoreAnswer](t, r).Published {
		t.Error("a node with a full disk says that its files show the archive")
	}
	degraded(t, c, n, "disk_full")
	if r := c.Must(n.Server(), "client", "get", "app-00299", "-t", tenant, "-o", "name"); string(r.Stdout) != "client/"+tenant+"/app-00299\n" {
		t.Errorf("client get: %q", r.Stdout)
	}
	unfill(t, n.Dir)
	repaired(t, c, n, pid)
	if files := c.Identical(); len(files) < 300 {
		t.Errorf("%d files", len(files))
	}
}

// The kernel remounts a damaged ext4 read-only. The node keeps serving until it
// is stopped for the repair.
func TestReadOnlyDataDiskDegradesNode(t *testing.T) {
	t.Parallel()
	needMounts(t)
	c := live.New(t)
	n := c.Add()
	c.Add()
	c.Add()
	image := filepath.Join(c.Dir, "ext4.img")
	device := mountExt4(t, image, n.Dir)
	disk, raft := filepath.Join(c.Dir, "disk"), filepath.Join(n.Dir, "raft")
	mountTmpfs(t, disk, "size=1g")
	bind(t, disk, raft)
	c.Found()
	makeTenant(c, n)
	b := write(t, c, 2, steady, live.Patience)
	b.More(t, 10)
	breakExt4(t, device)
	degraded(t, c, n, "io_error")
	poll.Until(t, live.Patience, "another node leads", func() bool { return c.Leader() != n })
	b.More(t, 20)
	wantServing(t, c, b, n, "globex")
	n.Stop()
	b.More(t, 5)

	// The log is writable, but the node cannot create its socket, so it exits
	// with an error.
	n.Start()
	n.Ends(1)
	if log := n.LogTail(); !strings.Contains(log, "data directory "+n.Dir+" cannot be written") || !strings.Contains(log, "read-only") {
		t.Errorf("the log says\n%s", log)
	}
	unmount(t, raft)
	repairExt4(t, image, device, n.Dir)
	loopMount(t, image, n.Dir)
	bind(t, disk, raft)
	n.Start()
	c.Await(n)
	end(t, b, n)
	c.Identical()
	noLeftovers(t, n.Dir)
}

// If the read-only directory includes the Raft log, the node exits with code
// 13.
func TestReadOnlyDataDirectoryPreventsStartup(t *testing.T) {
	t.Parallel()
	needMounts(t)
	c := live.New(t)
	n := c.Add()
	mountTmpfs(t, n.Dir, "size=64m")
	c.Found()
	c.Must(n.Server(), "tenant", "create", tenant)
	n.Stop()
	remount(t, n.Dir, true)
	n.Start()
	n.Ends(13)
	log := n.LogTail()
	assert.Contains(t, log, "the Raft log cannot be written")
	assert.Contains(t, log, n.Dir)
	assert.Contains(t, log, "make it writable")
	remount(t, n.Dir, false)
	n.Start()
	c.Await(n)
	c.Must(n.Server(), "tenant", "get", tenant)
	noLeftovers(t, n.Dir)
}

const soon = time.Second // timeout for requests that are expected to be rejected
