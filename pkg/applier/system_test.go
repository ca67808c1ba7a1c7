package applier

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func cert(serial, name, node string) mutation.Certificate {
	return mutation.Certificate{Serial: serial, Role: "node", Name: name, NodeID: node, NotAfter: begin + hour, IssuedAt: begin}
}

// sys returns a rule's command for a system payload, after applying the payloads in
// before.
func sys(kind mutation.Kind, v any, before ...any) func(w *world) []mutation.Mutation {
	return func(w *world) []mutation.Mutation {
		for _, b := range before {
			switch b := b.(type) {
			case mutation.Certificate:
				w.must(w.system(mutation.SysCert, b))
			case mutation.Revoke:
				w.must(w.system(mutation.SysRevoke, b))
			}
		}
		return one(w.system(kind, v))
	}
}

func TestSystemMutationsAreValidatedAndApplied(t *testing.T) {
	revoked := mutation.Revoke{NodeID: "id1", Name: "n1", Why: "removed by unix/0"}
	check(t, []rule{
		{"records an epoch without a new revision", sys(mutation.SysEpoch, mutation.Epoch{Node: "id1", Term: 3}), "", "", EpochPath, ""},
		{"a cluster is founded once", sys(mutation.SysFound, mutation.Found{ClusterID: "other", Level: 1}), store.CodeExists, "already initialized", "", ""},
		{"the level may stay", sys(mutation.SysLevel, mutation.Raise{Level: 1}), "", "", "", ""},
		{"the level never falls", sys(mutation.SysLevel, mutation.Raise{Level: 0}), store.CodeRefused, "cannot lower the cluster level from 1 to 0", "", ""},
		{"records a certificate", sys(mutation.SysCert, cert("a1", "n1", "id1")), "", "", CertPath("a1"), ""},
		{"a node may have another certificate", sys(mutation.SysCert, cert("a2", "n1", "id1"), cert("a1", "n1", "id1")), "", "", CertPath("a2"), ""},
		{"refuses a duplicate node name", sys(mutation.SysCert, cert("a2", "n1", "id2"), cert("a1", "n1", "id1")), store.CodeExists, `a node named "n1" already exists in the cluster`, "", ""},
		{"a name is free after its node was removed", sys(mutation.SysCert, cert("a2", "n1", "id2"), cert("a1", "n1", "id1"), revoked), "", "", CertPath("a2"), ""},
		{"allows the same name in another role", func(w *world) []mutation.Mutation {
			w.must(w.system(mutation.SysCert, cert("a1", "n1", "id1")))
			admin := cert("a2", "n1", "")
			admin.Role = "admin"
			return one(w.system(mutation.SysCert, admin))
		}, "", "", CertPath("a2"), ""},
		{"refuses a certificate for a removed node", sys(mutation.SysCert, cert("a2", "n2", "id1"), cert("a1", "n1", "id1"), revoked), store.CodeDenied, `node "id1" was removed from this cluster: removed by unix/0`, "", ""},
		{"revokes every certificate of a node", sys(mutation.SysRevoke, revoked, cert("a1", "n1", "id1"), cert("b1", "n2", "id2"), cert("a2", "n1", "id1")),
			"", "", CertPath("a1") + " " + CertPath("a2"), ""},
		{"revokes a certificate only once", sys(mutation.SysRevoke, mutation.Revoke{NodeID: "id1", Why: "another reason"}, cert("a1", "n1", "id1"), revoked), "", "", "", ""},
		{"revokes nothing for an unknown node", sys(mutation.SysRevoke, mutation.Revoke{NodeID: "id9"}, cert("a1", "n1", "id1")), "", "", "", ""},
	})
}

func TestSystemPayloadsAreParsedStrictly(t *testing.T) {
	for _, kind := range []mutation.Kind{mutation.SysEpoch, mutation.SysFound, mutation.SysRecover, mutation.SysLevel, mutation.SysCert, mutation.SysRevoke, mutation.SysCA, mutation.SysAnswer, mutation.SysExport,
		mutation.SysToken, mutation.SysTokenRevoke, mutation.SysEnrol, mutation.SysLeave, mutation.SysVote, mutation.SysAutoremove,
		mutation.SysStageBegin, mutation.SysStagePut, mutation.SysStageCommit, mutation.SysStageAbort, mutation.SysChange, mutation.SysSettings} {
		for _, payload := range []string{"", "{", "[]", `{"surprise":1}`, "\x00"} {
			w := populated(t)
			before := w.image()
			c := w.command(mutation.Mutation{Kind: kind, Payload: []byte(payload)})
			wantRefused(t, w, before, c, w.apply(c), rule{code: store.CodeInternal, says: string(kind)})
		}
	}
}

func TestBootstrapSetsTheClusterLevel(t *testing.T) {
	w := newWorld(t)
	if res := w.must(w.system(mutation.SysFound, mutation.Found{ClusterID: cluster, Level: 1, KeyID: "7f3a"})); res.Revision != 0 {
		t.Errorf("founding is revision %d, want none", res.Revision)
	}
	var f mutation.Found
	if !w.tx.System(ClusterPath, &f) || f.ClusterID != cluster || f.KeyID != "7f3a" || w.tx.Counters().Level != 1 {
		t.Errorf("founded as %+v at level %d", f, w.tx.Counters().Level)
	}
}

func TestRevokedCertificateKeepsItsFirstReason(t *testing.T) {
	w := populated(t)
	w.must(w.system(mutation.SysCert, cert("a1", "n1", "id1")))
	w.must(w.system(mutation.SysRevoke, mutation.Revoke{NodeID: "id1", Why: "first"}))
	w.must(w.system(mutation.SysRevoke, mutation.Revoke{NodeID: "id1", Why: "second"}))
	var c mutation.Certificate
	want := cert("a1", "n1", "id1")
	want.Revoked, want.Why = true, "first"
	if !w.tx.System(CertPath("a1"), &c) || c != want {
		t.Errorf("the record is %+v, want %+v", c, want)
	}
}

func TestSetTimeIsValidated(t *testing.T) {
	for _, tt := range []struct {
		name, id  string
		to        store.Time
		mutations int
		staging   bool
		code      store.Code
		reason    string
	}{
		{"valid", "", begin, 1, false, "", ""},
		{"zero", "", 0, 1, false, store.CodeRefused, "cannot change the cluster time"},
		{"request ID", "r1", begin, 1, false, store.CodeInternal, "without a request ID"},
		{"second mutation", "", begin, 2, false, store.CodeInternal, "must be the only mutation"},
		{"during a restore", "", begin, 1, true, store.CodeRefused, "is in progress"},
	} {
		w := populated(t)
		w.raise(3)
		if tt.staging {
			w.stage("st1")
		}
		c := w.command(slices.Repeat(one(w.system(mutation.SysTime, mutation.TimeSet{Time: tt.to})), tt.mutations)...)
		c.ID = tt.id
		wantResult(t, tt.name, w.apply(c), tt.code, tt.reason)
	}
}

func TestClusterSettingsAreBounded(t *testing.T) {
	w := atLevel2(t)
	settings := mutation.Settings{Set: map[string]json.RawMessage{}}
	for i := range maxSettings {
		settings.Set[fmt.Sprint(i)] = []byte("1")
	}
	w.must(w.system(mutation.SysSettings, settings))
	settings.Set["more"] = []byte("1")
	wantResult(t, "one more", w.do(w.system(mutation.SysSettings, settings)), store.CodeRefused, "more than 100 settings")
}
