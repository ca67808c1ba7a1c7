package clusterkeys

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// twoPeers is a node with two other members.
type twoPeers struct{ *coretest.Leader }

func (twoPeers) Members() []cluster.Member { return []cluster.Member{{ID: "hung"}, {ID: "healthy"}} }

func TestFetchSkipsAMemberThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := coretest.NewLeader(t)
		key := l.Keys.First()
		fetch := func(ctx context.Context, m cluster.Member, _ string) ([]byte, error) {
			if m.ID == "hung" {
				<-ctx.Done()
			}
			return key.Encode(), ctx.Err()
		}
		k := New(Options{Node: twoPeers{l}, Log: slog.New(slog.DiscardHandler), Fetch: fetch})
		if got, _ := k.fetchLocked(mutation.KeyName{ID: key.ID(), Check: key.Check()}, true); got != key {
			t.Error("the node has not fetched the key from the healthy member")
		}
	})
}
