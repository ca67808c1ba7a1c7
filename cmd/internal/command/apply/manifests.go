package apply

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// manifestFlags are the flags that diff and apply share.
type manifestFlags struct {
	env        *cli.Env
	files      []string
	values     []string // files
	options    plan.Options
	maxDeletes int
	secretsOut string
}

func newManifestFlags(env *cli.Env, cmd *cobra.Command) *manifestFlags {
	m := &manifestFlags{env: env}
	fs := cmd.Flags()
	fs.StringArrayVarP(&m.files, "filename", "f", nil, "manifests: a file, a directory with its subdirectories, or - for stdin; `PATH` may be repeated")
	fs.StringArrayVar(&m.values, "values", nil, valuesUsage)
	fs.StringVar(&m.options.Owner, "owner", "default", "`NAME` of who applies; what another owner has applied is refused")
	fs.BoolVar(&m.options.TakeOver, "take-over", false, "take over what another owner has applied")
	fs.BoolVar(&m.options.Prune, "prune", false, "delete clients and scopes that this owner applied before and the files no longer have, in the tenants that the files name")
	fs.BoolVar(&m.options.PruneTenants, "prune-tenants", false, "delete tenants likewise, with all that is in them")
	fs.IntVar(&m.maxDeletes, "max-deletes", 10, "refuse to delete more than `N` objects, what a tenant takes with it included")
	return m
}

const valuesUsage = "fill placeholders such as ${HOST} in the manifests, from a `FILE` with lines such as \"HOST: app.example\" (repeatable: later ones win)"

// manifests are the documents of -f as the leader takes them.
type manifests struct {
	wanted    []plan.Wanted
	documents map[string]*manifest.Document // by object: client/acme/web
	secrets   map[string]*manifest.Secret   // where a client's secret is
	plan      *planFile                     // from which they are, nil if they are from files
	values    *manifest.Values              // of the placeholders

	withhold  bool // no secret is read or sent
	willMake  bool // clients without a secret get one before the apply
	onlyLooks bool // nothing will be applied to what they are compared with, an archive
}

// read reads the files. Every fault of every file is in the error.
func (m *manifestFlags) read() (*manifests, error) {
	if len(m.files) == 0 {
		return nil, cli.Usagef("which manifests?").WithHint("pass -f PATH, a file or a directory")
	}
	if err := store.CheckOwner(m.options.Owner); err != nil {
		return nil, cli.Usagef("--owner: %v", err)
	}

	values, err := manifest.ReadValues(m.env, m.values)
	if err != nil {
		return nil, err
	}
	docs, err := manifest.ReadWith(m.env, m.files, values, manifest.Limits{})
	if err != nil {
		return nil, err
	}
	values.NoteUnused(m.env)

	all := &manifests{secrets: map[string]*manifest.Secret{}, values: values}
	all.wanted, all.documents, err = manifest.WantedOf(docs, m.env.Tenant)
	for name, d := range all.documents {
		if d.Secret != nil {
			all.secrets[name] = d.Secret
		}
	}
	return all, err
}

// refuseUnread refuses to delete an object that has a manifest which is not read because of its name: who
// renames a file does not expect that.
func (m *manifestFlags) refuseUnread(wanted *manifests, seen *cluster.Applied) error {
	if seen.Deleted == 0 || wanted.plan != nil {
		return nil
	}

	docs, unclear := manifest.Unread(m.env, m.files, wanted.values)
	files := map[string]string{} // by object
	for _, d := range docs {
		if w, err := d.Wanted(m.env.Tenant); err == nil {
			files[w.Ref().String()] = d.Source()
		}
	}
	for _, o := range seen.Objects {
		if o.Action != plan.Delete {
			continue
		}
		file := files[o.Name]
		if file == "" && len(unclear) > 0 {
			file = unclear[0]
		}
		if file != "" {
			return store.Errorf(store.CodeRefused, "%s would be deleted, but %s may be its manifest, and is not read because of its name; nothing was changed", o.Name, file).
				WithHint("rename the file to end in .yaml, or move it to another folder")
		}
	}
	return nil
}

// apply sends the manifests. An error of the leader's about fields has their places in the
// files. A dry run answers also if a secret is missing, and the error is about that.
func (m *manifests) apply(ctx context.Context, e *cli.Env, c reading.Source, args cluster.ApplyRequest) (*cluster.Applied, error) {
	doing := "applying"
	if args.DryRun {
		doing = "comparing"
	}
	wanted, missing := m.withSettingSecrets(e)
	if missing != nil && !args.DryRun {
		return nil, missing
	}
	if args.DryRun {
		m.announceSecrets(wanted)
	}
	p := e.Progress(func() string { return doing + " " + output.Plural(len(wanted), "manifest") })
	defer p.Stop()

	applied, err := c.Apply(ctx, wanted, args)
	if missing != nil && !m.onlyLooks {
		return applied, missing
	}
	return applied, manifest.LocateObjects(err, m.documents)
}

// withSettingSecrets returns the manifests with the secrets that their settings refer to.
// The manifests themselves, which a plan keeps, never have them. The error names the secrets that
// are missing.
func (m *manifests) withSettingSecrets(e *cli.Env) ([]plan.Wanted, error) {
	var refusals []manifest.Refusal
	wanted := slices.Clone(m.wanted)
	for i := range wanted {
		w := &wanted[i]
		filled, err := w.Manifest, error(nil)
		if !m.withhold {
			filled, err = manifest.ReadSettingSecrets(e, w.Manifest)
		}
		if err != nil {
			name := w.Ref().String()
			refusals = append(refusals, manifest.Refusal{Object: name, Document: m.documents[name], Err: err})
		}
		if err != nil || m.withhold {
			filled, err = manifest.WithoutSettingSecrets(w.Manifest)
		}
		if err != nil {
			return nil, err
		}
		w.Manifest = filled
	}
	return wanted, manifest.LocateAll(refusals)
}
