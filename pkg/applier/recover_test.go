package applier

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// recovery returns the first command after a disaster recovery from node n1.
func recovery(edit func(*mutation.Recover)) mutation.Recover {
	r := mutation.Recover{Generation: 2, Recovery: "r1", Certificate: cert("r1", "n1", "id1")}
	if edit != nil {
		edit(&r)
	}
	return r
}

func TestRecoverMutationIsValidatedAndApplied(t *testing.T) {
	removed := mutation.Revoke{NodeID: "id2", Name: "n2", Why: "removed by unix/0"}
	n1, n2, n3 := cert("a1", "n1", "id1"), cert("b1", "n2", "id2"), cert("c1", "n3", "id3")
	ana := mutation.Certificate{Serial: "d1", Role: "admin", Name: "ana", NotAfter: begin + hour, IssuedAt: begin}
	check(t, []rule{
		{
			fact:    "removes the other nodes and keeps users",
			command: sys(mutation.SysRecover, recovery(nil), n1, n2, n3, ana),
			changes: ClusterPath + " " + CertPath("r1") + " " + CertPath("b1") + " " + CertPath("c1"),
		},
		{
			fact:    "leaves an earlier removal unchanged",
			command: sys(mutation.SysRecover, recovery(nil), n1, n2, removed),
			changes: ClusterPath + " " + CertPath("r1"),
		},
		{
			fact: "drops an open stage",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				return one(w.system(mutation.SysRecover, recovery(nil)))
			},
			changes: ClusterPath + " " + CertPath("r1") + " system/stage.json",
		},
		{
			fact: "drops all pending removals",
			command: func(w *world) []mutation.Mutation {
				w.must(w.system(mutation.SysCert, n1))
				w.must(w.system(mutation.SysCert, n2))
				w.must(w.system(mutation.SysLeave, mutation.Leave{NodeID: "id1", Name: "n1", Why: "removed by unix/0"}))
				w.must(w.system(mutation.SysLeave, mutation.Leave{NodeID: "id2", Name: "n2", Why: "removed by unix/0"}))
				return one(w.system(mutation.SysRecover, recovery(nil)))
			},
			changes: ClusterPath + " " + CertPath("r1") + " " + CertPath("b1") + " " + LeavingPath,
		},
		{
			fact:    "refuses to skip a generation",
			command: sys(mutation.SysRecover, recovery(func(r *mutation.Recover) { r.Generation = 3 })),
			code:    store.CodeConflict,
			says:    "the current generation is 1, but the request has 3",
		},
		{
			fact: "refuses to repeat a generation",
			command: func(w *world) []mutation.Mutation {
				w.must(w.system(mutation.SysRecover, recovery(nil)))
				repeated := recovery(func(r *mutation.Recover) { r.Recovery, r.Certificate.Serial = "r2", "r2" })
				return one(w.system(mutation.SysRecover, repeated))
			},
			code: store.CodeConflict,
			says: "the current generation is 2",
		},
		{
			fact:    "requires a node certificate",
			command: sys(mutation.SysRecover, recovery(func(r *mutation.Recover) { r.Certificate.NodeID = "" })),
			code:    store.CodeInvalid,
			says:    "requires a node certificate",
		},
		{
			fact:    "refuses a duplicate certificate",
			command: sys(mutation.SysRecover, recovery(nil), cert("r1", "n1", "id1")),
			code:    store.CodeExists,
			says:    "certificate r1 already exists",
		},
		{
			fact: "frees the name of a former node",
			command: func(w *world) []mutation.Mutation {
				w.must(w.system(mutation.SysCert, n2))
				w.must(w.system(mutation.SysRecover, recovery(nil)))
				return one(w.system(mutation.SysCert, cert("b2", "n2", "id9")))
			},
			changes: CertPath("b2"),
		},
		{
			fact: "refuses the ID of a former node",
			command: func(w *world) []mutation.Mutation {
				w.must(w.system(mutation.SysCert, n2))
				w.must(w.system(mutation.SysRecover, recovery(nil)))
				return one(w.system(mutation.SysCert, cert("b2", "n4", "id2")))
			},
			code: store.CodeDenied,
			says: "the cluster was recovered from node n1 as generation 2 at 2026-01-05T10:00:",
		},
		{
			fact: "may start from a removed node",
			command: func(w *world) []mutation.Mutation {
				w.must(w.system(mutation.SysCert, n1))
				w.must(w.system(mutation.SysRevoke, mutation.Revoke{NodeID: "id1", Name: "n1", Why: "removed"}))
				w.must(w.system(mutation.SysRecover, recovery(nil)))
				renewed := cert("r2", "n1", "id1")
				renewed.FirstSerial = "r1"
				return one(w.system(mutation.SysCert, renewed))
			},
			changes: CertPath("r2"),
		},
	})
	w := newWorld(t)
	refusal := w.do(w.system(mutation.SysRecover, recovery(nil))).Refusal
	if assert.NotNil(t, refusal, "the recovery of a cluster that was never founded must be refused") {
		assert.Equal(t, store.CodeRefused, refusal.Code, "code of %v", refusal)
	}
	w = populated(t)
	w.must(w.system(mutation.SysRecover, recovery(nil)))
	var f mutation.Found
	w.tx.System(ClusterPath, &f)
	assert.Equal(t, uint64(2), f.Generation, "generation")
	assert.Equal(t, "r1", f.Recovery)
	assert.Equal(t, cluster, f.ClusterID)
}
