package restore

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// keptDeletions is generous in count, because a script deletes tenants one request at a time,
// and limited in size, because each archive has the whole state.
var keptDeletions = retention{count: 100, bytes: 512 << 20}

// Deletions keeps an archive for each request that deletes tenants. A nil *Deletions keeps none.
//
// The archives have the whole state, not just the deleted tenants. Otherwise a restore without
// -t would remove all other tenants.
type Deletions struct {
	Keeper *Keeper // not the one for restores, so that each has its own retention
	Node   func() string
	Log    *slog.Logger
}

// Save writes an archive of the state before a request deletes the tenants with these slugs.
// It returns the location, or the reason why there is no archive. The deletion proceeds in
// either case, because it may be the way to free a full disk.
func (d *Deletions) Save(img *store.Image, requestID string, slugs []string) (saved *cluster.Saved, notSaved string) {
	if d == nil || len(slugs) == 0 {
		return nil, ""
	}

	label := "-" + slugs[0]
	if len(slugs) > 1 {
		label += fmt.Sprintf("+%d", len(slugs)-1)
	}
	path, err := d.Keeper.save(img, label+requestTag(requestID), keptDeletions)
	if path == "" {
		d.Log.Warn("no archive is kept of deleted tenants", "tenant", slugs[0], "tenants", len(slugs), "error", err)
		cause, _, _ := strings.Cut(shortCause(err).Error(), "\n") // the first of joined errors
		return nil, fmt.Sprintf("node %q cannot write it: %s", d.Node(), cause)
	}
	if err != nil {
		d.Log.Warn("old archives of deleted tenants cannot be removed", "error", err)
	}
	return &cluster.Saved{Node: d.Node(), Path: path}, ""
}

// List returns the archives of one request, or all of them if requestID is empty.
func (d *Deletions) List(requestID string) ([]cluster.Archive, error) {
	archives, err := d.Keeper.List(d.Node(), cluster.ArchiveDelete)
	if requestID == "" {
		return archives, err
	}

	end := requestTag(requestID) + suffix
	return slices.DeleteFunc(archives, func(a cluster.Archive) bool { return !strings.HasSuffix(a.Path, end) }), err
}

// Find returns the archive of a repeated request, or nil if this node does not have it.
func (d *Deletions) Find(requestID string) *cluster.Saved {
	if d == nil {
		return nil
	}

	archives, _ := d.List(requestID) // the deletion has succeeded either way
	if len(archives) == 0 {
		return nil
	}
	return &cluster.Saved{Node: archives[0].Node, Path: archives[0].Path}
}

// requestTag identifies a request in a file name. Callers choose request ids, so it is a hash.
func requestTag(requestID string) string {
	sum := sha256.Sum256([]byte(requestID))
	return fmt.Sprintf("-%x", sum[:6])
}
