// Package datadir has the parts of a data directory that several packages share: the lock, which
// keeps a second node or mirror out, and the names of the subdirectories that commands read offline.
package datadir

// Names in a data directory.
const (
	LockFile   = "lock"
	AuditDir   = "audit"
	HistoryDir = "history"
	BackupDir  = "backup" // optional; holds the operator's archives, which are not part of the node's state
)
