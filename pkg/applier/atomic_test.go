package applier

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// A command with several mutations takes effect at a single revision. If any of them
// is rejected, nothing changes.
func TestCommandIsAtomic(t *testing.T) {
	good := func(w *world) []mutation.Mutation {
		return []mutation.Mutation{
			w.createScope("acme", "new", `{"depends_on":["openid"]}`),
			w.createClient("acme", "app", `{"grant_types":["client_credentials"],"scopes":["new"]}`),
			w.updateTenant("acme", `{"display_name":"changed","issuer":"https://id.example/moved"}`),
			w.delete(mutation.ScopeDelete, "acme", "orders:read", mutation.Detach),
			w.rotate("acme", rotatedKeys(w)...),
			w.delete(mutation.TenantDelete, "globex", "", 0),
			w.system(mutation.SysEpoch, mutation.Epoch{Node: "id1", Term: 9}),
		}
	}
	globex := tenantPaths(populated(t), "globex")
	changed := []string{
		scopeAt("acme", "new"), clientAt("acme", "app"), tenantAt("acme"), scopeAt("acme", "orders:read"),
		scopeAt("acme", "orders:write"), clientAt("acme", "web"), keysAt("acme"), globex, EpochPath,
	}
	rules := []rule{accepts("takes effect as a whole", good, changed...)}
	for _, bad := range []struct {
		fact string
		make func(w *world) mutation.Mutation
		code store.Code
	}{
		{
			fact: "refused",
			make: func(w *world) mutation.Mutation { return w.createScope("acme", "openid", `{}`) },
			code: store.CodeExists,
		},
		{
			fact: "stale",
			make: func(w *world) mutation.Mutation {
				return with(w.updateClient("acme", "api", `{"description":"x"}`), 0, 1)
			},
			code: stale,
		},
		{
			fact: "in conflict",
			make: func(w *world) mutation.Mutation {
				return with(w.updateClient("acme", "api", `{"description":"x"}`), mutation.Expected, 1)
			},
			code: store.CodeConflict,
		},
	} {
		for i := range len(good(populated(t))) + 1 {
			rules = append(rules, rule{
				fact: "leaves no trace when number " + string(rune('1'+i)) + " is " + bad.fact,
				code: bad.code,
				command: func(w *world) []mutation.Mutation {
					ms := good(w)
					return append(append(ms[:i:i], bad.make(w)), ms[i:]...)
				},
			})
		}
	}
	check(t, rules)
}

// If committing a staged upload fails, the earlier mutations of the same
// command are rolled back too.
func TestFailedStageCommitRollsBackTheCommand(t *testing.T) {
	check(t, []rule{{
		fact: "both savepoints hold",
		command: func(w *world) []mutation.Mutation {
			w.stage("st1", mutation.StageDoc{Path: clientAt("acme", "web")})
			wrong := w.system(mutation.SysStageCommit, mutation.StageCommit{
				Stage:  "st1",
				Base:   w.tx.Counters().Revision,
				Digest: "00",
			})
			return []mutation.Mutation{w.createScope("acme", "new", `{}`), wrong}
		},
		code: store.CodeIntegrity,
		says: "nothing was changed",
	}})
}

// A rejected command does not affect the other commands in its log entry.
func TestRejectedCommandAddsNothingToPublish(t *testing.T) {
	w := populated(t)
	w.image()
	w.must(w.createScope("acme", "before", `{}`))
	if res := w.do(w.createScope("acme", "lost", `{}`), w.createScope("acme", "openid", `{}`)); res.Refusal == nil {
		t.Fatal("a command with a scope that exists was accepted")
	}
	w.must(w.createScope("acme", "after", `{}`))
	_, touched := w.tx.Freeze(w.index, 1)
	assert.Equal(t, []string{scopeAt("acme", "before"), scopeAt("acme", "after")}, touched, "paths to publish")
}

// Check predicts the result of Apply without modifying the state.
func TestCheckChangesNothing(t *testing.T) {
	w := populated(t)
	img := w.image()
	before := img.StateDigest()
	for _, ms := range [][]mutation.Mutation{
		one(w.createScope("acme", "new", `{}`)),
		one(w.createScope("acme", "openid", `{}`)),
		w.createTenant("initech", `{}`),
		one(w.delete(mutation.TenantDelete, "acme", "", 0)),
		one(w.createClient("acme", "new", `{"grant_types":["client_credentials"]}`)),
		one(w.createClient("acme", "web", `{"grant_types":["client_credentials"]}`)),
		one(w.updateClient("acme", "web", `{"client_name":"another"}`)),
		{w.createScope("acme", "new", `{}`), w.createScope("acme", "openid", `{}`)},
	} {
		c := w.command(ms...)
		early := Check(img, c)
		late := Apply(img.Overlay(), img.Index, c)
		checked := fmt.Sprintf("checked: %+v, applied: %+v", early, late)
		assert.Equal(t, late.Refusal == nil, early.Refusal == nil, "accepted; %s", checked)
		assert.Equal(t, late.Revision, early.Revision, "revision; %s", checked)
		assert.Len(t, early.Names, len(late.Names), "names; %s", checked)
		if img.StateDigest() != before || img.Request(c.ID) != nil {
			t.Fatalf("the image changed by a check of %s", ms[0].Ref())
		}
	}
}
