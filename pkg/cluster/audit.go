package cluster

import (
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/activity/auditlines"
)

// AuditRequest requests a page of one member's audit log.
type AuditRequest struct {
	Node   string       `json:"node,omitempty"` // node ID; defaults to the receiving node
	Behind audit.Cursor `json:"behind"`         // return the audit records after this position
	Since  time.Time    `json:"since"`          // omit audit records from before this time
	End    bool         `json:"end,omitempty"`  // return only the position of the end of the log
	WaitMS int64        `json:"wait_ms,omitempty"`

	// Find selects the audit records to return.
	Find *auditlines.Filter `json:"find,omitempty"`

	// Holder is set if the Node field names a former member. It is the ID of a current member that has
	// a copy of the former member's audit log.
	Holder string `json:"holder,omitempty"`

	// If End and AllCopies are both set, [FormerMember.Holders] in the response lists every reachable
	// member that has a copy of the former member's audit log.
	AllCopies bool `json:"all_copies,omitempty"`

	// If End and Removals are both set, the response includes the times at which former members were
	// removed; see [AuditAnswer.Removals].
	Removals bool `json:"removals,omitempty"`
}

// AuditAnswer is the response to an [AuditRequest].
type AuditAnswer struct {
	audit.Page
	Silent string `json:"silent,omitempty"` // why the member did not respond

	// Members lists the members whose audit logs can be requested. Their addresses are omitted. It is
	// set only if the request sets End and leaves Node empty.
	Members []MemberName `json:"members,omitempty"`

	// Former lists the former members, the most recent first. It is set only when Members is set.
	Former []FormerMember `json:"former,omitempty"`

	// Copies lists the responding node's copies of other members' audit logs. It is sent only between
	// nodes, and only if [AuditRequest.End] is set.
	Copies []audit.Copy `json:"copies,omitempty"`

	// Removals maps the node ID of each former member to the time of its removal, if the responding
	// node's audit logs record it. It is sent only between nodes.
	Removals map[string]time.Time `json:"removals,omitempty"`
}

// FormerMember describes a node that has left the cluster, and where to find the most complete copy
// of its audit log.
type FormerMember struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	Why  string `json:"why,omitempty"` // for example "removed by unix/0"

	// Expires is when the node's last certificate expires, which is the latest time at which the node
	// can have been a member.
	Expires time.Time `json:"expires,omitzero"`

	// Removed is when the node was removed. It is zero if no reachable member has logged the removal.
	// It may also be zero if a complete copy of the node's audit log exists, because the time is then
	// not looked up.
	Removed time.Time `json:"removed,omitzero"`

	// Holders lists the members that are known to have a copy of the node's audit log, even a damaged
	// copy.
	Holders []MemberName `json:"holders,omitempty"`

	// Damaged reports that even the best available copy of the node's audit log is damaged.
	Damaged bool `json:"damaged,omitempty"`

	// Holder is the member that has the best copy of the node's audit log. It is nil if no reachable
	// member has a copy.
	Holder *MemberName `json:"holder,omitempty"`

	// Last is the sequence number of the last record in Holder's copy.
	Last uint64 `json:"last,omitempty"`

	// MissingAfter is set if the copy of the node's audit log is incomplete. It is the time of the
	// last copied record.
	MissingAfter time.Time `json:"missing_after,omitzero"`
}

// AuditCopyRequest tells a member to copy the audit log of a member that is about to be removed.
type AuditCopyRequest struct {
	Node string `json:"node"` // ID of the member to be removed
}

// AuditCheckRequest asks a member to verify the hash chain of an audit log.
type AuditCheckRequest struct {
	Node   string `json:"node,omitempty"`   // node ID; defaults to the receiving node
	Holder string `json:"holder,omitempty"` // ID of the member with a copy of the log, if Node is a former member
}

// AuditCheckAnswer is the response to an [AuditCheckRequest].
type AuditCheckAnswer struct {
	audit.Report
	Silent string `json:"silent,omitempty"`
}
