package apply

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewImport returns the command "cpctl import".
func NewImport(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "import [FORMAT] FILE...", Short: "Turn the clients of another server into manifests",
		Long: "Turn the clients of another server into manifests, which diff and apply take. No cluster is\n" +
			"asked, and nothing is changed before apply. The formats are keycloak, hydra, authelia, dex,\n" +
			"auth0 and other; the format is recognized if it is left out. Hydra's is also that of RFC 7591.\n" +
			"Give all pages of an export at once.\n\n" +
			"The report begins with what would make logins weaker or longer; -o json has every field. A\n" +
			"client that cannot be carried does not keep the others out. One that has no exact redirect URI\n" +
			"comes in disabled. With --out DIR each object has a file of its own, and so has each secret,\n" +
			"below DIR/secrets (mode 0600). Import again when the export has changed: manifests that were\n" +
			"edited stay as they are, and the report names what the export has changed in them.",
		Example: "  cpctl import keycloak realm.json -t acme --out config\n  cpctl diff -f config",
		Args:    cli.SeveralArgs("FILE"),
	}
	out := cmd.Flags().String("out", "", "write a file for each object below `DIR`")
	cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveDefault
		}
		return importing.Formats(), cobra.ShellCompDirectiveDefault
	}

	cmd.RunE = func(_ *cobra.Command, args []string) error {
		format := ""
		if slices.Contains(importing.Formats(), args[0]) && len(args) > 1 {
			format = args[0]
			args = args[1:]
		}
		if *out == "" && env.Flags.Output == cli.FormatJSON {
			return cli.Usagef("-o json is for the report; name a directory for the manifests: --out DIR")
		}

		var files [][]json.RawMessage
		for _, path := range args {
			found, err := manifest.ReadForeign(env, path)
			if err != nil {
				return err
			}
			files = append(files, found)
		}
		tenant := "" // not that of the environment: a realm has a name
		if env.Flags.TenantGiven {
			tenant = env.Flags.Tenant
		}
		result, err := importing.Convert(format, files, tenant, env.CurrentTime())
		if err != nil {
			return err
		}

		if *out == "" {
			return printImport(env, result)
		}
		return writeImport(env, result, &manifest.Tree{Dir: *out, By: "import"})
	}
	return cmd
}

// printImport prints the manifests, and notes the report.
func printImport(e *cli.Env, r *importing.Result) error {
	secrets := 0
	first := true
	for _, o := range r.Objects {
		if o.Manifest == nil {
			continue
		}
		if o.Secret != "" {
			secrets++
			o.Secret = "" // is not printed
		}
		doc, err := writeImportedSecret(e, nil, o)
		if err != nil {
			return err
		}
		text, err := output.YAML(doc)
		if err != nil {
			return err
		}
		if !first {
			text = append([]byte("---\n"), text...)
		}
		first = false
		if _, err := e.Out.Write(text); err != nil {
			return err
		}
	}

	var report bytes.Buffer
	writeReport(&report, r)
	for line := range strings.Lines(report.String()) {
		e.Note("%s", strings.TrimSuffix(line, "\n"))
	}
	if secrets > 0 {
		e.Note("%s left out: they go into files with --out DIR", output.Plural(secrets, "secret"))
	}
	return nil
}

// importReport is the JSON of "import".
type importReport struct {
	FormatVersion string              `json:"format_version"`
	Kind          string              `json:"kind"` // import_report
	Format        string              `json:"format"`
	Out           string              `json:"out"`
	Totals        importing.Totals    `json:"totals"`
	Objects       []*importing.Object `json:"objects"`
	Written       []string            `json:"written"` // files that were changed
	Edited        []editedFile        `json:"edited"`  // that the export would change
	Gone          []string            `json:"gone"`    // files of earlier imports whose objects this export does not have
}

// editedFile is a manifest that was edited since the last import. It stays as it is.
type editedFile struct {
	File   string   `json:"file"`
	Fields []string `json:"fields"` // that the export has changed since
}

// writeImport writes a file for each object and each secret, and shows the report.
func writeImport(e *cli.Env, r *importing.Result, tree *manifest.Tree) error {
	gone, err := goneFromExport(r, tree)
	if err != nil {
		return err
	}
	report := importReport{FormatVersion: store.FormatVersion, Kind: "import_report", Format: r.Format, Out: tree.Dir, Objects: r.Objects, Written: []string{}, Edited: []editedFile{}, Gone: gone}
	for _, o := range r.Objects {
		if o.Manifest == nil {
			continue
		}

		// 1. The secret, so that the manifest never names a file that is not there.
		doc, err := writeImportedSecret(e, tree, o)
		if err != nil {
			return err
		}

		// 2. The manifest.
		change, err := tree.Compare(o.Ref, doc, func([]byte) bool { return false })
		if err != nil {
			return err
		}
		if change == nil {
			continue
		}
		if change.Edited {
			o.Disabled, o.NeedsSecret = false, false // an edited manifest is no open task
			if len(change.News) > 0 {
				report.Edited = append(report.Edited, editedFile{change.Path, change.News})
			}
			continue
		}
		if err := tree.Write(change); err != nil {
			return err
		}
		report.Written = append(report.Written, change.Path)
	}
	if err := tree.SaveRecord(); err != nil {
		return err
	}
	report.Totals = r.Totals() // after the loop, which settles what is still open

	return e.View(report, tree.Dir, func() error {
		writeReport(e.Wrapped(), r)
		for _, f := range report.Edited {
			e.Note("%s was edited and stays as it is; the export has changed since: %s", f.File, strings.Join(f.Fields, ", "))
		}
		if len(report.Gone) > 0 {
			e.Note("not in this export: %s; if the old server no longer has them, delete the files and use apply --prune", strings.Join(report.Gone, ", "))
		}
		next := "cpctl diff -f " + store.ShellWord(tree.Dir)
		if slices.ContainsFunc(r.Objects, func(o *importing.Object) bool { return o.NeedsSecret }) {
			next += " --secrets-out DIR"
		}
		e.Note("%s written below %s; next: %s", output.Plural(len(report.Written), "file"), tree.Dir, next)
		return nil
	})
}

// goneFromExport returns the files of earlier imports whose objects an export does not have, in its tenants. Clients rely
// on the settings of their tenant, so an export with none of them cannot change these: it is of another server.
func goneFromExport(r *importing.Result, tree *manifest.Tree) ([]string, error) {
	there := map[store.Ref]bool{}
	gone := []string{}
	for _, o := range r.Objects {
		there[o.Ref] = true
	}
	for _, o := range r.Objects {
		if o.Ref.Kind != "tenant" {
			continue
		}

		stays, goes := false, false // clients
		others, err := tree.Strays(func(ref store.Ref) bool {
			stays = stays || there[ref] && ref.Kind == "client" && ref.Tenant == o.Ref.Tenant
			return there[ref] || ref.Tenant != o.Ref.Tenant
		})
		if err != nil {
			return nil, err
		}
		for _, path := range others {
			if tree.IsRecorded(path) {
				gone = append(gone, path)
				goes = goes || filepath.Base(filepath.Dir(path)) == "clients"
			}
		}
		if stays || !goes {
			continue
		}
		change, err := tree.Compare(o.Ref, o.Manifest, func([]byte) bool { return false })
		if err != nil {
			return nil, err
		}
		if change != nil {
			return nil, cli.Usagef("%s has clients that are not in this export, and relies on other settings of the tenant", filepath.Dir(change.Path)).
				WithHint("give all files of one server at once, and another server its own -t; if those clients are gone, delete their manifests first")
		}
	}
	return gone, nil
}

// writeImportedSecret writes the secret of a client into its file, and returns the manifest
// that names it.
func writeImportedSecret(e *cli.Env, tree *manifest.Tree, o *importing.Object) ([]byte, error) {
	switch {
	case o.SecretEnv != "":
		return output.With(o.Manifest, output.Field{"client_secret", map[string]string{"env": o.SecretEnv}})
	case o.Secret == "":
		return o.Manifest, nil
	}

	path := filepath.Join(tree.Dir, "secrets", o.Ref.Tenant, store.EscapeName(o.Ref.Name)+".secret")
	client, err := tree.Path(o.Ref)
	if err != nil {
		return nil, err
	}
	if there, err := os.ReadFile(client); err == nil && bytes.Contains(there, []byte("client_secret:")) && !bytes.Contains(there, []byte(filepath.Base(path))) {
		return o.Manifest, nil // the manifest takes its secret from another place
	}
	fromClient, err := filepath.Rel(filepath.Dir(client), path)
	if err != nil {
		return nil, err
	}

	switch there, err := os.ReadFile(path); {
	case err == nil && string(there) != o.Secret+"\n":
		e.Note("%s has another secret than the export; to take that of the export, delete the file and import again", path)
	case err != nil:
		if err := saveSecret(path, o.Secret); err != nil {
			return nil, err
		}
	}
	return output.With(o.Manifest, output.Field{"client_secret", map[string]string{"file": filepath.ToSlash(fromClient)}})
}

// writeReport writes the open tasks and the totals.
func writeReport(to io.Writer, r *importing.Result) {
	for _, line := range r.Report() {
		fmt.Fprintln(to, output.Clean(line))
	}
	t := r.Totals()
	fmt.Fprintf(to, "%s (%s): %d carried, %d of them with notes and %d disabled; %d not carried\n", output.Plural(t.Clients, "client"), r.Format, t.Carried, t.Noted, t.Disabled, t.Refused)
}
