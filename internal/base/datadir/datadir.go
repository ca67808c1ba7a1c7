// Package datadir has the parts of a data directory that several packages share: the lock, which
// keeps a second node or mirror out, the names of the subdirectories that commands read offline, and
// the checks of its file system.
package datadir

import "errors"

// ErrInUse matches the error of [Lock] if another process holds the lock.
var ErrInUse = errors.New("in use")

// Names in a data directory.
const (
	LockFile   = "lock"
	AuditDir   = "audit"
	HistoryDir = "history"
	BackupDir  = "backup" // optional; holds the operator's archives, which are not part of the node's state

	// RunningFile is an empty file that "cpctl node" creates once it has started. A node removes it when it
	// closes, so a file that exists at startup shows that the previous run was interrupted.
	RunningFile = "node.running"
)
