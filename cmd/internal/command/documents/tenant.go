package documents

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/listing"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

var tenants = &noun{
	kind: "tenant", plural: "tenants", arg: "SLUG", member: "slug",
	example: `acme --display-name "Acme Inc."`,
	create:  mutation.OpTenantCreate, update: mutation.OpTenantUpdate, delete: mutation.OpTenantDelete,
	enable: `{"state":"active"}`, disable: `{"state":"suspended"}`,
	fields: func(in *input.Fields) {
		in.Text("display-name", "display_name", "name to show")
		in.Text("issuer", "issuer", "issuer `URL` of its tokens (https)")
		in.Choice("state", "state", "whether it is in use", "active", "suspended")
	},
	layout: tenantLayout,
}

// NewTenant returns the command "cpctl tenant".
func NewTenant(env *cli.Env) *cobra.Command {
	return nounCommand(env, tenants, "Tenants: the customers of the platform")
}

// tenantLayout is how tenants are listed.
var tenantLayout = listing.Layout{Document: store.Tenant{}, Example: "key_policy.alg", Columns: withMeta(
	listing.Column{Title: "SLUG", Field: "slug", Shown: listing.Always},
	listing.Column{Title: "STATE", Field: "state", Shown: listing.Always},
	listing.Column{Title: "NAME", Field: "display_name", Shown: listing.Always, Minor: 2},
	listing.Column{Title: "ISSUER", Field: "issuer", Shown: listing.Always},
)}
