package applier

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestCARolloverSteps(t *testing.T) {
	key := &store.Sealed{Enc: "A256GCM", KeyID: "7f3a", Nonce: "AAAAAAAAAAAAAAAA", Ciphertext: "next"}
	announce := mutation.Succession{Step: mutation.CAAnnounce, CA: "B", CAKey: key, Cross: "B by A"}
	other := mutation.Succession{Step: mutation.CAAnnounce, CA: "C", CAKey: key}
	toB := mutation.Succession{Step: mutation.CASwitch, CA: "B"}
	retireA := mutation.Succession{Step: mutation.CARetire, CA: "A"}
	for _, tt := range []struct {
		fact   string
		steps  []mutation.Succession
		code   store.Code // error code of the last step
		bundle string
		signs  string
	}{
		{fact: "before", steps: nil, code: "", bundle: "A", signs: "A"},
		{fact: "announced", steps: []mutation.Succession{announce}, code: "", bundle: "AB", signs: "A"},
		{
			fact:   "announced twice",
			steps:  []mutation.Succession{announce, other},
			code:   store.CodeRefused,
			bundle: "AB",
			signs:  "A",
		},
		{
			fact:   "announced without a key",
			steps:  []mutation.Succession{{Step: mutation.CAAnnounce, CA: "B"}},
			code:   store.CodeInvalid,
			bundle: "A",
			signs:  "A",
		},
		{
			fact:   "switched to what was not announced",
			steps:  []mutation.Succession{toB},
			code:   store.CodeConflict,
			bundle: "A",
			signs:  "A",
		},
		{
			fact:   "retired before the switch",
			steps:  []mutation.Succession{announce, retireA},
			code:   "",
			bundle: "AB",
			signs:  "A",
		},
		{fact: "switched", steps: []mutation.Succession{announce, toB}, code: "", bundle: "AB", signs: "B"},
		{fact: "switched twice", steps: []mutation.Succession{announce, toB, toB}, code: "", bundle: "AB", signs: "B"},
		{
			fact:   "a new rollover before the old CA is retired",
			steps:  []mutation.Succession{announce, toB, other},
			code:   store.CodeRefused,
			bundle: "AB",
			signs:  "B",
		},
		{
			fact:   "the wrong CA is retired",
			steps:  []mutation.Succession{announce, toB, {Step: mutation.CARetire, CA: "B"}},
			code:   store.CodeConflict,
			bundle: "AB",
			signs:  "B",
		},
		{fact: "retired", steps: []mutation.Succession{announce, toB, retireA}, code: "", bundle: "B", signs: "B"},
		{
			fact:   "retired twice",
			steps:  []mutation.Succession{announce, toB, retireA, retireA},
			code:   "",
			bundle: "B",
			signs:  "B",
		},
		{
			fact:   "a second rollover",
			steps:  []mutation.Succession{announce, toB, retireA, other},
			code:   "",
			bundle: "BC",
			signs:  "B",
		},
	} {
		t.Run(tt.fact, func(t *testing.T) {
			w := newWorld(t)
			w.must(w.system(mutation.SysFound, mutation.Found{ClusterID: cluster, CA: "A", Level: 1, KeyID: "7f3a"}))
			var code store.Code
			for _, s := range tt.steps {
				code = ""
				if res := w.apply(w.command(w.system(mutation.SysCA, s))); res.Refusal != nil {
					code = res.Refusal.Code
				}
			}
			var f mutation.Found
			require.True(t, w.tx.System(ClusterPath, &f), "the cluster must have a record")
			assert.Equal(t, tt.code, code, "code of the last step")
			assert.Equal(t, tt.bundle, f.Bundle(), "trusted CAs")
			assert.Equal(t, tt.signs, f.CA, "signing CA")
			assert.Equal(t, cluster, f.ClusterID)
			if f.CA == "B" && f.CAKey != *key {
				t.Errorf("the key of B is %+v", f.CAKey)
			}
			if (f.OldCA != "" || f.NextCA == "B") != (f.CrossCA == "B by A") {
				t.Errorf("%q, %q, introduced by %q", f.OldCA, f.NextCA, f.CrossCA)
			}
		})
	}
}
