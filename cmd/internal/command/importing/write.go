package importing

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/apply"
	"github.com/cpctl/cpctl/cmd/internal/command/importing/convert"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// importReport is the JSON output of "cpctl import".
type importReport struct {
	FormatVersion string            `json:"format_version"`
	Kind          string            `json:"kind"` // always "import_report"
	Format        string            `json:"format"`
	Out           string            `json:"out"`
	Totals        convert.Totals    `json:"totals"`
	Objects       []*convert.Object `json:"objects"`
	Written       []string          `json:"written"`             // files that were changed
	Edited        []editedFile      `json:"edited"`              // files left alone because the user edited them
	Gone          []string          `json:"gone"`                // previously imported files whose objects are not in this export
	Recreated     []string          `json:"recreated"`           // files in Written that had been deleted since the last import
	KeptSecrets   []string          `json:"kept_secrets"`        // files that were left alone, although the export has another secret
	Variables     []string          `json:"variables,omitempty"` // names that --values must define

	secrets int // the number of secrets that were written
}

// editedFile is a manifest that was edited since the last import and is therefore left alone.
type editedFile struct {
	File   string   `json:"file"`
	Fields []string `json:"fields"` // fields that changed in the export since the last import
}

// writeImport writes a file for each object and each secret, and shows the report.
func writeImport(e *cli.Env, r *convert.Result, tree *manifest.Tree) error {
	gone, err := goneFromExport(r, tree)
	if err != nil {
		return err
	}
	if err := warnOfWithdrawnClients(e, r, tree, gone); err != nil {
		return err
	}
	if err := warnOfNewClosures(e, r, tree); err != nil {
		return err
	}
	report := importReport{
		FormatVersion: store.FormatVersion, Kind: "import_report", Format: r.Format, Out: tree.Dir, Objects: r.Objects,
		Written: []string{}, Edited: []editedFile{}, Gone: gone, Recreated: []string{}, KeptSecrets: []string{}, Variables: r.Variables(),
	}
	for _, o := range r.Objects {
		if o.Manifest == nil {
			continue
		}

		// 1. Write the secret first, so that the manifest never refers to a missing file.
		doc, err := writeImportedSecret(e, tree, o, &report)
		if err != nil {
			return err
		}

		// 2. Write the manifest.
		change, err := tree.Compare(o.Ref, doc, func([]byte) bool { return false })
		if err != nil {
			return err
		}
		if change == nil {
			continue
		}
		if change.Edited {
			o.Disabled, o.Closed, o.NeedsSecret = false, nil, false // do not warn about a manifest that the user has already edited
			if len(change.News) > 0 {
				report.Edited = append(report.Edited, editedFile{change.Path, change.News})
			}
			continue
		}
		if _, err := os.Lstat(change.Path); err != nil && tree.IsRecorded(change.Path) {
			report.Recreated = append(report.Recreated, change.Path)
		}
		if err := tree.Write(change); err != nil {
			return err
		}
		report.Written = append(report.Written, change.Path)
	}
	if err := tree.SaveRecord(); err != nil {
		return err
	}
	report.Totals = r.Totals() // must follow the loop, which clears the flags of edited manifests

	// These do not stop a job. A rotation in cpctl also makes a secret differ, and deleting a manifest is how to reset it.
	for _, path := range report.KeptSecrets {
		cli.Warn(e, cli.EvenIfQuiet, "%s differs from the secret in the export; to use the exported secret, delete the file and import again", path)
	}
	if len(report.Recreated) > 0 {
		cli.Warn(e, cli.EvenIfQuiet, "wrote deleted manifests again, because the export has their objects: %s", strings.Join(report.Recreated, ", "))
	}

	return e.View(report, tree.Dir, func() error {
		writeReport(e.Wrapped(), r, e.Flags.Output == output.FormatWide)
		for _, f := range report.Edited {
			e.Note("%s was edited and is left alone; fields that have since changed in the export: %s", f.File, strings.Join(f.Fields, ", "))
		}
		if len(report.Gone) > 0 {
			e.Note("previously imported, but missing from this export: %s; if the old server no longer has these objects, delete their files and use apply --prune", strings.Join(report.Gone, ", "))
		}
		next := "cpctl diff -f " + store.ShellWord(tree.Dir)
		if slices.ContainsFunc(r.Objects, func(o *convert.Object) bool { return o.NeedsSecret }) {
			next += " --secrets-out DIR"
		}
		if len(report.Variables) > 0 {
			next += " --values FILE"
		}
		if report.secrets > 0 {
			e.Note("%s written to %s", output.Plural(report.secrets, "secret"), filepath.Join(tree.Dir, "secrets"))
		}
		e.Note("%s written to %s; next: %s", output.Plural(len(report.Written), "file"), tree.Dir, next)
		return nil
	})
}

// goneFromExport returns the files from an earlier import whose objects are no longer in the export
// that is being imported. It considers only the tenants in that export. It also guards against
// importing the wrong export: it fails if the export would change a tenant's settings but contains
// none of the tenant's existing clients. Such an export probably comes from a different server, and
// the existing clients rely on the current settings.
func goneFromExport(r *convert.Result, tree *manifest.Tree) ([]string, error) {
	there := map[store.Ref]bool{}
	gone := []string{}
	for _, o := range r.Objects {
		there[o.Ref] = true
	}
	existing, err := tree.Objects()
	if err != nil {
		return nil, err
	}
	keepsClient := map[string]bool{}    // by tenant: whether one of its existing clients is in the export
	missing := map[string][]store.Ref{} // by tenant: its existing objects that are not in the export
	for _, ref := range existing {
		if !there[ref] {
			missing[ref.Tenant] = append(missing[ref.Tenant], ref)
		} else if ref.Kind == kinds.Client {
			keepsClient[ref.Tenant] = true
		}
	}

	for _, o := range r.Objects {
		if o.Ref.Kind != kinds.Tenant {
			continue
		}

		losesClient := false // an imported client is missing from the export
		for _, ref := range missing[o.Ref.Tenant] {
			path, err := tree.Path(ref)
			if err != nil {
				return nil, err
			}
			if tree.IsRecorded(path) {
				gone = append(gone, path)
				losesClient = losesClient || ref.Kind == kinds.Client
			}
		}
		if keepsClient[o.Ref.Tenant] || !losesClient {
			continue
		}
		change, err := tree.Compare(o.Ref, o.Manifest, func([]byte) bool { return false })
		if err != nil {
			return nil, err
		}
		if change != nil {
			return nil, cli.Usagef("%s has clients that are not in this export and that rely on different tenant settings", filepath.Dir(change.Path)).
				WithHint("pass all files from one server at once, and use a separate -t for each server; if those clients were deleted, delete their manifests first")
		}
	}
	return gone, nil
}

// writeImportedSecret writes a client's secret to its file and returns a manifest that refers to it.
func writeImportedSecret(e *cli.Env, tree *manifest.Tree, o *convert.Object, report *importReport) ([]byte, error) {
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
	if there, err := cli.ReadExisting(client, manifest.MaxTreeFile); err == nil && bytes.Contains(there, []byte("client_secret:")) && !bytes.Contains(there, []byte(filepath.Base(path))) {
		return o.Manifest, nil // the existing manifest refers to a different secret source
	}
	fromClient, err := filepath.Rel(filepath.Dir(client), path)
	if err != nil {
		return nil, err
	}

	switch there, err := cli.ReadExisting(path, manifest.MaxSecretFile); {
	case errors.Is(err, cli.ErrTooLarge), err == nil && !manifest.IsSameText(there, []byte(o.Secret+"\n")):
		report.KeptSecrets = append(report.KeptSecrets, path)
	case err != nil:
		if err := apply.MakeSecretDir(path); err != nil {
			return nil, err
		}
		if err := cli.SaveOutput(e, path, []byte(o.Secret+"\n")); cli.Stopped(e) {
			return nil, err
		} else if err != nil {
			return nil, cli.Usagef("%s", cli.FileReason(path, err))
		}
		report.secrets++
	}
	return output.With(o.Manifest, output.Field{"client_secret", map[string]string{"file": filepath.ToSlash(fromClient)}})
}
