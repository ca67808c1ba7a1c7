package restore

import (
	"strings"

	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkProtected refuses a restore that would delete a protected tenant.
func checkProtected(live *store.Image, changes []snapshot.Change) error {
	var names []string
	for _, change := range changes {
		if change.Op != '-' {
			continue
		}
		if t, ok := live.Get(change.Path).Head.(*store.Tenant); ok && t.Protected {
			names = append(names, t.Slug)
		}
	}

	if len(names) == 0 {
		return nil
	}
	return store.Errorf(store.CodeRefused, "the restore would delete protected tenant %s; nothing was changed", strings.Join(names, ", ")).
		WithHint("to allow the deletion: cpctl tenant update %s --set protected=false", store.ShellWord(names[0]))
}
