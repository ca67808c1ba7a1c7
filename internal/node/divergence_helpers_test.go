package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/check"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// corruptingFSM injects a bug between Raft and the state machine: while it is
// on, it replaces a word in each entry with another of the same length.
type corruptingFSM struct {
	raft.BatchingFSM
	on       *atomic.Bool
	was, now string
}

func (m corruptingFSM) ApplyBatch(entries []*raft.Log) []any {
	if !m.on.Load() {
		return m.BatchingFSM.ApplyBatch(entries)
	}
	corrupted := make([]*raft.Log, len(entries))
	for i, e := range entries {
		c := *e // copy the entry, so that the log is unchanged
		c.Data = bytes.ReplaceAll(e.Data, []byte(m.was), []byte(m.now))
		corrupted[i] = &c
	}
	return m.BatchingFSM.ApplyBatch(corrupted)
}

func (m corruptingFSM) Apply(e *raft.Log) any { return m.ApplyBatch([]*raft.Log{e})[0] }

// corruptEntries installs a corruptingFSM in the named nodes at their next start, and
// returns its switch.
func (c *trio) corruptEntries(was, now string, names ...string) *atomic.Bool {
	on := new(atomic.Bool)
	if c.between == nil {
		c.between = map[string]func(raft.BatchingFSM) raft.BatchingFSM{}
	}
	for _, name := range names {
		c.between[name] = func(f raft.BatchingFSM) raft.BatchingFSM { return corruptingFSM{f, on, was, now} }
	}
	return on
}

func (c *trio) digestAt(ctx context.Context, m cluster.Member, index uint64, own string) (string, error) {
	for _, n := range c.running() {
		if n.ID() == m.ID {
			return n.DigestAt(ctx, index, own)
		}
	}
	return "", fmt.Errorf("%s does not run", m.Name)
}

func (c *trio) fetchState(
	ctx context.Context,
	m cluster.Member,
	behind uint64,
	take func(snapshot.Manifest, io.Reader) error,
) error {
	for _, n := range c.running() {
		if n.ID() != m.ID {
			continue
		}
		if err := n.WaitApplied(ctx, behind); err != nil {
			return err
		}
		img := n.Image()
		var b bytes.Buffer
		if err := snapshot.Write(&b, img, n.ClusterID()); err != nil {
			return err
		}
		return take(snapshot.ManifestOf(img, n.ClusterID()), &b)
	}
	return fmt.Errorf("%s does not run", m.Name)
}

func (c *trio) node(name string) *Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[name]
}

// lead makes a node the leader.
func (c *trio) lead(name string) {
	c.t.Helper()
	c.until(name+" to lead", func() error {
		leader := c.leader()
		if leader.Name() == name {
			return nil
		}
		n := c.node(name)
		address := clusterinfo.JoinAddress(n.ID(), n.Address())
		leader.raft().LeadershipTransferToServer(raft.ServerID(n.ID()), address).Error()
		return errors.New(leader.Name() + " leads")
	})
}

// restarted restarts nodes, so that their state machine wrappers take effect.
func (c *trio) restarted(names ...string) {
	c.t.Helper()
	for _, name := range names {
		c.close(name)
		c.open(name, false)
	}
	c.leader()
	c.agree()
}

// awaitDivergence waits until a node has detected that its state has diverged.
func (c *trio) awaitDivergence(name string) *cluster.Drift {
	c.t.Helper()
	var d *cluster.Drift
	c.until(name+" to find that it diverged", func() error {
		d = c.node(name).Divergence()
		if d == nil || !strings.Contains(appliedState(c.dirs[name]), publish.StateWithdrawn) {
			return fmt.Errorf("%+v, its files are %s", d, appliedState(c.dirs[name]))
		}
		return nil
	})
	return d
}

func appliedState(dir string) string {
	a, err := publish.ReadApplied(filepath.Join(dir, "data"))
	return fmt.Sprintf("%s %t %v", a.State, a.BootID == "", err)
}

// silent checks that a node serves nothing from its state.
func silent(t *testing.T, n *Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for what, err := range map[string]error{
		"a stale read": n.Readable(),
		"a read":       n.WaitApplied(ctx, 1),
		"a call":       n.checkNotDiverged(),
	} {
		if !errors.Is(err, store.ErrIntegrity) || !strings.Contains(err.Error(), n.Name()) {
			t.Errorf("%s at %s: %v", what, n.Name(), err)
		}
	}
	if err := n.WaitPublished(ctx, n.Image().Index); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("the files of %s: %v", n.Name(), err)
	}
	if _, err := n.awaitLeaderTerm(ctx); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("%s leads: %v", n.Name(), err)
	}
	p := n.Progress()
	assert.True(t, p.Drifted, "Drifted of %s", n.Name())
	assert.True(t, p.Degraded, "Degraded of %s", n.Name())
	assert.Equal(t, "drift", p.Reason, "Reason of %s", n.Name())
	assert.False(t, p.Split, "Split of %s", n.Name())
}

// snapshotsOf returns the state digests of a node's snapshots.
func snapshotsOf(t *testing.T, n *Node) (digests []string) {
	t.Helper()
	snaps, err := n.snapshots()
	if err != nil {
		t.Fatal(err)
	}
	metas, err := snaps.List()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range metas {
		c, err := snaps.Load(m, n.ClusterID())
		if err != nil {
			t.Fatal(err)
		}
		digests = append(digests, c.Image.StateDigest())
	}
	return digests
}

// marked reports whether a node's directory contains the file that marks its
// state as diverged.
func marked(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, check.File))
	return err == nil
}

func described(name string) *mutation.Request {
	return &mutation.Request{
		Op:    mutation.OpTenantUpdate,
		Name:  "acme",
		Patch: []byte(`{"display_name":"` + name + `"}`),
	}
}

func shownName(n *Node) string {
	return n.Image().Get(store.TenantPath("acme")).Head.(*store.Tenant).DisplayName
}

func others(c *trio, but string) (out []*Node) {
	for _, n := range c.running() {
		if n.Name() != but {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b *Node) int { return strings.Compare(a.Name(), b.Name()) })
	return out
}

// causeDivergence corrupts one entry on the named member while leader leads, and waits
// until the member detects the divergence.
func (c *trio) causeDivergence(name, leader string) *cluster.Drift {
	c.t.Helper()
	corrupted := c.corruptEntries("Sunday", "Monday", name)
	c.restarted(name)
	c.lead(leader)
	corrupted.Store(true)
	defer corrupted.Store(false)
	c.must(described("Sunday"))
	return c.awaitDivergence(name)
}
