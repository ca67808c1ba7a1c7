package applier

import (
	"testing"

	"github.com/stretchr/testify/assert"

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
		{fact: "records a pending removal", command: after(n1, leave("id1")), changes: LeavingPath},
		{fact: "records a removal only once", command: after(n1, leave("id1"), leave("id1"))},
		{
			fact:    "allows a second pending removal",
			command: after(n1, n2, leave("id1"), leave("id2")),
			changes: LeavingPath,
		},
		{
			fact:    "refuses to remove a non-member",
			command: after(n1, leave("id9")),
			code:    store.CodeNotFound,
			says:    `node "n9" is not a member`,
		},
		{
			fact:    "refuses to remove a node twice",
			command: after(n1, gone, leave("id1")),
			code:    store.CodeNotFound,
			says:    "not a member",
		},
		{
			fact:    "revoking the node finishes its removal",
			command: after(n1, leave("id1"), gone),
			changes: CertPath("a1") + " " + LeavingPath,
		},
		{
			fact:    "revoking the node keeps other pending removals",
			command: after(n1, n2, leave("id1"), leave("id2"), gone),
			changes: CertPath("a1") + " " + LeavingPath,
		},
		{
			fact:    "revoking a certificate does not finish the removal",
			command: after(n1, leave("id1"), mutation.Revoke{FirstSerial: "a1", Why: "x"}),
			changes: CertPath("a1"),
		},
		{fact: "promotes a node", command: after(n1, mutation.Vote{NodeID: "id1"}), changes: CertPath("a1")},
		{fact: "promoting a voter changes nothing", command: after(voter, mutation.Vote{NodeID: "id1"})},
		{
			fact:    "refuses to promote a leaving node",
			command: after(n1, leave("id1"), mutation.Vote{NodeID: "id1"}),
			code:    store.CodeRefused,
			says:    `node "n1" is about to be removed`,
		},
		{
			fact:    "refuses to promote a removed node",
			command: after(n1, gone, mutation.Vote{NodeID: "id1"}),
			code:    store.CodeNotFound,
			says:    "not a member",
		},
		{
			fact:    "enables autoremove",
			command: after(mutation.Autoremove{After: 1, MinVoters: 3}),
			changes: AutoremovePath,
		},
		{
			fact:    "disables autoremove",
			command: after(mutation.Autoremove{After: 1, MinVoters: 3}, mutation.Autoremove{}),
			changes: AutoremovePath,
		},
		{
			fact:    "refuses autoremove without a minimum of voters",
			command: after(mutation.Autoremove{After: 1}),
			code:    store.CodeInvalid,
			says:    "voters for automatic removal must be at least 1",
		},
	})
}

// Any leader answers a retried removal with the node that was removed.
func TestRetriedRemovalReturnsTheRemovedNode(t *testing.T) {
	w := populated(t)
	w.must(w.system(mutation.SysCert, cert("a1", "n1", "id1")))
	removal := mutation.Leave{NodeID: "id1", Name: "n1", Why: mutation.Removal("unix/0")}
	c := w.command(w.system(mutation.SysLeave, removal))
	c.ID = "r1"
	w.apply(c)
	w.must(w.system(mutation.SysRevoke, mutation.Revoke{NodeID: "id1", Name: "n1", Why: mutation.Removal("unix/0")}))
	res := w.apply(c)
	assert.NotNil(t, res.Replayed, "the retry must be replayed")
	assert.Nil(t, res.Refusal)
	assert.Equal(t, []string{"node/id1"}, res.Names)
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
