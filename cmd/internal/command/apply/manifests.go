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
	values     []string // paths given by --values
	options    plan.Options
	maxDeletes int
	secretsOut string
}

func newManifestFlags(env *cli.Env, cmd *cobra.Command) *manifestFlags {
	m := &manifestFlags{env: env}
	fs := cmd.Flags()
	fs.StringArrayVarP(&m.files, "filename", "f", nil, "read manifests from `PATH`: a file, a directory (recursively), or - for stdin (repeatable)")
	fs.StringArrayVar(&m.values, "values", nil, valuesUsage)
	fs.StringVar(&m.options.Owner, "owner", "default", "apply as owner `NAME`; objects that belong to another owner are rejected")
	fs.BoolVar(&m.options.TakeOver, "take-over", false, "take over objects that belong to another owner")
	fs.BoolVar(&m.options.Prune, "prune", false, "delete this owner's clients and scopes that are no longer in the manifests, within the tenants that the manifests mention")
	fs.BoolVar(&m.options.PruneTenants, "prune-tenants", false, "delete this owner's tenants that are no longer in the manifests, with all their objects")
	fs.IntVar(&m.maxDeletes, "max-deletes", 10, "fail if more than `N` objects would be deleted, including the contents of deleted tenants")
	return m
}

const valuesUsage = "fill in placeholders such as ${HOST} from a `FILE` with lines such as \"HOST: app.example\" (repeatable: later files take precedence)"

// manifests holds the parsed manifests in the form that is sent to the leader.
type manifests struct {
	wanted    []plan.Wanted
	documents map[string]*manifest.Document // keyed by object name, such as client/acme/web
	secrets   map[string]*manifest.Secret   // secret sources, keyed by client name
	plan      *planFile                     // the saved plan that supplied the manifests; nil if read with -f
	values    *manifest.Values              // placeholder values

	withhold       bool // neither read nor send secrets
	willGenerate   bool // missing client secrets will be generated before the apply
	againstArchive bool // the comparison is against an archive, so no apply will follow
}

// read parses the manifests. The error lists every problem in every file.
func (m *manifestFlags) read() (*manifests, error) {
	if len(m.files) == 0 {
		return nil, cli.Usagef("-f is required").WithHint("pass -f PATH, a file or a directory")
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

// refuseUnread returns an error if an object would be pruned only because its manifest was skipped
// due to its file name. Renaming a file should not delete an object.
func (m *manifestFlags) refuseUnread(wanted *manifests, result *cluster.Applied) error {
	if result.Deleted == 0 || wanted.plan != nil {
		return nil
	}

	docs, unclear := manifest.Unread(m.env, m.files, wanted.values)
	files := map[string]string{} // keyed by object
	for _, d := range docs {
		if w, err := d.Wanted(m.env.Tenant); err == nil {
			files[w.Ref().String()] = d.Source()
		}
	}
	for _, o := range result.Objects {
		if o.Action != plan.Delete {
			continue
		}
		file := files[o.Name]
		if file == "" && len(unclear) > 0 {
			file = unclear[0]
		}
		if file != "" {
			return store.Errorf(store.CodeRefused, "%s would be deleted, but it may be defined in %s, which was skipped because of its file name; nothing was changed", o.Name, file).
				WithHint("rename the file to end in .yaml, or move it to another directory")
		}
	}
	return nil
}

// apply sends the manifests and adds file positions to the leader's field errors. If a secret is
// missing, a dry run returns both the diff and an error about the secret.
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
	if missing != nil && !m.againstArchive {
		return applied, missing
	}
	return applied, manifest.LocateObjects(err, m.documents)
}

// withSettingSecrets returns a copy of the manifests with the secrets that their settings refer to
// filled in. The originals, which may be saved in a plan, never contain secrets. The error lists
// the missing secrets.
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
