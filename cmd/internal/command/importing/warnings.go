package importing

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/importing/convert"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/internal/base/kinds"
)

// warnOfWithdrawnClients warns if the files would keep a client enabled that the old server no longer serves. gone is the
// result of [goneFromExport].
func warnOfWithdrawnClients(e *cli.Env, r *convert.Result, tree *manifest.Tree, gone []string) error {
	kept := slices.DeleteFunc(slices.Clone(gone), func(path string) bool { return !isClientFile(path) })
	for _, o := range r.Objects {
		isNeverImported := o.Manifest == nil && !o.Failed()
		if o.Ref.Kind != kinds.Client || !(isNeverImported || o.DisabledAtSource()) {
			continue
		}
		path, err := tree.Path(o.Ref)
		if err != nil || !tree.IsRecorded(path) { // a client that was never imported can have an invalid ID
			continue
		}
		if isUnedited, _ := tree.IsWritten(path); o.Manifest == nil || !isUnedited {
			kept = append(kept, path)
		}
	}
	kept = slices.DeleteFunc(kept, func(path string) bool {
		enabled := true
		manifest.ReadField(path, kinds.Client, "enabled", &enabled)
		_, err := os.Stat(path)
		return !enabled || err != nil
	})
	if len(kept) == 0 {
		return nil
	}
	return cli.WarnOrStop(e, cli.Stop, cli.EvenIfQuiet, "these manifests keep clients enabled that are missing or disabled in the export: %s\n"+
		"if the server has several exports, such as one for each project, pass all of them at once\n"+
		"if it no longer serves these clients, give them \"enabled: false\" or remove their files, and import again", strings.Join(kept, ", "))
}

// warnOfNewClosures warns if the import closes what an earlier one has left open. An edited manifest would stay open, and
// replacing an unedited one could lock out the users of a client that has already moved. A field that the operator
// has opened manually causes no warning, because both imports produce the same value for it.
func warnOfNewClosures(e *cli.Env, r *convert.Result, tree *manifest.Tree) error {
	var found []string
	for _, o := range r.Objects {
		if o.Ref.Kind != kinds.Client || o.Manifest == nil {
			continue
		}
		path, err := tree.Path(o.Ref)
		if err != nil {
			return err
		}
		if _, err := os.Stat(path); err != nil || !tree.IsRecorded(path) {
			continue
		}
		isUnedited, _ := tree.IsWritten(path)
		var items []string
		for _, gap := range o.GapsIn(func(field string, value any) { manifest.ReadField(path, kinds.Client, field, value) }) {
			onlyRestoresLimit := isUnedited && gap.Field == "settings" // settings take nothing away that the old server gave
			if !onlyRestoresLimit && !tree.IsFieldUnchanged(path, gap.Field, o.Manifest) {
				items = append(items, gap.Item)
			}
		}
		if len(items) > 0 {
			found = append(found, fmt.Sprintf("%s (%s)", path, strings.Join(items, ", ")))
		}
	}
	if len(found) == 0 {
		return nil
	}
	return cli.WarnOrStop(e, cli.Stop, cli.EvenIfQuiet, "the old server limits what an earlier import has left open: %s\n"+
		"to see the limits and the new manifests, import without --out\n"+
		"add their entries to login.restrict or copy the limits to those files, and import again", strings.Join(found, ", "))
}

func isClientFile(path string) bool { return filepath.Base(filepath.Dir(path)) == "clients" }
