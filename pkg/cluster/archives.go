package cluster

import (
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// Origin reports whether an archive is authentic. It is the result of checking the archive's
// [snapshot.Proof].
type Origin struct {
	Authenticity snapshot.Authenticity `json:"authenticity"`
	Reason       string                `json:"reason,omitempty"` // why the archive is unauthenticated
}

// The kinds of archive that a node keeps.
const (
	ArchiveBackup  = "backup"  // written on a schedule
	ArchiveRestore = "restore" // the state before a restore
	ArchiveDelete  = "delete"  // the state before tenants were deleted
)

// MaxArchives limits the length of an [ArchiveList], so that it fits in one message.
const MaxArchives = 1000

// ArchivesRequest asks for the archives that the nodes keep.
type ArchivesRequest struct {
	// RequestID, if set, selects only the archives that were saved before that request deleted tenants.
	RequestID string `json:"request_id,omitempty"`
}

// Archive is an archive file on the machine of a node.
type Archive struct {
	Node     string     `json:"node"`
	Kind     string     `json:"kind"` // backup, restore or delete
	Path     string     `json:"path"`
	Revision uint64     `json:"revision"` // revision of the archived state
	Size     int64      `json:"size"`     // in bytes
	SavedAt  store.Time `json:"saved_at"`
}

// ArchiveList has the archives of one node or of all nodes, newest first.
type ArchiveList struct {
	Items   []Archive `json:"items"`
	Omitted int       `json:"omitted,omitempty"` // number of older archives beyond MaxArchives

	// Unlisted maps the name of each node whose archives are missing from Items to the reason.
	Unlisted map[string]string `json:"unlisted,omitempty"`
}

// StaleArchive describes an archive of one node's own state.
type StaleArchive struct {
	Manifest *snapshot.Manifest
	Node     string

	// AgeMS is how long ago the node last knew that its state was current. It is -1 if the node has
	// not known that since it started.
	AgeMS int64
}
