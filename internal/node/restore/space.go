package restore

import (
	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/pkg/store"
)

// spaceNeeded is the space that a restore needs, in bytes.
type spaceNeeded struct {
	archive int64 // size of the archive, as an estimate of the size of a snapshot
	staged  int64 // size of the documents sent through the log
	files   int64 // growth of data/ on disk
}

// count adds the space needed for one changed document. Its arguments are the old and the new
// version. The old version is nil for a created document, and the new version is nil for a deleted
// one.
func (r *spaceNeeded) count(was, is *store.Doc) {
	if is != nil {
		r.staged += int64(len(is.Bytes))
	}
	r.files += blocks(is) - blocks(was)
}

// blocks returns the size of a document's file, rounded up to whole disk blocks.
func blocks(d *store.Doc) int64 {
	const block = 4 << 10
	if d == nil {
		return 0
	}
	return (int64(len(d.Bytes)) + block - 1) / block * block
}

// disk estimates the disk space that a restore needs on a voter. The log grows by 1.5 times the size
// of the documents, or more if some are sent twice. There are two snapshots, one of them taken
// during the restore. The published files count too: they usually share the log's disk, and the
// leader cannot tell whether they do on another node.
func (r spaceNeeded) disk() int64 { return 2*r.staged + 2*r.archive + max(r.files, 0) }

// checkRoom rejects a restore that exceeds the maximum stage size or the free space of a reachable
// voter. It runs before anything is written to the log.
func (r *Restorer) checkRoom(need spaceNeeded) error {
	if need.staged > store.MaxStage {
		return store.Errorf(store.CodeRefused, "the restore would change %s of objects, but the limit for a running cluster is %s; nothing was changed",
			diskspace.Mebibytes(need.staged), diskspace.Mebibytes(store.MaxStage)).
			WithHint("create a new cluster from the archive in an empty data directory (cpctl restore --offline), then join the other nodes to it")
	}

	least, known := r.LeastRoom()
	free := max(least.Left(diskspace.Changes), 0)
	if known && free < need.disk() {
		return store.Errorf(store.CodeRefused, "node %q has too little disk space for the restore: it needs about %s at %s, but only %s is free beyond the %s reserved for the log; nothing was changed",
			least.Name, diskspace.Mebibytes(need.disk()), least.Dir, diskspace.Mebibytes(free), diskspace.Mebibytes(diskspace.Reserve(least.Total))).
			WithHint("free some space on that disk, then try again")
	}
	return nil
}
