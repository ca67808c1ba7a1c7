package rpc

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A voter that lags, or has a full or hung disk, does not count toward the failure tolerance.
func TestStatusShowsALaggingMemberAsDegraded(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		others := &fake{img: store.NewImage()}
		s, f := fetching(t, others, access.Node)
		f.members = three
		for _, c := range []struct {
			heard         map[string]cluster.Progress
			state, reason string
			canLose       int
		}{
			{nil, "alive", "", 1},
			{map[string]cluster.Progress{"id-2": {Lagging: true}, "id-3": {}}, "degraded", "lagging", 0},
		} {
			f.heard = c.heard
			var r wire.Reply[*cluster.Status]
			server.Calls["Cluster.Status"].Serve(s, callFrom(access.Local("0"), nil, struct{}{}), &r)
			st := r.Value
			assert.Equal(t, c.state, st.Nodes[1].State, "the state of n2 in %+v", c)
			assert.Equal(t, c.reason, st.Nodes[1].Reason, "the reason of n2 in %+v", c)
			assert.Equal(t, "alive", st.Nodes[2].State, "the state of n3 in %+v", c)
			assert.Equal(t, c.canLose, st.CanLose, "CanLose in %+v", c)
		}

		f.heard = nil
		for reason, report := range map[string]cluster.Progress{"disk_full": {Short: true}, "lagging": {Hung: true}} {
			others.at = []cluster.Progress{report} // from either n2 or n3
			var r wire.Reply[*cluster.Status]
			server.Calls["Cluster.Status"].Serve(s, callFrom(access.Local("0"), nil, struct{}{}), &r)
			assert.Equal(t, reason, r.Value.Nodes[1].Reason+r.Value.Nodes[2].Reason)
			assert.Zero(t, r.Value.CanLose, "CanLose with the reason %s", reason)
		}
	})
}

func TestStatusIsUnavailableOnARemovedNode(t *testing.T) {
	t.Parallel()
	for _, removed := range []bool{true, false} { // a node whose certificate was only revoked is still a member
		simnet.Run(t, func(t *testing.T) {
			revoked := store.Errorf(store.CodeDenied, "certificate 0a was revoked")
			goodbye := &wire.Goodbye{Err: revoked, Removed: removed}
			s, f := fetching(t, &fake{img: store.NewImage(), farewell: goodbye}, access.Node)
			f.members = three
			var r wire.Reply[*cluster.Status]
			server.Calls["Cluster.Status"].Serve(s, callFrom(access.Local("0"), nil, struct{}{}), &r)
			if unavailable := r.Err != nil && r.Err.Code == store.CodeUnavailable; unavailable != removed {
				t.Errorf("removed = %t: got %+v, %v", removed, r.Value, r.Err)
			}
		})
	}
}

func TestStatusOnANonVoterIncludesVoterReports(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		members := []cluster.Member{
			{ID: "id-1", Name: "r1"},
			{ID: "id-2", Name: "n2", Voter: true},
			{ID: "id-3", Name: "r3"},
			{ID: "id-4", Name: "r4"},
		}
		now := time.Now()
		voter := &fake{img: store.NewImage(), members: members}
		voter.heard = map[string]cluster.Progress{
			"id-3": {Seen: now, Lagging: true},
			"id-4": {Seen: now.Add(-time.Minute), MakesBackups: true},
		}
		s, f := fetching(t, voter, access.Node)
		f.members, f.heard = members, map[string]cluster.Progress{"id-3": {Seen: now.Add(-time.Hour)}}
		dial := f.dial
		f.dial = func(m cluster.Member, protocol string) (net.Conn, error) {
			if m.ID == "id-4" {
				return nil, net.ErrClosed
			}
			return dial(m, protocol)
		}

		var r wire.Reply[*cluster.Status]
		server.Calls["Cluster.Status"].Serve(s, callFrom(access.Local("0"), nil, struct{}{}), &r)
		if lagging := r.Value.Nodes[2]; lagging.Reason != "lagging" {
			t.Errorf("r3 is %+v, want lagging", lagging)
		}
		r4 := r.Value.Nodes[3]
		assert.Equal(t, "lost", r4.State)
		assert.GreaterOrEqual(t, r4.LastContactMS, time.Minute.Milliseconds(), "LastContactMS")
		assert.True(t, r4.MakesBackups, "MakesBackups")
	})
}
