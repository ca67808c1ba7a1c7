package plan

import (
	"encoding/json"
	"reflect"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

// The plan and its errors are the same for any GOMAXPROCS.
func TestPlanDoesNotDependOnGOMAXPROCS(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	all := tenantsOf(3, 4*minDocsPerWorker)
	all = append(all, Wanted{Kind: "scope", Tenant: "t01", Name: "openid", Manifest: json.RawMessage(`{"description":"Another"}`)}) // a system scope, created with its tenant
	faulty := append([]Wanted(nil), all...)
	for i := range faulty {
		if i%3 == 1 {
			faulty[i].Manifest = json.RawMessage(`{"client_nam":"x"}`)
		}
	}

	s := &source{uids: map[store.Ref]string{}, now: start}
	plan := func(processors int, wanted []Wanted) (*Plan, error) {
		runtime.GOMAXPROCS(processors)
		return New(store.NewImage(), wanted, mine, s)
	}
	one, err := plan(1, all)
	if err != nil {
		t.Fatal(err)
	}
	four, err := plan(4, all)
	if err != nil || !reflect.DeepEqual(one, four) {
		t.Errorf("with four processors there are %d objects, with one %d (%v)", len(four.Objects), len(one.Objects), err)
	}

	_, first := plan(1, faulty)
	_, second := plan(4, faulty)
	var refusal *store.Error
	require.ErrorAs(t, first, &refusal)
	assert.Len(t, refusal.Fields, maxFieldErrors)
	assert.Equal(t, first, second, "errors with one processor and with four")
}
