package applier

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// This test applies random commands to two replicas, one of which is repeatedly
// rebuilt from an archive. It checks that each command changes only what it may, and
// that derived data matches the documents.
func TestMutationsStayWithinTheirTenant(t *testing.T) {
	commands := 300
	if testing.Short() {
		commands = 150
	}
	kinds, codes := map[mutation.Kind]int{}, map[store.Code]int{}
	for seed := range uint64(2) {
		steady, restarted := newWorld(t), newWorld(t)
		for _, w := range []*world{steady, restarted} { // odd seeds run at level 2
			w.must(w.system(mutation.SysLevel, mutation.Raise{Level: uint32(1 + seed%2)}))
		}
		c := newChaos(steady, seed)
		before := steady.image()
		for i := range commands {
			cmd := c.next()
			sum := before.StateSum()
			early := Check(before, cmd)
			if before.StateSum() != sum {
				t.Fatalf("seed %d: command %d (%s) was checked, and that changed the image", seed, i, cmd.Op)
			}
			res := steady.apply(cmd)
			if !sameAnswer(early, res) {
				t.Fatalf("seed %d: command %d was checked: %+v, and applied: %+v", seed, i, early, res)
			}
			after, touched := steady.tx.Freeze(steady.index, 1)
			wantWithin(t, cmd, res, before, after, touched)
			got := restarted.apply(cmd)
			where := fmt.Sprintf("seed %d, command %d after restarts", seed, i)
			require.Equal(t, res.Refusal == nil, got.Refusal == nil,
				"%s: refusal %v, want %v", where, got.Refusal, res.Refusal)
			require.Equal(t, res.Stale, got.Stale, "%s: Stale", where)
			require.Equal(t, res.Revision, got.Revision, "%s: revision", where)
			if got := restarted.tx.StateDigest(); got != after.StateDigest() {
				t.Fatalf("seed %d: command %d (%s) leads to another state after restarts", seed, i, cmd.Op)
			}
			if i%15 == 0 {
				if wrong := inconsistent(after); wrong != "" {
					t.Fatalf("seed %d: after command %d (%s): %s", seed, i, cmd.Op, wrong)
				}
			}
			if i%40 == 0 {
				restarted.restart()
			}
			if t.Failed() {
				t.Fatalf("seed %d: command %d: %s of %s", seed, i, cmd.Op, cmd.Mutations[0].Ref())
			}
			tally(kinds, codes, cmd, res)
			before = after
		}
	}
	t.Logf("accepted %v, refused %v", kinds, codes)
	if !testing.Short() {
		wantVariety(t, kinds, codes)
	}
}

// sameAnswer reports whether two results, such as those of Check and Apply, are
// equivalent.
func sameAnswer(a, b Result) bool {
	said := func(r Result) (words string) {
		if r.Refusal != nil {
			words = r.Refusal.Error()
		}
		return words
	}
	sameRefusal := said(a) == said(b) && a.Stale == b.Stale
	sameEffect := a.Revision == b.Revision && slices.Equal(a.Names, b.Names)
	return sameRefusal && sameEffect && (a.Replayed == nil) == (b.Replayed == nil)
}

// wantWithin checks that a command changed only what it may.
func wantWithin(t *testing.T, cmd *mutation.Command, res Result, before, after *store.Image, touched []string) {
	t.Helper()
	changed := differing(before, after)
	silent := res.Refusal != nil || res.Replayed != nil
	if silent {
		assert.Empty(t, changed, "paths changed by a refused or replayed command")
		assert.Empty(t, touched, "paths touched by a refused or replayed command")
		assert.Equal(t, before.Revision(), after.Revision(), "revision after a refused or replayed command")
	}
	published := 0
	for _, path := range changed {
		if strings.HasPrefix(path, store.SystemPrefix) {
			if !strings.HasPrefix(cmd.Op, "sys.") {
				t.Errorf("%s changed %s", cmd.Op, path)
			}
			continue
		}
		published++
		if !slices.Contains(touched, path) {
			t.Errorf("%s changed and would not be published", path)
		}
		if cmd.Op == string(mutation.SysStageCommit) {
			continue
		}
		if !slices.ContainsFunc(cmd.Mutations, func(m mutation.Mutation) bool { return owns(m, path) }) {
			t.Errorf("%s changed %s, which is not its tenant's", cmd.Op, path)
		}
		if d := after.Get(path); d != nil && d.Head != nil {
			assert.Equal(t, res.Revision, d.Revision, "revision of %s", path)
		}
	}
	assert.GreaterOrEqual(t, after.Revision(), before.Revision(), "the revision must not fall")
	if published > 0 {
		assert.Greater(t, after.Revision(), before.Revision(), "revision after a published change")
	}
	if after.Counters().Time < before.Counters().Time {
		t.Errorf("the time fell to %s", after.Counters().Time)
	}
}

// owns reports whether path belongs to the mutation's tenant. The global keyset counts
// as a tenant of its own.
func owns(m mutation.Mutation, path string) bool {
	if m.Kind == mutation.SysChange {
		change, err := m.System()
		return err == nil && slices.ContainsFunc(change.(*mutation.Change).Docs, func(d mutation.StageDoc) bool {
			return d.Path == path || strings.TrimSuffix(d.Path, "keyset.json")+"jwks.json" == path
		})
	}
	inKeys := strings.HasPrefix(path, "keys/"+m.Tenant+"/")
	inTenant := m.Tenant != store.GlobalOwner && strings.HasPrefix(path, "tenants/"+m.Tenant+"/")
	return m.Tenant != "" && (inKeys || inTenant)
}

func tally(kinds map[mutation.Kind]int, codes map[store.Code]int, cmd *mutation.Command, res Result) {
	switch {
	case res.Replayed != nil:
		codes["replayed"]++
	case res.Stale:
		codes[stale]++
	case res.Refusal != nil:
		codes[res.Refusal.Code]++
	default:
		for _, m := range cmd.Mutations {
			kinds[m.Kind]++
		}
	}
}

// wantVariety fails if the generated commands no longer cover the main kinds and error
// codes.
func wantVariety(t *testing.T, kinds map[mutation.Kind]int, codes map[store.Code]int) {
	t.Helper()
	for _, kind := range []mutation.Kind{
		mutation.TenantCreate, mutation.TenantUpdate, mutation.TenantDelete,
		mutation.ClientCreate, mutation.ClientUpdate, mutation.ClientDelete,
		mutation.ScopeCreate, mutation.ScopeDelete, mutation.KeyRotate,
		mutation.SysEpoch, mutation.SysCert, mutation.SysStagePut, mutation.SysStageCommit,
	} {
		if kinds[kind] == 0 {
			t.Errorf("no %s was accepted", kind)
		}
	}
	for _, code := range []store.Code{
		store.CodeInvalid,
		store.CodeNotFound,
		store.CodeExists,
		store.CodeConflict,
		store.CodeRequestReused,
		store.CodeRefused,
		stale,
		"replayed",
	} {
		if codes[code] == 0 {
			t.Errorf("nothing was refused as %s", code)
		}
	}
}
