package documents

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/listing"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// authMethods are the values of token_endpoint_auth_method (RFC 7591).
var authMethods = []string{"none", "client_secret_basic", "client_secret_post", "private_key_jwt", "tls_client_auth", "self_signed_tls_client_auth"}

var clients = &noun{
	kind: kinds.Client, plural: "clients", arg: "ID", member: "client_id", optional: true,
	sample: "web -t acme",
	examples: map[string]string{
		"create": `  # A browser app: no secret, and CORS allows its origin
  cpctl client create spa -t acme --public --redirect-uri https://app.acme.example/cb --add allowed_cors_origins=https://app.acme.example

  # A web app with a backend: its secret is printed once
  cpctl client create web -t acme --confidential --redirect-uri https://www.acme.example/cb

  # A machine client: no users, and its secret in a file
  cpctl client create batch -t acme --confidential --grant-type client_credentials --secret-out batch.secret`,
		"list":   "  cpctl client list -t acme\n  cpctl client list -A --sort -updated_at --limit 10\n  cpctl client list -A --field-selector scopes=orders:read,enabled=true",
		"update": "  cpctl client update web -t acme --add scopes=orders:read",
	},
	create: mutation.OpClientCreate, update: mutation.OpClientUpdate, delete: mutation.OpClientDelete,
	enable: `{"enabled":true}`, disable: `{"enabled":false}`,
	fields: func(in *input.Fields) {
		in.Text("name", "client_name", "display name")
		in.Preset("public", "token_endpoint_auth_method", "none", "use no secret; short for --token-endpoint-auth-method none")
		in.Preset("confidential", "token_endpoint_auth_method", "client_secret_basic",
			"use a secret; short for --token-endpoint-auth-method client_secret_basic")
		in.Choice("token-endpoint-auth-method", "token_endpoint_auth_method", "client authentication method", authMethods...)
		in.Command.MarkFlagsMutuallyExclusive("public", "confidential", "token-endpoint-auth-method")
		in.List("redirect-uri", "redirect_uris", "allowed redirect `URI` (repeatable)")
		in.List("grant-type", "grant_types", "allowed grant `TYPE` (repeatable)")
		in.List("scope", "scopes", "let the client request `SCOPE` (repeatable)")
		in.Switch("enabled", "enabled", "whether the client is enabled")
		in.CompleteList("scope", kinds.Scope)
		cli.CompleteFlag(in.Command, "grant-type", cli.CompleteWords("authorization_code", "refresh_token", "client_credentials"))
	},
	layout: clientLayout,
}

// NewClient returns the command "cpctl client".
func NewClient(env *cli.Env) *cobra.Command {
	return nounCommand(env, clients, "Manage OAuth clients", newSecret(env), newVerifySecret(env))
}

// clientLayout defines the columns of "client list".
var clientLayout = listing.Layout{Kind: kinds.Client, Document: store.Client{}, Example: "grant_types", Columns: append(withMeta(
	listing.TenantColumn,
	listing.Column{Title: "ID", Field: "client_id", Shown: listing.Always},
	listing.Column{Title: "NAME", Field: "client_name", Shown: listing.Terminal, Rewrite: shortName, Minor: 5},
	listing.Column{Title: "TYPE", Field: "token_endpoint_auth_method", Shown: listing.Always, Rewrite: clientType, Minor: 4,
		Values: []string{"public", "confidential"}},
	listing.Column{Title: "REDIRECTS>", Field: "redirect_uris", Shown: listing.Always, Count: true, Minor: 3},
	listing.Column{Title: "SCOPES>", Field: "scopes", Shown: listing.Always, Count: true, Minor: 2},
	listing.Column{Title: "NAME", Field: "client_name", Shown: listing.Wide},
	listing.Column{Title: "AUTH", Field: "token_endpoint_auth_method", Shown: listing.Wide},
	listing.Column{Title: "ENABLED", Field: "enabled", Shown: listing.Always},
), lastUseColumn(listing.Wide))}

// shortName truncates a display name to a width that tables do not wrap.
func shortName(name string) string { return output.Truncate(output.Clean(name), output.MinWrapWidth) }

// clientType returns the client type that an authentication method implies
// (RFC 6749 section 2.1).
func clientType(method string) string {
	if method == "none" {
		return "public"
	}
	return "confidential"
}
