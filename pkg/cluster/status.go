package cluster

import "github.com/cpctl/cpctl/pkg/store"

// Status is the JSON of `cluster status`.
type Status struct {
	FormatVersion string       `json:"format_version"`
	Kind          string       `json:"kind"` // cluster_status
	ClusterID     string       `json:"cluster_id"`
	Leader        string       `json:"leader"` // its name, empty if there is none
	Term          uint64       `json:"term"`
	CommitIndex   uint64       `json:"commit_index"`
	CanLose       int          `json:"can_lose"`   // how many voters may fail now before writes stop
	Autoremove    *Autoremove  `json:"autoremove"` // when members that are lost are removed; null: never
	Rekey         string       `json:"rekey"`      // a roll-over of the cluster key that is not at its end: begun, switched; else ""
	Level         uint32       `json:"level"`      // of the rules that the cluster goes by
	Counts        store.Counts `json:"counts"`
	Nodes         []NodeStatus `json:"nodes"` // sorted by name

	NoBackup bool       `json:"no_backup,omitempty"`           // no member makes backups, and the cluster is older than a day
	Ending   []CertInfo `json:"ending_certificates,omitempty"` // that should have been renewed and end soon; for administrators
}

// NodeStatus is one member of the cluster as the node asked sees it.
type NodeStatus struct {
	Name           string   `json:"name"`
	ID             string   `json:"id"`
	Address        string   `json:"address"`
	Role           string   `json:"role"`    // leader, follower, non-voter
	State          string   `json:"state"`   // alive, degraded, lost
	Reason         string   `json:"reason"`  // "", drift, leaving, disk_full, io_error, clock_skew, time_ahead, cluster_key, certificate_revoked, certificate_expired, authority_replaced, audit_log, snapshot, lagging, backup, http, public, key_exec
	Leaving        *Leaving `json:"leaving"` // that it is removed was decided and is not done yet; null: it was not
	AppliedIndex   uint64   `json:"applied_index"`
	PublishedIndex uint64   `json:"published_index"`
	Revision       uint64   `json:"revision"`
	Lag            uint64   `json:"lag"`
	Silent         string   `json:"silent,omitempty"` // why a lost member did not answer, such as connection refused
	LastContactMS  int64    `json:"last_contact_ms"`
	ClockSkewMS    int64    `json:"clock_skew_ms"`           // how far its clock is ahead of the median of the voters; 0 if by no more than 5 s
	TimeAheadMS    int64    `json:"time_ahead_ms,omitempty"` // of the leader: how far the time of the cluster is ahead of its clocks; 0 if by less than a minute
	Digest         string   `json:"digest"`
	StateDigest    string   `json:"state_digest"`
	Version        string   `json:"version"`
	Level          uint32   `json:"level"` // the newest level of rules that it is ready for; 0 if it does not answer

	LastBackup store.Time `json:"last_backup,omitempty"` // the last automatic one; none if it makes none

	// MakesBackups reports that the node runs with automatic backups, even if none has succeeded yet.
	MakesBackups bool `json:"makes_backups,omitempty"`
}

// Leaving is a decision about a member that is not carried out yet.
type Leaving struct {
	Why   string     `json:"why"` // removed by unix/0
	Since store.Time `json:"since"`
}

// HealthAnswer answers `cluster health`.
type HealthAnswer struct {
	Node   string `json:"node"`
	Leader string `json:"leader"`
	Index  uint64 `json:"index"`
	Ready  bool   `json:"ready"`  // a write would succeed through this node now
	Reason string `json:"reason"` // why not
	Files  string `json:"files"`  // why this node's files do not follow the state; "" if they do
}
