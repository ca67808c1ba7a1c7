package writing

import (
	"fmt"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// NoteTenantArchive reports, after tenants were deleted, where their archive is or why there is
// none. slug is that of the tenant, or a placeholder if there are several.
func NoteTenantArchive(e *cli.Env, slug string, saved *cluster.Saved, notSaved string) {
	switch {
	case saved != nil:
		e.Note("an archive is kept; to restore, %s", RestoreTenantCommand(*saved, slug))
	case notSaved != "":
		e.Note("no archive was kept: %s", notSaved)
	default:
		e.Note("no archive is known: a node runs an earlier version")
	}
}

// RestoreTenantCommand returns where and how to restore a tenant from an archive on a node.
func RestoreTenantCommand(saved cluster.Saved, slug string) string {
	return fmt.Sprintf("run as an admin on node %q: cpctl restore %s -t %s --require-authentic", saved.Node, store.ShellWord(saved.Path), slug)
}
