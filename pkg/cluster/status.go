package cluster

import "github.com/cpctl/cpctl/pkg/store"

// Status is the JSON output of `cluster status`.
type Status struct {
	FormatVersion string       `json:"format_version"`
	Kind          string       `json:"kind"` // always "cluster_status"
	ClusterID     string       `json:"cluster_id"`
	Leader        string       `json:"leader"` // name of the leader, or empty
	Term          uint64       `json:"term"`
	CommitIndex   uint64       `json:"commit_index"`
	CanLose       int          `json:"can_lose"`   // how many voters may fail now before writes stop
	Autoremove    *Autoremove  `json:"autoremove"` // null if automatic removal is disabled
	Rekey         string       `json:"rekey"`      // phase of a cluster key rotation, "begun" or "switched"; otherwise empty
	Level         uint32       `json:"level"`      // the cluster level
	Counts        store.Counts `json:"counts"`
	Nodes         []NodeStatus `json:"nodes"` // sorted by name

	NoBackup bool       `json:"no_backup,omitempty"`           // no member has automatic backups, and the cluster is older than a day
	Ending   []CertInfo `json:"ending_certificates,omitempty"` // certificates that are about to expire and may still be in use; shown only to admins

	// RebuiltFrom is as in [InheritedSettings].
	RebuiltFrom []string `json:"rebuilt_from,omitempty"`

	// Joining is set if the responding node has not finished joining. The other fields then describe
	// some time in the cluster's past.
	Joining bool `json:"joining,omitempty"`

	// EndingOmitted counts the certificates that do not fit into Ending. They expire later than those in it.
	EndingOmitted int `json:"ending_certificates_omitted,omitempty"`

	// ExpiringCA is the expiry time of the oldest trusted CA, and CAPhase is as in [Authorities.Phase].
	// Both are set only if that CA expires soon or has expired.
	ExpiringCA store.Time `json:"ca_expires_at,omitempty"`
	CAPhase    string     `json:"ca_phase,omitempty"`

	// ExpiringTokens has the tokens of registrars, mirrors and gates that expire soon, the earliest
	// first. One that has expired or has a longer-lived successor is listed only while a mirror or gate
	// uses it. There are at most 100 of each role, and a list of more than ten tenants is omitted.
	// Callers who may not list tokens get only Role, State and ExpiresAt.
	ExpiringTokens []Token `json:"expiring_tokens,omitempty"`

	// RevocationsEvicted is as in [SideEffects].
	RevocationsEvicted int `json:"revocations_evicted,omitempty"`

	// Mirrors is nil if no token for a mirror or a gate was ever created. It does not count gates.
	Mirrors *MirrorSummary `json:"mirrors,omitempty"`

	// Gates is nil if no token for a gate was ever created.
	Gates *MirrorSummary `json:"gates,omitempty"`
}

// NodeStatus describes one member, as seen by the responding node.
type NodeStatus struct {
	Name           string   `json:"name"`
	ID             string   `json:"id"`
	Address        string   `json:"address"`
	Role           string   `json:"role"`    // leader, follower, non-voter
	State          string   `json:"state"`   // alive, degraded, lost
	Reason         string   `json:"reason"`  // "", drift, leaving, disk_full, io_error, clock_skew, time_ahead, cluster_key, certificate_revoked, certificate_expired, authority_replaced, audit_log, snapshot, lagging, backup, http, public, key_exec, other_cluster, timeouts
	Leaving        *Leaving `json:"leaving"` // null unless a removal is in progress
	AppliedIndex   uint64   `json:"applied_index"`
	PublishedIndex uint64   `json:"published_index"`
	Revision       uint64   `json:"revision"`
	Lag            uint64   `json:"lag"`
	Silent         string   `json:"silent,omitempty"` // why an unreachable member did not respond, such as connection refused
	LastContactMS  int64    `json:"last_contact_ms"`
	ClockSkewMS    int64    `json:"clock_skew_ms"`           // offset of the member's clock from the voters' median; 0 if within 5 s
	TimeAheadMS    int64    `json:"time_ahead_ms,omitempty"` // set only for the leader; see [Progress.AheadMS]
	Digest         string   `json:"digest"`
	StateDigest    string   `json:"state_digest"`
	Version        string   `json:"version"`
	Level          uint32   `json:"level"` // highest cluster level that the member is ready for; 0 if it does not respond

	LastBackup store.Time `json:"last_backup,omitempty"` // time of the last automatic backup, if any

	// MakesBackups reports that the node runs with automatic backups, even if none has succeeded yet.
	MakesBackups bool `json:"makes_backups,omitempty"`

	// Mirrors counts the member's own mirrors. It is nil if [Status.Mirrors] is, or if they are unknown.
	// Gates does the same for its gates.
	Mirrors *MirrorSummary `json:"mirrors,omitempty"`
	Gates   *MirrorSummary `json:"gates,omitempty"`
}

// Leaving describes a member removal that has started but not finished.
type Leaving struct {
	Why   string     `json:"why"` // such as "removed by unix/0"
	Since store.Time `json:"since"`
}

// HealthAnswer is the response to `cluster health`.
type HealthAnswer struct {
	Node   string `json:"node"`
	Leader string `json:"leader"`
	Index  uint64 `json:"index"`
	Ready  bool   `json:"ready"`  // a write would succeed through this node now
	Reason string `json:"reason"` // why the node is not ready
	Files  string `json:"files"`  // why the node's published files are out of date, or empty

	// Warning is set if the node is its cluster's only member, but is configured to join another cluster.
	Warning string `json:"warning,omitempty"`

	// PromotionPending reports that the node will become a voter once it has caught up.
	PromotionPending bool `json:"promotion_pending,omitempty"`

	// Lost names the members that have missed the node's latest poll, separated by commas. It is set only
	// if the node is ready and the caller may view the members. A non-voter polls only the voters.
	Lost string `json:"lost,omitempty"`
}
