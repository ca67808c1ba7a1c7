package documents

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewSchema prints what package fields makes. The schema is JSON whatever -o says.
func NewSchema(env *cli.Env) *cobra.Command {
	var kinds []string
	for _, n := range nouns {
		kinds = append(kinds, n.kind)
	}

	return &cobra.Command{
		Use: "schema KIND", Short: "Print the JSON Schema of manifests",
		Long: `Print the JSON Schema (2020-12) of the documents of a kind: ` + strings.Join(kinds, ", ") + `.
Editors complete and check manifests with it, and a CI job can check them without a cluster.
In a YAML file this line names the schema for editors with yaml-language-server:

  # yaml-language-server: $schema=client.schema.json

Whether a scope exists, and what the tenant's policy allows, only the cluster knows: see
--dry-run of create and update.`,
		Example: "  cpctl schema client > client.schema.json",
		Args:    cli.ExactArgs("KIND"), ValidArgs: kinds,
		RunE: func(_ *cobra.Command, args []string) error {
			kind := strings.TrimSuffix(args[0], "s")
			schema := fields.Schema(kind)
			if schema == nil {
				err := cli.Usagef("there is no schema of %q", args[0])
				if near := store.Suggest(kind, kinds); near != "" {
					return err.WithHint("did you mean %q?", near)
				}
				return err.WithHint("there is one of: %s", strings.Join(kinds, ", "))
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
