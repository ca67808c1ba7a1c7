package writing

import (
	"fmt"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// NoteTenantArchive reports where the archive of deleted tenants is, or why there is none. slug is
// the tenant's slug, or a placeholder if several tenants were deleted.
func NoteTenantArchive(e *cli.Env, slug string, saved *cluster.Saved, notSaved string) {
	switch {
	case saved != nil:
		e.Note("saved an archive before the deletion; to restore the tenant, %s", RestoreTenantCommand(*saved, slug))
	case notSaved != "":
		e.Note("no archive was saved: %s", notSaved)
	default:
		e.Note("cannot tell whether an archive was saved, because a node runs an earlier version")
	}
}

// RestoreTenantCommand returns where and how to restore a tenant from an archive on a node.
func RestoreTenantCommand(saved cluster.Saved, slug string) string {
	return fmt.Sprintf("run as an admin on node %q: cpctl restore %s -t %s --require-authentic", saved.Node, store.ShellWord(saved.Path), slug)
}
