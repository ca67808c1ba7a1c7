package members

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// fakeNode is one node of a three-member cluster.
type fakeNode struct {
	core.Node
	heard  map[string]time.Time // when each member last responded
	failed []error
}

func (n *fakeNode) ID() string          { return "n1-id" }
func (n *fakeNode) Image() *store.Image { return store.NewImage() }
func (n *fakeNode) Fail(err error)      { n.failed = append(n.failed, err) }
func (n *fakeNode) AskAll()             {}
func (n *fakeNode) Members() []cluster.Member {
	return []cluster.Member{{ID: "n1-id", Name: "n1"}, {ID: "n2-id", Name: "n2"}, {ID: "n3-id", Name: "n3"}}
}

func (n *fakeNode) LastHeard(nodeID string) (cluster.Progress, bool) {
	at, ok := n.heard[nodeID]
	return cluster.Progress{Seen: at}, ok
}

// One member's claim that this node was removed is not persisted. The node keeps
// running while another member responds. If none does, it stops, but can be started
// again.
func TestRemovalReportedByOneMemberIsNotFinal(t *testing.T) {
	dir, err := nodedir.Open(disk.Or(nil), filepath.Join(t.TempDir(), "n1"), false)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	self := &nodedir.Identity{FormatVersion: store.FormatVersion, NodeID: "n1-id", Name: "n1", Phase: nodedir.PhaseMember}
	if err := dir.Save(self); err != nil {
		t.Fatal(err)
	}
	node := &fakeNode{heard: map[string]time.Time{}}
	m := NewMembership(MembershipOptions{Node: node, Peers: node, Dir: dir, Identity: self, Log: slog.New(slog.DiscardHandler)})

	dismissal := fmt.Errorf("%w: %w", ErrRemoved, store.Errorf(store.CodeDenied, "certificate 0a was revoked: removed by unix/0"))
	dismissed := func() {
		m.HandleRefusal(cluster.Member{ID: "n2-id", Name: "n2"}, dismissal)
		m.dismissals.since = time.Now().Add(-dismissalWait - time.Millisecond)
	}
	dismissed()
	for range 3 {
		node.heard["n3-id"] = time.Now()
		dismissed()
	}
	if len(node.failed) > 0 {
		t.Fatalf("it stops with %v, and another member answers it", node.failed[0])
	}

	node.heard["n3-id"] = time.Now().Add(-time.Minute)
	dismissed()
	if len(node.failed) != 1 {
		t.Fatalf("it stops with %v, want one error", node.failed)
	}
	stopped := node.failed[0]
	var e *store.Error
	assert.ErrorIs(t, stopped, ErrRemoved)
	assert.ErrorContains(t, stopped, `removed by unix/0; reported by node "n2", and no other member responds`)
	require.ErrorAs(t, stopped, &e)
	assert.Contains(t, e.Hint, "restart the node to check again")
	if kept, err := dir.Load(); err != nil || CheckNotGone(dir, kept) != nil {
		t.Errorf("a later start is refused: %+v, %v", kept, err)
	}
}
