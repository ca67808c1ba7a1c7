package apply

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/archived"
	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/minimal"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewExport returns the command "cpctl export".
func NewExport(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "export", Short: "Write tenants, clients and scopes as manifests",
		Long: "Write the tenants, clients and scopes of the cluster as manifests: YAML documents as a\n" +
			"person would write them, without what the server sets and without defaults. The policies\n" +
			"and quotas of tenants are written in full. \"create -f\" makes the same objects of them.\n" +
			"Scopes that every tenant has are left out unless they were changed, and clients that have\n" +
			"registered themselves. There are no secrets and no signing keys in manifests; \"cpctl snapshot\n" +
			"save\" has everything. To move clients to another cluster with the secrets that they have:\n" +
			"--secret-hashes.\n\n" +
			"With --out DIR each object has a file of its own, such as DIR/acme/clients/web.yaml. A file that\n" +
			"says the same already is left as it is. The file of an object that no longer exists is reported,\n" +
			"and removed with --prune. Files that you have written or edited are never removed. If one would\n" +
			"have to be replaced, nothing is written (exit 8); with --force it is, and its old text stays in a\n" +
			"copy, such as web.yaml.~1~. The checksums in DIR/.cpctl-export tell exported files from yours;\n" +
			"keep it with them. A directory whose files are in DIR/tenants/acme keeps them there.",
		Example: "  cpctl export > all.yaml\n" +
			"  cpctl export --out tenants && git diff tenants",
		Args: cli.DirByFlag(env), ValidArgsFunction: cobra.NoFileCompletions,
	}
	var slugs, labels []string
	var dir string
	var prune, force bool
	from := reading.NewFromFlag(env, cmd)
	fs := cmd.Flags()
	fs.StringArrayVarP(&slugs, "tenant", "t", nil, "only the tenant `SLUG` and what it has (repeatable; default: all tenants)")
	fs.StringArrayVarP(&labels, "selector", "l", nil, "only objects with label `KEY=VALUE` (repeatable: all must match)")
	fs.StringVar(&dir, "out", "", "write a file for each object below `DIR`")
	hashes := fs.Bool("secret-hashes", false, "write the hashes of client secrets, too, with which \"apply\" keeps them in another cluster (admins only)")
	fs.BoolVar(&prune, "prune", false, "with --out: remove exported files of objects that no longer exist")
	fs.BoolVar(&force, "force", false, "with --out: replace files that were edited, and keep their old text in copies")
	cli.CompleteFlag(cmd, "tenant", cli.CompleteNames(env, "tenant", 0))

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !fs.Changed("tenant") {
			slugs = nil // not that of the environment: an export is of everything unless it says otherwise
		}
		if prune && dir == "" {
			return cli.Usagef("--prune needs --out")
		}
		if force && dir == "" {
			return cli.Usagef("--force needs --out")
		}

		wanted, err := input.Selector(labels)
		if err != nil {
			return err
		}

		var all []reading.Object
		readAll := func(ctx context.Context, c reading.Source) error {
			if bound := env.BoundTo(); bound != "" && slugs == nil {
				slugs = []string{bound}
			}
			all, _, err = reading.ReadState(ctx, c, slugs, cluster.ReadOptions{}, "tenant", "scope", "client")
			return err
		}
		if *hashes {
			err = from.ReadWhole(func(ctx context.Context, s *archived.State) error {
				if err := readAll(ctx, s); err != nil {
					return err
				}
				return addSecretHashes(all, s)
			})
		} else {
			err = from.Read(readAll)
		}
		if err != nil {
			return err
		}
		if dir != "" {
			return exportTree(env, &manifest.Tree{Dir: dir, By: "export"}, all, exportChoice{slugs, wanted, prune, force})
		}
		return exportStream(env, all, wanted)
	}
	return cmd
}

// exportStream prints manifests: YAML documents, JSON Lines, or the names alone.
func exportStream(e *cli.Env, all []reading.Object, wanted map[string]string) error {
	out := bufio.NewWriterSize(e.Out, 64<<10)
	first := true
	for _, o := range all {
		if minimal.IsGiven(o.Document) || !o.HasLabels(wanted) {
			continue
		}

		text, err := exported(e.Flags.Output, o)
		if err != nil {
			return err
		}
		if !first && e.Flags.Output != cli.FormatJSON && e.Flags.Output != cli.FormatName {
			out.WriteString("---\n") // an error stays until Flush
		}
		first = false
		out.Write(text)
	}

	if first {
		e.Note("nothing to export")
	}
	return out.Flush()
}

// exported is an object in a format.
func exported(format string, o reading.Object) ([]byte, error) {
	if format == cli.FormatName {
		return []byte(cli.ObjectName(o.Ref) + "\n"), nil
	}

	doc, err := manifestOf(o)
	if err != nil {
		return nil, err
	}
	if format != cli.FormatJSON {
		return output.YAML(doc)
	}

	var line bytes.Buffer
	if err := json.Compact(&line, doc); err != nil {
		return nil, err
	}
	line.WriteByte('\n')
	return output.EscapeControls(line.Bytes()), nil
}

// manifestOf returns the manifest of an object, for a client with the hashes of its secrets
// if these were read.
func manifestOf(o reading.Object) ([]byte, error) {
	doc, err := minimal.Of(o.Document)
	if err != nil || len(o.Hashes) == 0 {
		return doc, err
	}
	return output.With(doc, output.Field{"client_secret", map[string][]string{"hashes": o.Hashes}})
}

// addSecretHashes adds to clients the hashes of their secrets.
func addSecretHashes(all []reading.Object, from *archived.State) error {
	for i := range all {
		o := &all[i]
		if o.Ref.Kind != "client" {
			continue
		}
		var err error
		o.Hashes, err = from.SecretHashes(o.Ref)
		if err != nil {
			return err
		}
	}
	return nil
}

// exportChoice is what an export with --out is about.
type exportChoice struct {
	slugs  []string // none: all tenants
	labels map[string]string
	prune  bool
	force  bool
}

// treeExport is the JSON of an export with --out.
type treeExport struct {
	FormatVersion string   `json:"format_version"`
	Kind          string   `json:"kind"` // export
	Out           string   `json:"out"`
	Written       []string `json:"written"`   // files
	Unchanged     int      `json:"unchanged"` // files
	Gone          []string `json:"gone"`      // exported files whose objects no longer exist
	Removed       bool     `json:"removed"`   // those files
	Kept          []string `json:"kept"`      // written or edited files, of objects that do not exist
}

// exportTree makes a directory say what the cluster has.
func exportTree(e *cli.Env, tree *manifest.Tree, all []reading.Object, choice exportChoice) error {
	done := treeExport{FormatVersion: store.FormatVersion, Kind: "export", Out: tree.Dir, Written: []string{}, Gone: []string{}, Removed: choice.prune, Kept: []string{}}

	// 1. The objects that there are.
	exists := map[store.Ref]bool{}
	for _, o := range all {
		exists[o.Ref] = true
	}
	changes, unchanged, err := compareTree(tree, all, choice.labels)
	if err != nil {
		return err
	}
	if !choice.force {
		if err := refuseEdited(changes); err != nil {
			return err
		}
	}
	for _, change := range changes {
		if err := tree.Write(change); err != nil {
			return err
		}
		done.Written = append(done.Written, change.Path)
	}
	done.Unchanged = unchanged

	// 2. The files of objects that do not exist.
	strays, err := tree.Strays(func(ref store.Ref) bool {
		return exists[ref] || len(choice.slugs) > 0 && !slices.Contains(choice.slugs, ref.Tenant)
	})
	if err != nil {
		return err
	}
	for _, path := range strays {
		written, err := tree.IsWritten(path)
		if err != nil {
			return err
		}
		if !written {
			done.Kept = append(done.Kept, path)
			continue
		}

		done.Gone = append(done.Gone, path)
		if choice.prune {
			if err := tree.Remove(path); err != nil {
				return err
			}
		}
	}
	if err := tree.SaveRecord(); err != nil {
		return err
	}

	if tree.Inherited > 0 {
		e.Note("%s from an earlier version had no checksum to detect edits; the old text is kept as FILE.~N~", output.Plural(tree.Inherited, "file"))
	}
	return e.Show(done, tree.Dir, func() error { return tellExport(e, done) })
}

// compareTree finds the files that differ from their objects, and counts the others.
func compareTree(tree *manifest.Tree, all []reading.Object, labels map[string]string) (changes []*manifest.Change, unchanged int, err error) {
	for _, o := range all {
		if !o.HasLabels(labels) {
			continue
		}

		path, err := tree.Path(o.Ref)
		if err != nil {
			return nil, 0, err
		}
		_, err = os.Lstat(path)
		if err != nil && minimal.IsGiven(o.Document) {
			continue // a file that is there must say so, too
		}

		doc, err := manifestOf(o)
		if err != nil {
			return nil, 0, err
		}
		change, err := tree.Compare(o.Ref, doc, func(there []byte) bool {
			// Earlier versions exported self-registered clients without their mark. Such a file gets
			// the mark now, but a manifest that an operator wrote to adopt the client stays as it is.
			if minimal.IsRegistered(o.Document) && !minimal.IsRegistered(there) {
				if exported, _ := tree.IsWritten(path); exported { // Compare has loaded the record, so there is no error
					return false
				}
			}
			return minimal.Makes(there, o.Document)
		})
		if err != nil {
			return nil, 0, err
		}
		if change == nil {
			unchanged++
			continue
		}
		changes = append(changes, change)
	}
	return changes, unchanged, nil
}

// refuseEdited names the files that were edited since they were exported, and that an export would
// replace.
func refuseEdited(changes []*manifest.Change) error {
	var faults []cli.Fault
	for _, change := range changes {
		if change.Edited {
			faults = append(faults, cli.Fault{File: change.Path, Message: "was edited since the last export, and the cluster has something else"})
		}
	}

	err := cli.FaultsError(store.CodeRefused, faults)
	var typed *store.Error
	if errors.As(err, &typed) {
		typed.Hint = "nothing was written; to replace what was edited, and keep its text in a copy: --force"
	}
	if len(faults) > 1 {
		typed.Message = output.Plural(len(faults), "edited file") + " would be replaced"
	}
	return err
}

// tellExport says what became of the files.
func tellExport(e *cli.Env, done treeExport) error {
	for _, path := range done.Written {
		if err := e.Line(path + " written"); err != nil {
			return err
		}
	}

	for _, path := range done.Gone {
		line := path + " is of an object that no longer exists"
		if done.Removed {
			line = path + " removed"
		}
		if err := e.Line(line); err != nil {
			return err
		}
	}

	for _, path := range done.Kept {
		if err := e.Line(path + " is of an object that does not exist, and not as an export wrote it"); err != nil {
			return err
		}
	}

	if len(done.Gone) > 0 && !done.Removed {
		e.Note("to remove the files of objects that no longer exist: --prune")
	}
	e.Note("%s written, %d unchanged", output.Plural(len(done.Written), "file"), done.Unchanged)
	return nil
}
