package apply

import (
	"context"
	"encoding/json"

	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxNamedDeparted limits the tenants that a strict check names.
const maxNamedDeparted = 10

// departedTenants returns the names of the owner's tenants that have left the manifests, but are still active. --prune
// spares them, so without this check, a former customer's secrets would stay valid unnoticed.
//
// It returns none unless this is a strict check that claims to have all of the owner's manifests.
func (m *manifestFlags) departedTenants(ctx context.Context, c reading.Source, wanted *manifests, result *cluster.Applied) ([]string, error) {
	coversAllTenants := m.options.Prune && !m.env.Flags.TenantGiven && m.env.BoundTo() == ""
	if !m.strict || !coversAllTenants || result.LeftTotal == 0 {
		return nil, nil
	}

	// result.Left may be truncated, and does not tell which tenants are suspended.
	tenants, _, err := reading.ReadState(ctx, c, nil, cluster.ReadOptions{}, kinds.Tenant)
	if err != nil {
		return nil, err
	}
	mentioned := map[string]bool{}
	for i := range wanted.wanted {
		mentioned[wanted.wanted[i].Tenant] = true
	}

	var departed []string
	for _, o := range tenants {
		var tenant struct {
			State   string
			Applied store.Ownership
		}
		if err := json.Unmarshal(o.Document, &tenant); err != nil {
			return nil, err
		}
		if tenant.State == store.TenantActive && tenant.Applied.Owner == m.options.Owner && !mentioned[o.Ref.Tenant] {
			departed = append(departed, o.Ref.String())
		}
	}
	return departed, nil
}
