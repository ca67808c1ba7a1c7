package documents

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewSchema returns the command "cpctl schema". It always prints JSON, regardless of -o.
func NewSchema(env *cli.Env) *cobra.Command {
	var kinds []string
	for _, n := range nouns {
		kinds = append(kinds, n.kind)
	}

	return &cobra.Command{
		Use: "schema KIND", Short: "Print the JSON Schema of manifests",
		Long: `Print the JSON Schema (2020-12) for one kind of manifest: ` + strings.Join(kinds, ", ") + `.
Editors use the schema to complete and validate manifests, and CI jobs can use it without a
cluster. For editors with yaml-language-server, add this line to a YAML file:

  # yaml-language-server: $schema=client.schema.json

The schema cannot check whether a scope exists or what the tenant's policy allows. To check
those, use create or update with --dry-run.`,
		Example: "  cpctl schema client > client.schema.json",
		Args:    cli.ExactArgs("KIND"), ValidArgs: kinds,
		RunE: func(_ *cobra.Command, args []string) error {
			kind := strings.TrimSuffix(args[0], "s")
			schema := fields.Schema(kind)
			if schema == nil {
				err := cli.Usagef("no schema for kind %q", args[0])
				if near := store.Suggest(kind, kinds); near != "" {
					return err.WithHint("did you mean %q?", near)
				}
				return err.WithHint("valid kinds: %s", strings.Join(kinds, ", "))
			}

			text, err := output.JSON(schema)
			if err != nil {
				return err
			}
			_, err = env.Out.Write(text)
			return err
		},
	}
}
