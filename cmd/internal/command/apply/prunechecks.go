package apply

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/internal/login/loginreview"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file stops a prune whose manifests are probably incomplete.

const unreadAdvice = "rename the file to end in .yaml, or move it to another directory"

// refuseUnread returns an error if an object would be pruned only because its manifest was skipped
// due to its file name. Renaming a file should not delete an object.
func (m *manifestFlags) refuseUnread(wanted *manifests, result *cluster.Applied) error {
	if result.Deleted == 0 || wanted.plan != nil {
		return nil
	}

	var deleted []string
	for _, o := range result.Objects {
		if o.Action == plan.Delete {
			deleted = append(deleted, o.Name)
		}
	}
	if object, file := m.findUnread(wanted, deleted); file != "" {
		return store.Errorf(store.CodeRefused, "%s would be deleted, but it may be defined in %s, which was skipped because of its file name; nothing was changed", object, file).
			WithHint(unreadAdvice)
	}
	return nil
}

// findUnread looks for the objects in the files that were skipped because of their names. It returns the first
// object that such a file may define, and that file. Both are empty if there is none.
func (m *manifestFlags) findUnread(wanted *manifests, objects []string) (object, file string) {
	docs, unclear := manifest.Unread(m.env, m.files, wanted.values)
	files := map[string]string{} // keyed by object
	for _, d := range docs {
		if w, err := d.Wanted(m.env.Tenant); err == nil {
			files[w.Ref().String()] = d.Source()
		}
	}
	for _, object := range objects {
		if file := files[object]; file != "" {
			return object, file
		}
		if len(unclear) > 0 {
			return object, unclear[0]
		}
	}
	return "", ""
}

// warnOfMissingManifests stops a prune if manifests may be missing by accident, as after "sed <f >f" or in a clone
// without its submodules. Removing a directory's last manifest leaves it empty, so an empty directory counts
// only if several objects are pruned.
func (m *manifestFlags) warnOfMissingManifests(wanted *manifests, result *cluster.Applied) error {
	var effects []string
	if result.Deleted > 0 {
		effects = append(effects, "deletes "+output.Plural(result.Deleted, "object"))
	}
	reset := wanted.resetScopes(result)
	if len(reset) > 0 {
		effects = append(effects, "resets "+output.Plural(len(reset), "built-in scope"))
	}
	if len(effects) == 0 || wanted.plan != nil {
		return nil
	}

	blank, emptyDirs := manifest.Blank(m.env, m.files)
	if result.Deleted+len(reset) > 1 || len(writing.TenantsWith(result.Objects, plan.Delete)) > 0 {
		blank = append(blank, emptyDirs...)
	}
	if len(blank) > 0 {
		err := cli.WarnOrStop(m.env, cli.StopAfterPreview, cli.EvenIfQuiet, "pruning %s, and there is nothing in %s\n"+
			"restore the manifests that belong there, or else delete what is empty", strings.Join(effects, " and "), manifest.NameFiles(blank))
		if err != nil {
			return err
		}
	}
	if len(reset) == 0 {
		return nil
	}
	if scope, file := m.findUnread(wanted, reset); file != "" {
		return cli.WarnOrStop(m.env, cli.StopAfterPreview, cli.EvenIfQuiet,
			"pruning resets %s, but it may be defined in %s, which was skipped because of its file name\n%s", scope, file, unreadAdvice)
	}
	return nil
}

// resetScopes returns the names of the built-in scopes that pruning resets, even if their values stay. No other
// scope is changed without a manifest.
func (m *manifests) resetScopes(result *cluster.Applied) (names []string) {
	for _, o := range result.Objects {
		changed := o.Action == plan.Update || o.Action == plan.Adopt
		if changed && strings.HasPrefix(o.Name, kinds.Scope+"/") && m.documents[o.Name] == nil {
			names = append(names, o.Name)
		}
	}
	return names
}

// warnOfEmptiedTenants stops if --prune deletes several objects from tenants for which the manifests have no client
// or scope, or several of a kind that a tenant's manifests lack entirely. That usually means that -f names only a
// part of the directory. A single object may just be the tenant's last, and a single tenant whose manifest is in a
// directory may just have lost its last scopes.
func (m *manifests) warnOfEmptiedTenants(e *cli.Env, result *cluster.Applied, accept []string) error {
	if result.Deleted == 0 {
		return nil
	}
	type group struct{ tenant, kind string }
	given, deleted := map[group]bool{}, map[group]int{}
	for i := range m.wanted {
		given[group{m.wanted[i].Tenant, m.wanted[i].Kind}] = true
	}
	for _, o := range result.Objects {
		if ref, _ := store.ParseRef(o.Name); o.Action == plan.Delete { // the leader's names are valid
			deleted[group{ref.Tenant, ref.Kind}]++
		}
	}

	emptied := map[string]map[string]bool{"client or scope": {}, kinds.Client: {}, kinds.Scope: {}} // tenants, by what they lack
	fromBareTenants := 0
	for g, n := range deleted {
		hasContents := given[group{g.tenant, kinds.Client}] || given[group{g.tenant, kinds.Scope}]
		switch {
		case !hasContents && given[group{g.tenant, kinds.Tenant}]:
			emptied["client or scope"][g.tenant] = true
			fromBareTenants += n
		case hasContents && !given[g] && n > 1: // only clients and scopes are pruned from such a tenant
			emptied[g.kind][g.tenant] = true
		}
	}
	if fromBareTenants == 1 {
		delete(emptied, "client or scope")
	}
	isOutsideDirectory := func(slug string) bool {
		d := m.documents[store.Ref{Kind: kinds.Tenant, Tenant: slug}.String()]
		return m.plan == nil && (d == nil || !d.InDirectory()) // diff saves no plan that fails this check
	}
	for _, lacking := range []string{"client or scope", kinds.Client, kinds.Scope} {
		slugs := emptied[lacking]
		if len(slugs) > 1 || slices.ContainsFunc(slices.Collect(maps.Keys(slugs)), isOutsideDirectory) {
			return cli.WarnOrStop(e, cli.StopAfterPreview, cli.UnlessQuiet,
				"--prune deletes from %s, for which the manifests have no %s\ncheck that -f names the whole directory", nameTenants(slugs), lacking)
		}
	}

	maps.Copy(emptied[kinds.Client], emptied["client or scope"])
	for _, slug := range slices.Sorted(maps.Keys(emptied[kinds.Client])) {
		if err := m.warnOfLastClients(e, result, slug, accept); err != nil {
			return err
		}
	}
	return nil
}

// maxAcceptedClients limits the flags that [manifests.warnOfLastClients] suggests.
const maxAcceptedClients = 100

// warnOfLastClients stops if --prune deletes several clients from a tenant that has no other in the manifests, unless
// accept names them all. After a forgotten directory, they would return with new secrets, and without their lockouts.
func (m *manifests) warnOfLastClients(e *cli.Env, result *cluster.Applied, slug string, accept []string) error {
	var clients []string
	for _, o := range result.Objects {
		if ref, _ := store.ParseRef(o.Name); o.Action == plan.Delete && ref.Kind == kinds.Client && ref.Tenant == slug {
			clients = append(clients, o.Name)
		}
	}
	isAccepted := !slices.ContainsFunc(clients, func(name string) bool { return !slices.Contains(accept, name) })
	if len(clients) < 2 || isAccepted || m.plan != nil { // diff saves no plan that fails this check
		return nil
	}
	remedy := "keep one until a later apply"
	if len(clients) <= maxAcceptedClients {
		remedy += ", or " + loginreview.AcceptAdvice(clients)
	}
	return cli.WarnOrStop(e, cli.StopAfterPreview, cli.UnlessQuiet, "--prune deletes %d clients, and the manifests have no other for tenant %q\n"+
		"check that -f names every directory\nto delete them, %s", len(clients), slug, remedy)
}

// nameTenants names the first tenant of a set that is not empty, and counts the others.
func nameTenants(slugs map[string]bool) string {
	first := fmt.Sprintf("tenant %q", slices.Min(slices.Collect(maps.Keys(slugs))))
	return phrase.SomeOf([]string{first}, len(slugs))
}
