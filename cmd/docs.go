package cmd

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/documents"
	"github.com/cpctl/cpctl/cmd/internal/daemon/api"
)

// newDocs returns the hidden command that generates completions/, man/, docs/fields.md and docs/openapi.json.
func newDocs() *cobra.Command {
	return &cobra.Command{
		Use: "docs DIR", Short: "Write completions/, man/ and generated docs below a directory", Hidden: true, Args: cli.ExactArgs("DIR"),
		RunE: func(_ *cobra.Command, args []string) error {
			files, err := generated()
			if err != nil {
				return err
			}

			for _, f := range files {
				path := filepath.Join(args[0], f.name)
				if err := cli.CheckOutput(path); err != nil {
					return err
				}
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					return err
				}
				if err := os.WriteFile(path, f.text, 0o644); err != nil {
					return err
				}
			}

			return nil
		},
	}
}

// generatedFile is a file that is generated from the commands.
type generatedFile struct {
	name string // below the repository
	text []byte
}

// generated returns all files of completions/ and man/. They are generated without an
// environment, so that defaults are the documented ones.
func generated() ([]generatedFile, error) {
	var files []generatedFile
	for _, f := range []struct{ shell, name string }{
		{"bash", "cpctl.bash"}, {"zsh", "_cpctl"}, {"fish", "cpctl.fish"}, {"powershell", "cpctl.ps1"},
	} {
		var b bytes.Buffer
		env := &cli.Env{Out: &b}
		if err := writeCompletion(newRoot(env), f.shell, env); err != nil {
			return nil, err
		}
		files = append(files, generatedFile{"completions/" + f.name, b.Bytes()})
	}

	root := newRoot(new(cli.Env))
	root.DisableAutoGenTag = true
	root.InitDefaultHelpCmd()
	pages, err := manPages(root)
	if err != nil {
		return nil, err
	}
	files = append(files, pages...)

	openAPI, err := api.OpenAPI()
	if err != nil {
		return nil, err
	}
	return append(files,
		generatedFile{"docs/fields.md", []byte(documents.FieldFlags().Page())},
		generatedFile{"docs/openapi.json", openAPI}), nil
}

// manual returns the text of cpctl.1 that is not about flags.
func manual() string {
	var b strings.Builder
	b.WriteString(".SH EXIT CODES\n")
	for _, e := range cli.ExitCodes {
		if e.Meaning != "" {
			fmt.Fprintf(&b, ".TP\n\\fB%d\\fP\n%s\n", e.Exit, roff(e.Meaning))
		}
	}

	b.WriteString(".PP\nWith several names it is the code of the first that failed, after all were tried.\n")
	b.WriteString(".SH ENVIRONMENT\nA flag goes before its variable.\n")
	for _, v := range variables() {
		fmt.Fprintf(&b, ".TP\n\\fB%s\\fP\n%s\n", v.name, roff(v.meaning))
	}

	b.WriteString(".SH FILES\n.TP\n\\fI<data-dir>/cpctl.sock\\fP\n" +
		roff("The socket of the local node. The data directory is --data-dir, CPCTL_DATA_DIR, else /var/lib/cpctl for root "+
			"and $XDG_STATE_HOME/cpctl (~/.local/state/cpctl) for others.") + "\n")
	b.WriteString(".TP\n\\fI$XDG_CONFIG_HOME/cpctl/config.yaml\\fP\n" +
		roff("The contexts (default ~/.config/cpctl/config.yaml, else --config or CPCTL_CONFIG), with their keys: mode 0600, or it is refused. "+
			"Commands that write it wait for each other at config.yaml.lock. The data of an unfinished login are in config.yaml.login-ID.") + "\n")
	b.WriteString(rolesManual())
	b.WriteString(".SH REQUEST IDS\n" + roff("Every change has a request id: the one of --request-id, or one made for it. The same id with the "+
		"same change within ten minutes takes effect once and gives the first answer; with another change it is refused. "+
		"An id in the form of a UUIDv7 tells when it was made, and is refused once the cluster no longer remembers so far back. "+
		"Other ids tell nothing of their time: once forgotten they count as new.") + "\n")
	return b.String()
}

type variableDoc struct{ name, meaning string }

func variables() []variableDoc {
	vars := []variableDoc{
		{"NO_COLOR", "no colour, if it is not empty and neither --color nor CPCTL_COLOR is given"},
		{"CLICOLOR_FORCE", "colour in a pipe too, never in JSON or YAML"},
	}
	for _, flag := range cli.EnvironmentFlags {
		vars = append(vars, variableDoc{cli.EnvVariable(flag), "as --" + flag})
	}

	vars = append(vars, variableDoc{"CPCTL_*", "for cpctl node: every flag, in upper case with _ for -"})
	slices.SortFunc(vars, func(a, b variableDoc) int { return strings.Compare(a.name, b.name) })
	return vars
}
