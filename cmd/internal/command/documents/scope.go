package documents

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/listing"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

var consentValues = []string{"required", "implicit", "never"}

var scopes = &noun{
	kind: kinds.Scope, plural: "scopes", arg: "NAME", member: "name",
	sample: "orders:read -t acme",
	examples: map[string]string{
		"create": `  cpctl scope create orders:read -t acme --display-name "Read orders" --claim orders_tier`,
		"list":   "  cpctl scope list -t acme\n  cpctl scope list -A --field-selector 'name=orders:*'",
		"update": "  cpctl scope update orders:read -t acme --consent required",
	},
	create: mutation.OpScopeCreate, update: mutation.OpScopeUpdate, delete: mutation.OpScopeDelete,
	fields: func(in *input.Fields) {
		in.Text("display-name", "display_name", "display name")
		in.Text("description", "description", "human-readable description of what the scope allows")
		in.List("claim", "claims", "let the scope add `CLAIM` to tokens (repeatable)")
		in.List("depends-on", "depends_on", "make this scope require `SCOPE` (repeatable)")
		in.Switch("default", "default", "grant this scope when a client requests none, instead of all of the client's scopes")
		in.Choice("consent", "consent", "whether users must consent", consentValues...)
		in.CompleteList("depends-on", kinds.Scope)
	},
	layout: scopeLayout,
}

// NewScope returns the command "cpctl scope".
func NewScope(env *cli.Env) *cobra.Command {
	return nounCommand(env, scopes, "Manage OAuth scopes")
}

// modeDetach is the value of --mode that removes a scope from the objects that use it.
const modeDetach = "detach"

// addDetachMode adds the --mode flag of "scope delete". For a scope that is in use, the flag selects
// between refusing the deletion and removing the scope from the objects that use it.
func addDetachMode(cmd *cobra.Command) *cli.Choice {
	mode := &cli.Choice{Value: "restrict", Words: []string{"restrict", modeDetach}}
	cmd.Flags().Var(mode, "mode", "delete a scope that is in use according to `MODE`: restrict rejects the deletion, and detach removes the scope from the objects that use it")
	cli.CompleteFlag(cmd, "mode", cli.CompleteWords(mode.Words...))
	return mode
}

// scopeLayout defines the columns of "scope list".
var scopeLayout = listing.Layout{Kind: kinds.Scope, Document: store.Scope{}, Example: "depends_on", Columns: withMeta(
	listing.TenantColumn,
	listing.Column{Title: "NAME", Field: "name", Shown: listing.Always},
	listing.Column{Title: "DESCRIPTION", Field: "description", Shown: listing.Detailed},
	listing.Column{Title: "SYSTEM", Field: "system", Shown: listing.Always, Minor: 3},
	listing.Column{Title: "DEFAULT", Field: "default", Shown: listing.Always},
	listing.Column{Title: "CONSENT", Field: "consent", Shown: listing.Always, Values: consentValues},
	listing.Column{Title: "CLAIMS>", Field: "claims", Shown: listing.Always, Count: true, Minor: 2},
)}
