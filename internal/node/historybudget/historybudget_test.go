package historybudget

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

const daily = 100_000

var ana = access.Actor{Role: access.Operator, Name: "ana", Tenant: "acme"}

// charge charges for the creation of a document in the tenant with the UID "uid".
func charge(h *History, by access.Actor, size int) {
	h.Charge(&history.Effect{
		Command:   &mutation.Command{Actor: by.String(), Time: store.TimeOf(h.now())},
		Documents: []history.Document{{TenantUID: "uid", New: &store.Doc{Bytes: make([]byte, size)}}},
	})
}

func TestWriteBudgetIsPerTenantAndRefills(t *testing.T) {
	now := time.Now()
	h := New(daily, func() time.Time { return now })
	person := access.Actor{Role: access.Operator, Name: "sso", Subject: "bob@acme"}
	charge(h, person, daily)
	charge(h, access.Actor{Role: access.Registrar, Name: "anyone", Tenant: "acme"}, daily)
	if err := h.Check(ana, "uid"); err != nil {
		t.Fatalf("after changes by an unbound operator and a registrar: %v", err)
	}

	charge(h, access.Actor{Role: access.Operator, Name: "ci", Tenant: "acme", Subject: "run 1"}, 2*daily)
	if err := errors.Join(h.Check(person, ""), h.Check(ana, "uid of a new tenant acme")); err != nil {
		t.Errorf("other callers: %v", err)
	}
	now = now.Add(23 * time.Hour)
	if err := h.Check(ana, "uid"); !errors.Is(err, store.ErrRefused) {
		t.Errorf("23 hours after using the budget of two days: %v, want refused", err)
	}
	now = now.Add(2 * time.Hour)
	if err := h.Check(ana, "uid"); err != nil {
		t.Errorf("after 25 hours: %v", err)
	}
}

func TestExhaustedBudgetAllowsOnlyRevokeAndDisable(t *testing.T) {
	now := time.Now()
	h := New(daily, func() time.Time { return now })
	charge(h, ana, daily)
	for name, c := range map[string]struct {
		req  mutation.Request
		want int // how many of 200 requests are allowed
	}{
		"revoke a secret":      {mutation.Request{Op: mutation.OpClientSecretRevoke}, 200},
		"revoke a key":         {mutation.Request{Op: mutation.OpKeyRevoke}, 100},
		"routine rotation":     {mutation.Request{Op: mutation.OpClientSecretRotate}, 0},
		"disable":              {mutation.Request{Op: mutation.OpClientUpdate, Patch: json.RawMessage(`{ "enabled": false }`)}, 200},
		"disable and annotate": {mutation.Request{Op: mutation.OpClientUpdate, Patch: json.RawMessage(`{"enabled":false,"annotations":{"a":"b"}}`)}, 0},
		"create disabled":      {mutation.Request{Op: mutation.OpClientCreate, Patch: json.RawMessage(`{"enabled":false}`)}, 0},
	} {
		allowed := 0
		for range 200 {
			if h.CheckWrite(&c.req, ana, "uid") == nil {
				allowed++
			}
		}
		if allowed != c.want {
			t.Errorf("%s: %d requests allowed, want %d", name, allowed, c.want)
		}
	}
}
