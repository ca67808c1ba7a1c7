package restore

import (
	"context"
	"slices"

	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/state/byhand"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// settleBatch is the number of records that one command deletes.
const settleBatch = 500

// Unsettled is the warning for a failure of [Settle]. A record that stays only makes the guard stricter, so the
// request does not fail for it.
const Unsettled = "the records of changes by hand may not have been cleared, so a later apply may be refused"

// Settle deletes the records of changes by hand at paths, except those that have changed after revision.
func Settle(ctx context.Context, node core.Node, actor string, paths []string, revision uint64) error {
	for batch := range slices.Chunk(paths, settleBatch) {
		if _, err := core.CommitSystemMutation(ctx, node, actor, mutation.SysSettle, mutation.Settle{Paths: batch, Revision: revision}); err != nil {
			return err
		}
	}
	return nil
}

// DeletionRecords returns the paths of the records that a tenant was deleted by hand.
//
// They have replaced the records of the tenant's objects. So a restore of the tenant may clear them only if its
// archive has no such records; see [byhand.HasRecords].
func DeletionRecords(img *store.Image, slug string) (paths []string) {
	for doc := range img.Scan(byhand.BlanketPrefix(slug)) {
		var r byhand.Record
		if img.System(doc.Path, &r) && !r.Overflow {
			paths = append(paths, doc.Path)
		}
	}
	return paths
}

// repairedRecords returns the paths of the records of the tenant deletions that a full restore reverts.
func (g *goal) repairedRecords(live, archive *store.Image) (paths []string) {
	for slug := range g.newTenants(live) {
		if !byhand.HasRecords(archive, slug) {
			paths = append(paths, DeletionRecords(live, slug)...)
		}
	}
	slices.Sort(paths)
	return paths
}
