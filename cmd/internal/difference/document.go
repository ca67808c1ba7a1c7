package difference

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// Document is the JSON output for a diff or for the result of an apply.
type Document struct {
	FormatVersion string `json:"format_version"`
	Kind          string `json:"kind"` // "difference" or "applied"
	*cluster.Applied

	// Changed reports whether this request, or its first attempt, created Revision. It is nil in a diff.
	Changed *bool `json:"changed,omitempty"`

	// Published reports whether the change is already in the node's published files. It is nil if
	// nothing was changed. It shadows Applied.Published so that false is printed instead of omitted.
	Published *bool         `json:"published,omitempty"`
	Objects   []plan.Object `json:"objects"`
}

// New returns the JSON output for a.
func New(a *cluster.Applied) *Document {
	d := &Document{FormatVersion: store.FormatVersion, Kind: "applied", Applied: a, Objects: a.Objects}
	if a.DryRun {
		d.Kind = "difference"
	} else {
		d.Changed = new(a.Changes())
	}
	if a.Published || (!a.DryRun && a.Changes()) {
		d.Published = &a.Published
	}
	if d.Objects == nil {
		d.Objects = []plan.Object{} // encode as [] instead of null
	}
	return d
}

// Summary returns the summary line of a diff, such as "3 to add, 1 to change, 0 to delete".
func Summary(a *cluster.Applied) string {
	objects := output.Plural(a.Unchanged, "object")
	switch {
	case a.Changes():
	case a.Replayed:
		return "already applied: the cluster matches the plan (" + objects + ")"
	case a.LeftTotal > 0:
		return "unchanged (" + objects + "). " + leftoverText(a)
	case hasDrift(a.Drift):
		return "unchanged: apply would change nothing (" + objects + ")"
	default:
		return "unchanged: the cluster already matches the manifests (" + objects + ")"
	}
	words := [4]string{"to add", "to change", "to delete", "to adopt"}
	if !a.DryRun {
		words = [4]string{"added", "changed", "deleted", "adopted"}
	}

	parts := []string{
		fmt.Sprintf("%d %s", a.Created, words[0]),
		fmt.Sprintf("%d %s", a.Updated, words[1]),
		fmt.Sprintf("%d %s", a.Deleted, words[2]),
	}
	if a.Adopted > 0 {
		parts = append(parts, fmt.Sprintf("%d %s", a.Adopted, words[3]))
	}
	if a.Unchanged > 0 {
		parts = append(parts, fmt.Sprintf("%d unchanged", a.Unchanged))
	}
	return strings.Join(parts, ", ")
}

// leftoverText lists the objects that are no longer in the manifests and explains how to delete
// them.
func leftoverText(a *cluster.Applied) string {
	const most = 3 // maximum number of tenants to name, and separately of other objects
	var names, flags []string
	tenants := slices.IndexFunc(a.Left, func(name string) bool { return strings.HasPrefix(name, "tenant/") })
	if tenants < 0 {
		tenants = len(a.Left)
	}
	if tenants > 0 {
		names = append(names, a.Left[:min(tenants, most)]...)
		flags = append(flags, "--prune")
	}
	if tenants < len(a.Left) {
		names = append(names, a.Left[tenants:min(tenants+most, len(a.Left))]...)
		flags = append(flags, "--prune-tenants")
	}

	list := phrase.SomeOf(names, a.LeftTotal)
	text := fmt.Sprintf("The cluster still has %s missing from the manifests: %s; to delete, pass %s", output.Plural(a.LeftTotal, "object"), list, strings.Join(flags, " "))
	if tenants < len(a.Left) {
		text += "; if these tenants are defined in another directory, apply each directory with its own --owner"
	}
	return text
}

// Names returns the names of the changed objects.
func Names(a *cluster.Applied) []string {
	names := make([]string, len(a.Objects))
	for i := range a.Objects {
		names[i] = a.Objects[i].Name
	}
	return names
}
