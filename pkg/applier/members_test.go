package applier

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestMembershipMutations(t *testing.T) {
	n1, n2 := cert("a1", "n1", "id1"), cert("b1", "n2", "id2")
	leave := func(id string) mutation.Leave {
		return mutation.Leave{NodeID: id, Name: "n" + id[2:], Why: mutation.Removal("unix/0")}
	}
	gone := mutation.Revoke{NodeID: "id1", Name: "n1", Why: mutation.Removal("unix/0")}
	voter := n1
	voter.Voter = true
	after := func(ms ...any) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation {
			var last mutation.Mutation
			for i, v := range ms {
				switch v := v.(type) {
				case mutation.Certificate:
					last = w.system(mutation.SysCert, v)
				case mutation.Leave:
					last = w.system(mutation.SysLeave, v)
				case mutation.Revoke:
					last = w.system(mutation.SysRevoke, v)
				case mutation.Vote:
					last = w.system(mutation.SysVote, v)
				case mutation.Autoremove:
					last = w.system(mutation.SysAutoremove, v)
				}
				if i < len(ms)-1 {
					w.must(last)
				}
			}
			return one(last)
		}
	}
	check(t, []rule{
		{"records a pending removal", after(n1, leave("id1")), "", "", LeavingPath, ""},
		{"records a removal only once", after(n1, leave("id1"), leave("id1")), "", "", "", ""},
		{"allows a second pending removal", after(n1, n2, leave("id1"), leave("id2")), "", "", LeavingPath, ""},
		{"refuses to remove a non-member", after(n1, leave("id9")), store.CodeNotFound, `node "n9" is not a member`, "", ""},
		{"refuses to remove a node twice", after(n1, gone, leave("id1")), store.CodeNotFound, "not a member", "", ""},
		{"revoking the node finishes its removal", after(n1, leave("id1"), gone), "", "", CertPath("a1") + " " + LeavingPath, ""},
		{"revoking the node keeps other pending removals", after(n1, n2, leave("id1"), leave("id2"), gone), "", "", CertPath("a1") + " " + LeavingPath, ""},
		{"revoking a certificate does not finish the removal", after(n1, leave("id1"), mutation.Revoke{Line: "a1", Why: "x"}), "", "", CertPath("a1"), ""},
		{"promotes a node", after(n1, mutation.Vote{NodeID: "id1"}), "", "", CertPath("a1"), ""},
		{"promoting a voter changes nothing", after(voter, mutation.Vote{NodeID: "id1"}), "", "", "", ""},
		{"refuses to promote a leaving node", after(n1, leave("id1"), mutation.Vote{NodeID: "id1"}), store.CodeRefused, `node "n1" is about to be removed`, "", ""},
		{"refuses to promote a removed node", after(n1, gone, mutation.Vote{NodeID: "id1"}), store.CodeNotFound, "not a member", "", ""},
		{"enables autoremove", after(mutation.Autoremove{After: 1, MinVoters: 3}), "", "", AutoremovePath, ""},
		{"disables autoremove", after(mutation.Autoremove{After: 1, MinVoters: 3}, mutation.Autoremove{}), "", "", AutoremovePath, ""},
		{"refuses autoremove without a minimum of voters", after(mutation.Autoremove{After: 1}), store.CodeInvalid, "voters for automatic removal must be at least 1", "", ""},
	})
}

// Any leader answers a retried removal with the node that was removed.
func TestRetriedRemovalReturnsTheRemovedNode(t *testing.T) {
	w := populated(t)
	w.must(w.system(mutation.SysCert, cert("a1", "n1", "id1")))
	c := w.command(w.system(mutation.SysLeave, mutation.Leave{NodeID: "id1", Name: "n1", Why: mutation.Removal("unix/0")}))
	c.ID = "r1"
	w.apply(c)
	w.must(w.system(mutation.SysRevoke, mutation.Revoke{NodeID: "id1", Name: "n1", Why: mutation.Removal("unix/0")}))
	if res := w.apply(c); res.Replayed == nil || res.Refusal != nil || len(res.Names) != 1 || res.Names[0] != "node/id1" {
		t.Errorf("again: %+v", res)
	}
}

func TestCertRecordShowsIfANodeLeftOrWasRemoved(t *testing.T) {
	for why, want := range map[string]struct {
		left bool
		fate string
	}{
		mutation.Departure("unix/0"): {true, "was revoked: its node left the cluster, as unix/0 asked"},
		mutation.Removal("unix/0"):   {false, "was revoked: removed by unix/0"},
	} {
		c := cert("a1", "n1", "id1")
		c.Revoked, c.Why = true, why
		if c.Left() != want.left || c.Fate() != want.fate {
			t.Errorf("%s: left %v, %q", why, c.Left(), c.Fate())
		}
	}
}

func TestLeaveAffectsOnlyItsNode(t *testing.T) {
	w := populated(t)
	for _, c := range []mutation.Certificate{cert("a1", "n1", "id1"), cert("a2", "n2", "id2"), person("c1", "ana")} {
		w.must(w.system(mutation.SysCert, c))
	}
	w.must(w.system(mutation.SysLeave, mutation.Leave{NodeID: "id1", Name: "n1"}))
	vote := func(id string) Result { return w.do(w.system(mutation.SysVote, mutation.Vote{NodeID: id})) }
	wantResult(t, "leaving node", vote("id1"), store.CodeRefused, "about to be removed")
	wantResult(t, "other node", vote("id2"), "", "")
	wantResult(t, "certificate without a node", vote(""), store.CodeNotFound, "is not a member")
}
