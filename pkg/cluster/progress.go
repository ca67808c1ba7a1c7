package cluster

import (
	"slices"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Progress is a member's own report of its replication progress and health. Members poll each
// other for it continuously.
type Progress struct {
	// The member's identity.
	Name    string
	ID      string
	Address string
	Version string // cpctl version

	// The member's view of Raft.
	Leads     bool
	Term      uint64
	Commit    uint64 // index of the last committed entry
	Applied   uint64 // index of the last applied entry
	Published uint64 // index of the last entry reflected in the published files

	// The state at index Applied.
	Revision    uint64
	Digest      string // digest of tenants/ and keys/
	StateDigest string // digest of the whole state

	// Degraded reports a problem with the member's files. A degraded member still applies entries.
	Degraded bool
	// Reason is disk_full, io_error or drift if Degraded is set. Otherwise it may be snapshot, if
	// Raft snapshots are unreadable, name a failing background task (backup, http or key_exec), or be
	// other_cluster; see [HealthAnswer.Warning]. If there is no other reason, it is timeouts for a member
	// whose heartbeat or election timeout exceeds 30 seconds.
	Reason string

	// The cluster keys on the member's disk, identified by their check values.
	KeyCheck  string   // check value of the first key
	KeyChecks []string // check values of all keys
	KeyLess   bool     // the member lacks the key that currently encrypts secrets

	// The disk that holds the Raft log.
	LogDir   string
	LogFree  uint64 // bytes
	LogTotal uint64 // bytes; 0 if unknown
	Short    bool   // free space is so low that the member counts as unavailable for writes
	Hung     bool   `json:",omitempty"` // a write to the log hangs, or did so a few seconds ago

	ContactMS  int64  // milliseconds since the last contact with a leader; -1 if never
	Unrecorded string // why the member cannot write its audit log
	Clock      int64  // the member's clock, in microseconds since the Unix epoch
	SkewMS     int64  // milliseconds by which the clock is ahead of the voters' median; 0 if it is close enough

	// The certificate that the member uses.
	Serial   string
	Trusts   string // pki.BundleID of the CAs that the member trusts
	Standing string // certificate_revoked, certificate_expired or authority_replaced; empty if the certificate is valid

	// Level is the highest cluster level that the member is ready to run.
	Level uint32 `json:",omitempty"`

	// KnownLevel is the highest cluster level that the member's cpctl version supports.
	KnownLevel uint32 `json:",omitempty"`

	// AheadMS is how far the timestamp of the cluster's latest command is ahead of the members'
	// clocks, in milliseconds. It is 0 if the difference is less than a minute.
	AheadMS int64 `json:",omitempty"`

	History bool `json:",omitempty"` // the member keeps a change history that other members can request

	LastBackup store.Time `json:",omitempty"` // time of the last automatic backup, or 0

	// MakesBackups reports that the member runs with automatic backups.
	MakesBackups bool `json:",omitempty"`

	Drifted bool // the member's state differs from the majority's, so it serves no reads
	Split   bool // the members' states differ, and no state has a majority

	// The polling member sets the following fields locally.
	Seen    time.Time `json:"-"` // when the response arrived
	Lagging bool      `json:"-"` // the member is persistently behind the others, or hung
}

// HasKey reports whether the member has a cluster key on its disk.
func (p *Progress) HasKey(key mutation.KeyName) bool {
	return p.KeyCheck == key.Check || slices.Contains(p.KeyChecks, key.Check)
}
