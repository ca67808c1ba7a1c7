// Package historybudget keeps one tenant from pushing the changes of all others out of the history. Callers
// that are bound to a tenant share a daily budget of bytes, and the leader rejects their changes
// while it is used up.
//
// A change is charged when it is applied, because only then are all its documents known. A request
// that starts within the budget therefore completes, and the tenant has to wait longer afterward.
// Every node keeps the count in memory, so it survives an election but not a restart.
//
// Start with [History.Charge] and [History.Check].
package historybudget

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// lineBytes approximates the size of a line in the history without its documents.
	lineBytes = 400

	// maxAccounts is the number of accounts at which unused ones are dropped.
	maxAccounts = 1 << 20
)

// replacementRate limits revocations that generate a new key or secret while the budget is used up.
// Unlike other revocations, they can be repeated forever.
var replacementRate = limit.Rate{PerSecond: 1.0 / 600, AtOnce: 100}

// History holds the budgets of all tenants. A nil History imposes no limit.
type History struct {
	now          func() time.Time
	bytes        limit.Buckets
	replacements limit.Buckets
}

// New returns budgets of the given number of bytes per day, or nil if that is 0.
func New(bytesPerDay int64, now func() time.Time) *History {
	if bytesPerDay == 0 {
		return nil
	}
	rate := limit.Rate{PerSecond: float64(bytesPerDay) / (24 * time.Hour).Seconds(), AtOnce: float64(bytesPerDay)}
	return &History{
		now:          now,
		bytes:        limit.Buckets{Rate: rate, Max: maxAccounts},
		replacements: limit.Buckets{Rate: replacementRate, Max: maxAccounts},
	}
}

// account returns the key of a budget. Self-registration has its own, so that anonymous callers
// cannot block the tenant's operators.
func account(role access.Role, tenantUID string) string {
	if role == access.Registrar {
		return tenantUID + " registration"
	}
	return tenantUID
}

// Charge counts an applied command if its actor is bound to a tenant. The cost is the uncompressed
// size of the documents before and after the command.
func (h *History) Charge(e *history.Effect) {
	if h == nil {
		return
	}
	holder := access.Author(e.Command.Actor)
	if !strings.Contains(holder, "@") {
		return
	}
	role, _, _ := strings.Cut(holder, "/")

	// A node that is catching up charges old commands at their own time.
	at := min(e.Command.Time, store.TimeOf(h.now())).Std()
	for _, d := range e.Documents {
		if !d.Changed() {
			continue
		}
		size := lineBytes
		for _, doc := range []*store.Doc{d.Old, d.New} {
			if doc != nil {
				size += len(doc.Bytes)
			}
		}
		h.bytes.Add(account(access.Role(role), d.TenantUID), float64(size), at)
	}
}

// Check returns an error if the actor is bound to a tenant whose budget is used up.
func (h *History) Check(by access.Actor, tenantUID string) error {
	if h == nil || by.Tenant == "" || !h.bytes.Full(account(by.Role, tenantUID), h.now()) {
		return nil
	}
	return store.Errorf(store.CodeRefused, "tenant %q has used up its daily share of the history; nothing was changed", by.Tenant).
		WithHint("the share refills over 24 hours, and you can still revoke and disable\n" +
			"an admin can make the change, or raise --history-size or --history-budget of cpctl node")
}

// CheckWrite is like Check, but allows requests that only revoke or disable.
func (h *History) CheckWrite(req *mutation.Request, by access.Actor, tenantUID string) error {
	err := h.Check(by, tenantUID)
	if err == nil || req.Op == mutation.OpClientSecretRevoke || disables(req) {
		return nil
	}

	replacesSecret := req.Op == mutation.OpClientSecretRotate && req.Overlap != nil && *req.Overlap == 0
	if replacesSecret || req.Op == mutation.OpKeyRevoke || req.Op == mutation.OpSessionRevoke {
		if ok, _ := h.replacements.Take(account(by.Role, tenantUID), 1, h.now()); ok {
			return nil
		}
		return store.Errorf(store.CodeRefused, "tenant %q has used up its daily share of the history, and has replaced too many keys and secrets since", by.Tenant).
			WithHint("try again in 10 minutes, or ask an admin; you can still disable clients")
	}
	return err
}

// disables reports whether a request does nothing but disable a client.
func disables(req *mutation.Request) bool {
	if req.Op != mutation.OpClientUpdate {
		return false
	}
	patch, err := store.Amend(nil, req.Patch, req.Set, req.Add, req.Remove)
	var fields map[string]json.RawMessage
	return err == nil && json.Unmarshal(patch, &fields) == nil && len(fields) == 1 && string(fields["enabled"]) == "false"
}

// OnlyDisables reports whether a plan does nothing but disable clients.
func OnlyDisables(p *plan.Plan) bool {
	return !slices.ContainsFunc(p.Objects, func(o plan.Object) bool {
		return o.Action != plan.Update || len(o.Fields) != 1 || o.Fields[0].Path != "enabled" || string(o.Fields[0].New) != "false"
	})
}
