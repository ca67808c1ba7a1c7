package reconcile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"uuid"

	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestApplyKeepsIssuerURLsUnique(t *testing.T) {
	leader := coretest.NewLeader(t)
	log := slog.New(slog.DiscardHandler)
	keys := clusterkeys.New(clusterkeys.Options{Node: leader, Log: log})
	keys.Use(leader.Keys)
	rc := New(Options{Node: leader, Keys: keys, Clock: leader.Now, Log: log, Gate: new(propose.WriterGate), HasRoom: func() error { return nil }})

	manifest := func(issuer string) json.RawMessage { return fmt.Appendf(nil, `{"issuer": %q}`, issuer) }
	apply := func(req cluster.ApplyRequest, issuers map[string]string) error {
		var wanted []plan.Wanted
		for slug, issuer := range issuers {
			wanted = append(wanted, plan.Wanted{Kind: "tenant", Tenant: slug, Manifest: manifest(issuer)})
		}
		req.RequestID = uuid.New().String()
		if req.Undo == 0 {
			req.Owner = "default"
		}
		_, err := rc.Apply(t.Context(), &req, wanted, access.Local("0"))
		return err
	}
	if err := apply(cluster.ApplyRequest{}, map[string]string{"a": "https://a.example", "b": "https://b.example"}); err != nil {
		t.Fatal(err)
	}

	overtake := func([]plan.Object) {
		leader.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "faster", Patch: manifest("https://c.example")})
	}
	for _, c := range []struct {
		name    string
		req     cluster.ApplyRequest
		issuers map[string]string
	}{
		{"a stored tenant", cluster.ApplyRequest{}, map[string]string{"c": "https://a.example/"}},
		{"a dry run", cluster.ApplyRequest{DryRun: true}, map[string]string{"c": "https://a.example/"}},
		{"an undo", cluster.ApplyRequest{Undo: 1}, map[string]string{"b": "https://a.example/"}},
		{"two manifests", cluster.ApplyRequest{}, map[string]string{"c": "https://c.example", "d": "https://c.example/"}},
		{"a write after the plan was checked", cluster.ApplyRequest{Planned: overtake}, map[string]string{"c": "https://c.example/"}},
	} {
		if err := apply(c.req, c.issuers); !errors.Is(err, store.ErrInvalid) {
			t.Errorf("a collision with %s: %v, want invalid", c.name, err)
		}
	}

	// A caller that is bound to one tenant does not learn which tenant has an issuer.
	leader.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "hidden", Patch: manifest("https://d.example")})
	reader := access.Actor{Role: access.Reader, Name: "eve", Tenant: "a"}
	for _, issuer := range []string{"https://d.example", "https://d.example/"} {
		for _, req := range []cluster.ApplyRequest{{DryRun: true}, {DryRun: true, Check: true}} {
			req.RequestID, req.Owner = uuid.New().String(), "default"
			answer, err := rc.Apply(t.Context(), &req, []plan.Wanted{{Kind: "tenant", Tenant: "a", Manifest: manifest(issuer)}}, reader)
			result, _ := json.Marshal([]any{answer, err})
			if bytes.Contains(result, []byte("hidden")) || !bytes.Contains(result, []byte("used by another tenant")) {
				t.Errorf("a bound reader's preview of %s: %s", issuer, result)
			}
		}
	}

	// An issuer can move to another tenant in one change.
	if err := apply(cluster.ApplyRequest{}, map[string]string{"a": "https://b.example/", "b": "https://a.example/"}); err != nil {
		t.Error(err)
	}
	if owners := leader.Image().TenantsAt("a.example"); !slices.Equal(owners, []string{"b"}) {
		t.Errorf("a.example belongs to %q, want b", owners)
	}
}
