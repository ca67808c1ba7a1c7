package fields

import (
	"embed"

	"github.com/cpctl/cpctl/internal/base/kinds"
)

// Example is a complete manifest that users can start from.
type Example struct {
	Name  string // file name without the extension
	Kind  string
	Title string
	Text  string // description in full sentences
	YAML  string
}

//go:embed examples/*.yaml
var exampleFiles embed.FS

// examples is ordered so that each object comes after the objects it depends on.
var examples = []Example{
	{Name: "tenant", Kind: kinds.Tenant, Title: "A tenant", Text: "This example sets the issuer, automatic signing keys, a token lifetime and the grant types that the tenant's clients may use."},
	{Name: "scope", Kind: kinds.Scope, Title: "A scope"},
	{Name: "web", Kind: kinds.Client, Title: "Web application", Text: "It runs on your server and authenticates with a secret, which cpctl prints once when it creates the client."},
	{Name: "spa", Kind: kinds.Client, Title: "Single-page application", Text: "It runs in the browser. List the origins that serve its pages in allowed_cors_origins."},
	{Name: "native", Kind: kinds.Client, Title: "Native application", Text: "It is installed on a phone or a computer."},
	{Name: "machine", Kind: kinds.Client, Title: "Machine", Text: "It gets tokens on its own behalf, without a user login."},
	{Name: "device", Kind: kinds.Client, Title: "Device", Text: "It has no browser. Users enter a code on another device (RFC 8628)."},
}

// Examples returns manifests for the common use cases. The tenant comes first, and the scope and
// clients belong to it.
func Examples() []Example {
	all := make([]Example, len(examples))
	for i, e := range examples {
		text, err := exampleFiles.ReadFile("examples/" + e.Name + ".yaml")
		if err != nil {
			panic(err) // the files are embedded in the binary
		}
		e.YAML = string(text)
		all[i] = e
	}
	return all
}
