package documents

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/listing"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// noun is a kind of document with the common verbs create, get, list, update and
// delete.
type noun struct {
	kind, plural string
	arg          string // placeholder for the name in help, such as SLUG
	member       string // JSON field that holds the name, such as slug
	optional     bool   // create generates a name if none is given

	examples map[string]string // examples in the help, by verb
	sample   string            // arguments of the example for the other verbs, such as "web -t acme"

	create, update, delete mutation.Op

	enable, disable string // merge patches for enable and disable; "" if unsupported

	fields func(*input.Fields) // adds the flags that set this kind's fields
	layout listing.Layout      // columns for list
}

// inTenant reports whether objects of this kind belong to a tenant.
func (n *noun) inTenant() bool { return n.kind != kinds.Tenant }

// resolve returns the object that arg refers to. arg is a bare name in the current tenant,
// TENANT/NAME, or the full name that -o name prints.
func (n *noun) resolve(e *cli.Env, arg string) (store.Ref, error) {
	ref, full, err := n.fullName(e, arg)
	if err != nil {
		return ref, err
	}
	if full {
		if n.inTenant() && e.Flags.TenantGiven && e.Flags.Tenant != ref.Tenant {
			return ref, cli.Usagef("%s is not in tenant %q", arg, e.Flags.Tenant).WithHint("omit -t, or remove the tenant from the name")
		}
		if !n.inTenant() {
			ref.Name = ref.Tenant // requests also use the slug as the name
		}
		return ref, nil
	}

	if !n.inTenant() {
		return store.Ref{Kind: n.kind, Tenant: arg, Name: arg}, n.checkBareName(arg)
	}

	tenant, err := e.Tenant()
	if err != nil {
		return store.Ref{}, err
	}
	return store.Ref{Kind: n.kind, Tenant: tenant, Name: arg}, n.checkBareName(arg)
}

// fullName parses a name that includes its tenant, and reports false for a bare name. Scope names
// may contain slashes, so their first segment is taken as the tenant only if no tenant is set.
func (n *noun) fullName(e *cli.Env, arg string) (store.Ref, bool, error) {
	ref, err := store.ParseRef(arg)
	if err == nil && ref.Kind == n.kind {
		return ref, true, nil
	}

	ref, err = store.ParseRef(n.kind + "/" + arg)
	if err != nil || !n.inTenant() || ref.Name == "" {
		return ref, false, nil
	}
	if n.kind != kinds.Scope {
		return ref, true, nil
	}
	setting, err := e.TenantSetting()
	return ref, setting.Value == "", err
}

// checkBareName rejects a name that contains a slash, such as the full name of another kind of
// object. Scope names may contain slashes.
func (n *noun) checkBareName(arg string) error {
	if n.kind != kinds.Scope && strings.Contains(arg, "/") {
		return cli.Usagef("%q is not a valid %s name", arg, n.kind)
	}
	return nil
}

// describeRef formats ref for use in a message, for example: client "web" of tenant "acme".
func describeRef(ref store.Ref) string {
	if ref.Kind == kinds.Tenant {
		return "tenant " + string(output.Quoted(ref.Name))
	}
	return ref.Kind + " " + string(output.Quoted(ref.Name)) + " of tenant " + string(output.Quoted(ref.Tenant))
}

// nounCommand returns the command group for n: the common subcommands, followed by any additional
// ones given.
func nounCommand(env *cli.Env, n *noun, short string, more ...*cobra.Command) *cobra.Command {
	verbs := []*cobra.Command{newCreate(env, n), newList(env, n), newGet(env, n), newUpdate(env, n), newEdit(env, n)}
	if n.enable != "" {
		verbs = append(verbs, newPatch(env, n, "disable", n.disable), newPatch(env, n, "enable", n.enable))
	}
	verbs = append(verbs, newDelete(env, n))
	for _, verb := range verbs {
		verb.Example = cmp.Or(n.examples[verb.Name()], "  cpctl "+n.kind+" "+verb.Name()+" "+n.sample)
	}
	return cli.Group(&cobra.Command{Use: n.kind, Aliases: []string{n.plural}, Short: short}, append(verbs, more...)...)
}

// fillRequest fills in the request from the name, the manifest and the field flags. Flags
// override the manifest.
func (n *noun) fillRequest(e *cli.Env, in *input.Fields, obj *input.Object) error {
	var patch []output.Member
	if obj.Document != nil {
		var err error
		patch, err = obj.Document.Members(n.kind)
		if err != nil {
			return err
		}
	}

	ref, err := n.objectRef(e, obj.Name, obj.Document, obj.Request.Op == n.create)
	if err != nil {
		return err
	}

	obj.Request.Tenant, obj.Request.Name = ref.Tenant, ref.Name
	if err := readReferencedSecret(e, obj); err != nil {
		return err
	}
	if err := in.FillRequest(obj.Request, patch); err != nil {
		return err
	}
	return readSettingSecrets(e, obj)
}

// readSettingSecrets reads the secret files that the settings in the object's request refer to.
func readSettingSecrets(e *cli.Env, obj *input.Object) (err error) {
	req := obj.Request
	obj.SuspectSettings = manifest.SuspectSettings{}
	addSuspectSettings(obj)
	req.Patch, err = manifest.ReadSettingSecrets(e, req.Patch)
	for i := range req.Set {
		if err == nil && strings.HasPrefix(req.Set[i].Path, "settings") {
			req.Set[i].Value, err = manifest.ReadSettingSecret(e, req.Set[i].Value)
		}
	}
	addSuspectSettings(obj)
	return err
}

// readReferencedSecret reads the secret to which a document refers. All secrets are
// read before the first request is sent.
func readReferencedSecret(e *cli.Env, obj *input.Object) error {
	if obj.Document == nil || obj.Document.Secret == nil {
		return nil
	}
	secret, err := obj.Document.Secret.Read(e)
	if err != nil {
		return err
	}
	obj.Request.Secret = &secret
	return nil
}

// withMeta appends the age column, and the metadata columns that -o wide shows.
func withMeta(columns ...listing.Column) []listing.Column {
	return append(columns,
		listing.Column{Title: "LABELS", Field: "labels", Shown: listing.Wide},
		listing.Column{Title: "REVISION>", Field: "revision", Shown: listing.Wide},
		listing.Column{Title: "CREATED", Field: "created_at", Shown: listing.Wide},
		listing.Column{Title: "UPDATED", Field: "updated_at", Shown: listing.Wide},
		listing.Column{Title: "BY", Field: "updated_by", Shown: listing.Wide},
		listing.AgeColumn)
}
