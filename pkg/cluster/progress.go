package cluster

import (
	"slices"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Progress is how far a member has come and how it is, as it says itself. The
// members ask each other for it all the time.
type Progress struct {
	// Who it is.
	Name    string
	ID      string
	Address string
	Version string // of cpctl

	// Raft, as far as the member knows.
	Leads     bool
	Term      uint64
	Commit    uint64 // index of the last committed entry
	Applied   uint64 // index of the last entry in the member's state
	Published uint64 // index of the last entry in the member's files

	// The state behind the entry Applied.
	Revision    uint64
	Digest      string // of tenants/ and keys/
	StateDigest string // of the whole state

	// The member's files. A degraded member continues to apply entries.
	Degraded bool
	Reason   string // disk_full, io_error or drift; if not degraded, snapshot if raft's snapshots cannot be read back, or a side task that fails: backup, http or key_exec

	// The cluster keys that are on the member's disk, by their check values.
	KeyCheck  string   // of the first key
	KeyChecks []string // of all keys
	KeyLess   bool     // the key that seals secrets is missing

	// The disk of raft's log.
	LogDir   string
	LogFree  uint64 // bytes
	LogTotal uint64 // bytes; 0: unknown
	Short    bool   // so little is free that the member counts as lost for changes

	ContactMS  int64  // milliseconds since the member last heard of a leader; -1: never
	Unrecorded string // why the member cannot write its audit log
	Clock      int64  // what the member's clock shows, microseconds since 1970
	SkewMS     int64  // milliseconds by which the clock is ahead of the voters' median; 0 if it is close enough

	// The certificate that the member uses.
	Serial   string
	Trusts   string // names the authorities that the member trusts (pki.BundleID)
	Standing string // certificate_revoked, certificate_expired or authority_replaced; empty: the certificate is good

	// Level is the newest level of the cluster's rules that the member is ready for. Versions
	// that know level 1 alone do not say so.
	Level uint32 `json:",omitempty"`

	// KnownLevel is the newest level that the member's version knows. Versions that know
	// level 2 at most do not say so.
	KnownLevel uint32 `json:",omitempty"`

	// AheadMS is how far the time of the cluster is ahead of its clocks, in milliseconds; 0 if
	// by less than a minute. Versions that know level 2 at most do not say so.
	AheadMS int64 `json:",omitempty"`

	History bool `json:",omitempty"` // the member has a history of changes, which others may ask for

	LastBackup store.Time `json:",omitempty"` // the last automatic one; 0: none, or it makes none

	// MakesBackups reports that the member runs with automatic backups. Earlier versions omit it.
	MakesBackups bool `json:",omitempty"`

	Drifted bool // the member's state differs from the majority's, so it answers no reads
	Split   bool // the member's state differs from others, and there is no majority for any

	// What the member that asked adds. It does not cross the wire.
	Seen    time.Time `json:"-"` // when the answer came
	Lagging bool      `json:"-"` // the member stays behind the others
}

// HasKey reports whether the member has a cluster key on its disk.
func (p *Progress) HasKey(key mutation.KeyName) bool {
	return p.KeyCheck == key.Check || slices.Contains(p.KeyChecks, key.Check)
}
