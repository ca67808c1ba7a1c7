package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// transfer sends a transfer request to the leader, and retries while it is
// unavailable, as package rpc does.
func (c *trio) transfer(req cluster.TransferRequest) (*cluster.Transferred, error) {
	c.t.Helper()
	for {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		t, err := c.leader().Handover.Transfer(ctx, req, access.Local("0"))
		cancel()
		if !errors.Is(err, store.ErrUnavailable) {
			return t, err
		}
	}
}

// others returns the nodes that are not the leader, sorted by name.
func (c *trio) others() (out []*Node) {
	leader := c.leader()
	for _, n := range c.running() {
		if n != leader {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b *Node) int { return strings.Compare(a.Name(), b.Name()) })
	return out
}

func TestTransferGoesToTheNamedVoter(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		was, to := c.leader(), c.others()[0]
		term := was.Image().Term
		moved, err := c.transfer(cluster.TransferRequest{Name: to.Name()})
		if err != nil {
			t.Fatal(err)
		}
		assert.True(t, moved.Changed, "Changed")
		assert.Equal(t, was.Name(), moved.From)
		assert.Equal(t, to.Name(), moved.Leader)
		assert.Greater(t, moved.Term, term, "Term")
		assert.Equal(t, moved.Term, was.Image().Term, "the former leader's term")
		assert.GreaterOrEqual(t, was.Image().Index, moved.Index, "the former leader's index")
		if got := c.leader(); got != to {
			t.Errorf("%s leads", got.Name())
		}
		c.must(tenantNamed("globex"))
		for what, req := range map[string]cluster.TransferRequest{
			"to the current leader":                {Name: to.Name()},
			"by its id":                            {Name: to.ID()},
			"a retry, away from the former leader": {From: was.Name()},
			"a retry, to the new leader":           {From: was.Name(), Name: to.Name()},
		} {
			again, err := c.transfer(req)
			if !assert.NoError(t, err, what) {
				continue
			}
			assert.Equal(t, req.From != "", again.Changed, "%s: Changed", what)
			assert.Equal(t, to.Name(), again.Leader, what)
			assert.Equal(t, moved.Term, again.Term, "%s: Term", what)
		}
		third := c.others()[0]
		if third == was {
			third = c.others()[1]
		}
		replaced := fmt.Sprintf("node %q has replaced node %q as the leader", to.Name(), was.Name())
		_, err = c.transfer(cluster.TransferRequest{From: was.Name(), Name: third.Name()})
		assert.ErrorIs(t, err, store.ErrRefused, "from the former leader to a third node")
		assert.ErrorContains(t, err, replaced, "from the former leader to a third node")
		if got := c.leader(); got != to {
			t.Errorf("%s leads after that", got.Name())
		}
	})
}

func TestTransferRejectsIneligibleNodes(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.quiet["n4"], c.dirs["n4"] = true, filepath.Join(filepath.Dir(c.dirs["n1"]), "n4")
		c.open("n4", true)
		c.until("n4 is a member", func() error {
			if got := len(c.leader().Members()); got != 4 {
				return fmt.Errorf("%d members", got)
			}
			return nil
		})
		leader := c.leader()
		unfit, good := c.others()[0], c.others()[1] // n4 sorts last
		refused := func(what, name string, code error, words string) {
			t.Helper()
			_, err := c.transfer(cluster.TransferRequest{Name: name})
			if !errors.Is(err, code) || !strings.Contains(err.Error(), words) {
				t.Errorf("%s: %v, want %v with %q", what, err, code, words)
			}
			if got := c.leader(); got != leader {
				t.Fatalf("%s: %s leads now", what, got.Name())
			}
		}
		refused("a stranger", "n9", store.ErrNotFound, `node "n9" is not a member`)
		refused("no voter", "n4", store.ErrRefused, `node "n4" cannot lead: it is a non-voter`)
		for _, lie := range []struct {
			what, words string
			change      func(*cluster.Progress)
		}{
			{
				what:   "files that cannot be written",
				words:  "degraded: its files cannot be written (io_error)",
				change: func(p *cluster.Progress) { p.Degraded, p.Reason = true, "io_error" },
			},
			{
				what:   "no key",
				words:  "does not have the active cluster key",
				change: func(p *cluster.Progress) { p.KeyCheck, p.KeyChecks = "", nil },
			},
			{
				what:   "a certificate that has expired",
				words:  "certificate_expired",
				change: func(p *cluster.Progress) { p.Standing = "certificate_expired" },
			},
			{
				what:   "a clock that is wrong",
				words:  "has a clock skew of +1h0m0s",
				change: func(p *cluster.Progress) { p.SkewMS = time.Hour.Milliseconds() },
			},
		} {
			c.says.Store(unfit.Name(), lie.change)
			refused(lie.what, unfit.Name(), store.ErrRefused, lie.words)
		}
		for i := range 2 * leadership.MaxMissing { // sequential writes, so each gets its own entry
			c.must(tenantNamed(fmt.Sprintf("t%d", i)))
		}
		c.says.Store(unfit.Name(), func(p *cluster.Progress) { p.Applied = 1 })
		behind := fmt.Sprintf("too far behind: it has applied log entry 1 of %d, and may lag by at most 64 entries",
			leader.raft().CommitIndex())
		refused("too little of the log", unfit.Name(), store.ErrRefused, behind)

		// If the request names no target, the healthy voter is chosen.
		if moved, err := c.transfer(cluster.TransferRequest{}); err != nil || moved.Leader != good.Name() {
			t.Errorf("got %+v, %v, want %s to lead", moved, err, good.Name())
		}
		leader = c.leader()
		c.says.Delete(unfit.Name())
		c.close(unfit.Name())
		refused("one that is away", unfit.Name(), store.ErrRefused, "is not responding; it was last seen")
	})
}

func TestTransferFailsIfNoVoterIsEligible(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		leader := c.leader()
		for _, n := range c.others() {
			c.says.Store(n.Name(), func(p *cluster.Progress) { p.Degraded, p.Reason = true, "disk_full" })
		}
		_, err := c.transfer(cluster.TransferRequest{})
		var e *store.Error
		require.ErrorAs(t, err, &e)
		assert.Equal(t, store.CodeRefused, e.Code)
		const degraded = "is degraded: its files cannot be written (disk_full)"
		assert.Equal(t, 2, strings.Count(e.Hint, degraded), "degraded nodes in the hint %q", e.Hint)
		// A stopping leader hands over anyway, because its followers would elect one of
		// themselves.
		c.close(leader.Name())
		if n := c.leader(); n == leader {
			t.Error("it leads on")
		}
	})
}

func TestTransferOnASingleNodeKeepsTheLeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		if _, err := c.transfer(cluster.TransferRequest{}); !errors.Is(err, store.ErrRefused) {
			t.Errorf("got %v, want it refused", err)
		}
		if r, err := c.transfer(cluster.TransferRequest{Name: "n1"}); err != nil || r.Changed {
			t.Errorf("to itself: %+v, %v", r, err)
		}
	})
}

func TestTransferIsDeniedToReaders(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		reader := access.Actor{Role: access.Reader, Name: "eve"}
		_, err := c.leader().Handover.Transfer(context.Background(), cluster.TransferRequest{Name: "n1"}, reader)
		if !errors.Is(err, store.ErrDenied) {
			t.Errorf("got %v, want denied", err)
		}
	})
}

func TestTransferNeitherLosesNorDuplicatesWrites(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		before := c.must(tenantNamed("acme")).Revision
		quit := make(chan struct{})
		var mu sync.Mutex
		acked := map[string]uint64{}
		var writers sync.WaitGroup
		for w := range 4 {
			writers.Go(func() {
				for i := 0; ; i++ {
					select {
					case <-quit:
						return
					default:
					}
					id := fmt.Sprintf("w%d-%d", w, i)
					a, err := c.write(clientNamed("acme", id))
					if err != nil {
						t.Errorf("creating client %s: %v", id, err)
						return
					}
					mu.Lock()
					acked[id] = a.Revision
					mu.Unlock()
				}
			})
		}
		for range 5 {
			if _, err := c.transfer(cluster.TransferRequest{}); err != nil {
				t.Error(err)
			}
		}
		close(quit)
		writers.Wait()
		c.agree()
		img := c.leader().Image()
		for id, revision := range acked {
			if doc := img.Get(store.ClientPath("acme", id)); doc == nil || doc.Revision != revision {
				t.Errorf("%s was acknowledged at revision %d", id, revision)
			}
		}
		if made := img.Revision() - before; made != uint64(len(acked)) {
			t.Errorf("%d changes were made, %d acknowledged", made, len(acked))
		}
	})
}
