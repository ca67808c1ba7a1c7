package cluster

import (
	"time"

	"github.com/cpctl/cpctl/internal/auditlines"
	"github.com/cpctl/cpctl/pkg/audit"
)

// AuditRequest requests a page of one member's audit log.
type AuditRequest struct {
	Node   string       `json:"node,omitempty"` // node ID; defaults to the receiving node
	Behind audit.Cursor `json:"behind"`         // return the lines after this position
	Since  time.Time    `json:"since"`          // omit older lines
	End    bool         `json:"end,omitempty"`  // return only the position of the end of the log
	WaitMS int64        `json:"wait_ms,omitempty"`

	// Find selects the lines to return. Earlier versions ignore it.
	Find *auditlines.Filter `json:"find,omitempty"`

	// Holder is set if Node is a former member. It is the id of a member that has a copy of its log.
	Holder string `json:"holder,omitempty"`

	// AllCopies, with End, makes [FormerMember.Holders] include every reachable member with a copy.
	AllCopies bool `json:"all_copies,omitempty"`

	// Removals, with End, requests [AuditAnswer.Removals].
	Removals bool `json:"removals,omitempty"`
}

// AuditAnswer is the response to an [AuditRequest].
type AuditAnswer struct {
	audit.Page
	Silent string `json:"silent,omitempty"` // why the member did not respond

	// Members lists the members whose logs can be requested, without addresses. It is set if the
	// request has End and no Node.
	Members []MemberName `json:"members,omitempty"`

	// Former lists the former members, the most recent first. It accompanies Members.
	Former []FormerMember `json:"former,omitempty"`

	// Copies lists the logs of other members that a node has. Nodes send it to each other in
	// response to End.
	Copies []audit.Copy `json:"copies,omitempty"`

	// Removals has the times at which former members were removed, by node id, as far as a node's
	// logs show them. Nodes send it to each other.
	Removals map[string]time.Time `json:"removals,omitempty"`
}

// FormerMember is a node that has left the cluster, and the best copy of its audit log.
type FormerMember struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	Why  string `json:"why,omitempty"` // for example "removed by unix/0"

	// Expires is when the node's last certificate expires. The node cannot have been a member later.
	Expires time.Time `json:"expires,omitzero"`

	// Removed is when the node was removed. It is zero if no reachable member has logged that, and
	// may be zero if no records are missing.
	Removed time.Time `json:"removed,omitzero"`

	// Holders lists the members that are known to have a copy, including damaged ones.
	Holders []MemberName `json:"holders,omitempty"`

	// Damaged reports that even the best copy is damaged.
	Damaged bool `json:"damaged,omitempty"`

	// Holder is the member that has the best copy. It is nil if no reachable member has one.
	Holder *MemberName `json:"holder,omitempty"`

	// MissingAfter is the time of the copy's last line if the copy is incomplete.
	MissingAfter time.Time `json:"missing_after,omitzero"`
}

// AuditCopyRequest tells a member to copy the audit log of a member that is about to be removed.
type AuditCopyRequest struct {
	Node string `json:"node"` // id
}

// AuditCheckRequest asks a member to verify the hash chain of an audit log.
type AuditCheckRequest struct {
	Node   string `json:"node,omitempty"`   // node ID; defaults to the receiving node
	Holder string `json:"holder,omitempty"` // see [AuditRequest.Holder]
}

// AuditCheckAnswer is the response to an [AuditCheckRequest].
type AuditCheckAnswer struct {
	audit.Report
	Silent string `json:"silent,omitempty"`
}
