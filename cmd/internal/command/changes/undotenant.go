package changes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxRestoreCommands is the maximum number of restore commands in a hint.
const maxRestoreCommands = 10

// restoreHint returns the commands that restore the tenants that the given changes deleted, or "" if
// they deleted no tenant. All the changes must belong to one request.
func restoreHint(ctx context.Context, c cli.Cluster, changes []history.Change) string {
	var slugs []string
	for i := range changes {
		if ref := changes[i].Ref(); ref.Kind == kinds.Tenant && changes[i].After == nil {
			slugs = append(slugs, ref.Tenant)
		}
	}
	if len(slugs) == 0 {
		return ""
	}

	saved := findArchive(ctx, c, &changes[0])
	if saved == nil {
		return fmt.Sprintf("run as an admin: cpctl restore FILE -t %s\nno archive of this deletion was found; to list other archives, run: cpctl snapshot list", store.ShellWord(slugs[0]))
	}

	var lines []string
	for _, slug := range slugs[:min(len(slugs), maxRestoreCommands)] {
		lines = append(lines, writing.RestoreTenantCommand(*saved, slug))
	}
	if more := len(slugs) - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("the same archive also contains %s", output.Plural(more, "more deleted tenant")))
	}
	return strings.Join(lines, "\n")
}

// findArchive returns the archive that the leader saved before a change. It returns nil if there is
// none, or if the cluster cannot list it for this caller.
func findArchive(ctx context.Context, c cli.Cluster, change *history.Change) *cluster.Saved {
	if change.RequestID == "" {
		return nil
	}
	list, err := c.Archives(ctx, cluster.ArchivesRequest{RequestID: change.RequestID})
	if err != nil {
		return nil
	}

	// The list is sorted newest first. Compare revisions too, because an expired request ID can be
	// reused.
	i := slices.IndexFunc(list.Items, func(a cluster.Archive) bool { return a.Revision < change.Revision })
	if i < 0 {
		return nil
	}
	return &cluster.Saved{Node: list.Items[i].Node, Path: list.Items[i].Path}
}
