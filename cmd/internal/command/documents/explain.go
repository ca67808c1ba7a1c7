package documents

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/documents/explain"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// nouns lists the kinds that support create and update.
var nouns = []*noun{tenants, clients, scopes}

// FieldFlags returns the flags that set fields, for all kinds.
func FieldFlags() explain.Flags {
	flags := explain.Flags{}
	for _, n := range nouns {
		flags[n.kind] = input.New(new(cli.Env), new(cobra.Command), n.fields).Flags()
	}
	return flags
}

// NewExplain returns the command "cpctl explain".
func NewExplain(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "explain [KIND | FIELD]", Short: "Explain the fields of tenants, clients, scopes and keys",
		Long: `Explain a kind of object or one of its fields: its meaning to an authorization server, its
allowed values, its default, and how to set it. This command does not contact a server.

You can identify a field by its full name (client.redirect_uris), its short name, the flag
that sets it, or the name that other products use for it.`,
		Example: `  cpctl explain client
  cpctl explain client.redirect_uris
  cpctl explain tenant.token_policy
  cpctl explain --redirect-uri`,
		Args: cli.AtMostArgs(1),
	}
	cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, to string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return explain.CompleteName(to)
	}

	flags := FieldFlags()
	asked := addFieldFlags(cmd, flags)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		found, err := resolveSubject(args, asked())
		if err != nil {
			return err
		}
		return showExplained(env, found, flags)
	}
	return cmd
}

// addFieldFlags adds the field flags of create and update to cmd as hidden Boolean flags. The
// returned function lists the fields whose flags were passed.
func addFieldFlags(cmd *cobra.Command, flags explain.Flags) (asked func() []string) {
	given := map[string]*bool{}
	names := map[string][]string{} // field names by flag
	for _, n := range nouns {
		for path, own := range flags[n.kind] {
			for _, flag := range own {
				names[flag] = append(names[flag], n.kind+"."+path)
				if given[flag] == nil {
					given[flag] = cmd.Flags().Bool(flag, false, "explain the field set by --"+flag)
					cmd.Flags().Lookup(flag).Hidden = true
				}
			}
		}
	}

	return func() []string {
		var all []string
		for flag, is := range given {
			if *is {
				all = append(all, names[flag]...)
			}
		}
		slices.Sort(all)
		return all
	}
}

// explanation is what the user asked to have explained: one kind or some fields. The zero value means
// all kinds.
type explanation struct {
	kind   *fields.Kind
	fields []fields.Field
}

// resolveSubject resolves the argument and the field flags to a kind or a list of fields.
func resolveSubject(args, flagged []string) (explanation, error) {
	var found []fields.Field
	for _, name := range flagged {
		if len(args) == 0 || strings.HasPrefix(name, args[0]+".") {
			found = append(found, fields.Find(name)...)
		}
	}
	if len(found) > 0 || len(args) == 0 {
		return explanation{fields: found}, nil
	}

	if kind, is := fields.KindNamed(args[0]); is {
		return explanation{kind: &kind}, nil
	}
	found = fields.Find(args[0])
	if len(found) > 0 {
		return explanation{fields: found}, nil
	}

	err := cli.Usagef("unknown kind or field %q", args[0])
	if near := fields.Suggest("", args[0]); near != "" {
		return explanation{}, err.WithHint("did you mean %q?", near)
	}
	return explanation{}, err.WithHint("see: cpctl explain")
}

// fieldList is the JSON output of "cpctl explain".
type fieldList struct {
	FormatVersion string         `json:"format_version"`
	Kind          string         `json:"kind"` // always "field_list"
	Items         []explain.Item `json:"items"`
}

func showExplained(e *cli.Env, x explanation, flags explain.Flags) error {
	view := explain.View{Paint: e.Painter(), Width: cmp.Or(e.ReadingWidth(), 80)}
	list := x.fields
	text := ""
	switch {
	case x.kind != nil:
		list = fields.Of(x.kind.Name)
		text = view.Kind(*x.kind)
	case len(x.fields) == 0:
		for _, kind := range store.Kinds {
			list = append(list, fields.Of(kind)...)
		}
		text = view.Kinds()
	case len(x.fields) == 1:
		for _, f := range fields.Of(x.fields[0].Kind) {
			if f.IsBelow(x.fields[0].Path) {
				list = append(list, f)
			}
		}
		text = view.Field(x.fields[0], flags)
	default:
		text = view.Matches(x.fields)
	}

	if e.Flags.Output == output.FormatName {
		e.Skimmable = true
		for _, f := range list {
			if err := e.Line(f.Name()); err != nil {
				return err
			}
		}
		return nil
	}

	doc := fieldList{store.FormatVersion, "field_list", flags.Items(list)}
	return e.View(doc, "", func() error {
		_, err := e.Out.Write([]byte(text))
		return err
	})
}
