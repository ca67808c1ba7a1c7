package leadership

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// fakeLeader is a leader with two healthy followers, both voters.
type fakeLeader struct{ core.Node }

func (fakeLeader) ID() string          { return "n1-id" }
func (fakeLeader) Name() string        { return "n1" }
func (fakeLeader) Image() *store.Image { return store.NewImage() }
func (fakeLeader) Members() []cluster.Member {
	return []cluster.Member{{ID: "n1-id", Name: "n1", Voter: true}, {ID: "n2-id", Name: "n2", Voter: true}, {ID: "n3-id", Name: "n3", Voter: true}}
}

func (fakeLeader) IsLeader() bool                          { return true }
func (fakeLeader) Leader() (cluster.Member, bool)          { return cluster.Member{ID: "n1-id"}, true }
func (fakeLeader) Term() uint64                            { return 1 }
func (fakeLeader) CommitIndex() uint64                     { return 10 }
func (fakeLeader) LastIndex() uint64                       { return 10 }
func (fakeLeader) TransferLeadership(cluster.Member) error { return errors.New("no voter is there") }
func (fakeLeader) RefusesChanges() bool                    { return false }
func (fakeLeader) AskAll()                                 {}
func (fakeLeader) ClockOffset(string) time.Duration        { return 0 }
func (fakeLeader) LastHeard(string) (cluster.Progress, bool) {
	return cluster.Progress{Applied: 10, Seen: time.Now().Add(time.Nanosecond)}, true // after the poll began, also in simulated time
}

func newFakeHandover(unfit func() string) *Handover {
	var leader fakeLeader
	return New(Options{Node: leader, Raft: leader, Peers: leader, Log: slog.New(slog.DiscardHandler), Unfit: unfit, ElectionTimeout: time.Second})
}

// Each attempt to transfer leadership blocks all writes, so failed attempts must back
// off.
func TestLeaderBacksOffAfterFailedTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reason := "cluster_key"
		h := newFakeHandover(func() string { return reason })
		end, _ := h.Begin("n2") // a transfer that never finishes
		defer end()

		var backoff Backoff
		for _, want := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
			h.Yield(&backoff)
			before := backoff
			h.Yield(&backoff)
			if backoff != before {
				t.Fatalf("it tries again at once: %+v, then %+v", before, backoff)
			}
			if backoff.pause != want*time.Second || time.Until(backoff.next) > backoff.pause {
				t.Fatalf("it waits %s, until in %s; want %d s", backoff.pause, time.Until(backoff.next), want)
			}
			backoff.next = time.Now()
		}

		reason = ""
		h.Yield(&backoff)
		if backoff != (Backoff{}) {
			t.Errorf("the backoff was not reset: %+v", backoff)
		}
	})
}

func TestTransferSkipsAVoterThatFailedToTakeOver(t *testing.T) {
	h := newFakeHandover(func() string { return "" })
	h.followers.called("n2-id", 1)
	h.followers.setDeclined("n2-id", time.Now())
	if _, err := h.Choose("n2"); !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), "failed to take over leadership") {
		t.Errorf("by name: %v", err)
	}
	if got := h.describeLeader(); strings.Contains(got, "remains") {
		t.Errorf("describeLeader() = %q, although n2 may still take over", got)
	}
	if best, err := h.Choose(""); err != nil || best.Name != "n3" {
		t.Errorf("the best one is %+v, %v; want n3", best, err)
	}
}
