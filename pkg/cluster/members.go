package cluster

import "github.com/cpctl/cpctl/pkg/store"

// Member is one server of the cluster.
type Member struct {
	ID      string // the node's id, a UUID
	Name    string
	Address string // HOST:PORT at which the other members reach it
	Voter   bool   // it votes in elections and counts for a majority
}

// AdmitRequest asks the leader to take an enrolled node in as a member, or to
// note the new address of a member. The node must answer at Address already.
type AdmitRequest struct {
	NodeID  string
	Address string
	Moved   bool   // the node is a member already, and had another address before
	Level   uint32 `json:",omitempty"` // the newest level of the cluster's rules that the node knows; 0: level 1
}

// Promotion is the answer to a request that gives a member a vote.
type Promotion struct {
	Member  Member
	Voters  int  // number of voters now
	CanLose int  // how many voters may fail before changes stop
	Changed bool // false: the member had a vote before
}

// RemoveRequest asks the leader to remove a member. A request that is sent again
// with the same RequestID removes nothing more.
type RemoveRequest struct {
	Name      string     `json:"name"` // name or id of the member
	RequestID string     `json:"request_id,omitempty"`
	AgeUS     int64      `json:"age_us,omitempty"`  // microseconds since the caller first made the request
	NoTime    bool       `json:"no_time,omitempty"` // the time of the request cannot be read from its id
	Again     bool       `json:"again,omitempty"`   // an earlier attempt may still be on its way
	Members   uint64     `json:"members,omitempty"` // index of the list of members that the caller has seen: refused if it has changed since; 0: any
	Decided   store.Time `json:"decided,omitempty"` // time of the newest unfinished removal that the caller has seen
	Left      bool       `json:"left,omitempty"`    // the node itself was told to leave
}

// Removal is the answer to a RemoveRequest.
type Removal struct {
	Gone    Member // the member that was removed
	Voters  int    // number of voters that are left
	CanLose int    // how many of them may fail before changes stop
}

// TransferRequest asks the leader to hand leadership to another voter.
type TransferRequest struct {
	Name string `json:"name,omitempty"` // name or id of the next leader; empty: the leader chooses
	From string `json:"from,omitempty"` // name of the leader when the caller first asked, so that a retry causes no second change
}

// Transferred is the answer to a TransferRequest.
type Transferred struct {
	From    string `json:"from"`    // name of the leader before
	Leader  string `json:"leader"`  // name of the leader now
	Term    uint64 `json:"term"`    // raft's term of that leader
	Index   uint64 `json:"index"`   // of the state, which includes the leader's first entry
	Changed bool   `json:"changed"` // false: that node led already
}

// MemberName says which member it is.
type MemberName struct {
	Name    string `json:"name"`
	ID      string `json:"id"`
	Address string `json:"address"`
}

// MemberRef names a member, or its id.
type MemberRef struct {
	Name string `json:"name"`
}

// Votes is what a cluster can bear.
type Votes struct {
	Voters  int `json:"voters"`
	CanLose int `json:"can_lose"` // how many more voters may fail before writes stop
}

// RemoveAnswer describes the cluster after the removal.
type RemoveAnswer struct {
	Removed MemberName `json:"removed"`
	*Votes             // nil: not known where the answer comes from

	// AuditLogMissing is the reason why no other member could copy the whole audit log of the
	// removed one. It is empty if the handover succeeded.
	AuditLogMissing string `json:"audit_log_missing,omitempty"`
}

// PromoteAnswer says who votes now.
type PromoteAnswer struct {
	Promoted MemberName `json:"promoted"`
	Votes
	Changed bool `json:"changed"` // it did not vote before
}

// LeaveRequest tells the node that is asked to leave.
type LeaveRequest struct {
	RequestID string `json:"request_id"`
	AgeUS     int64  `json:"age_us,omitempty"`
	NoTime    bool   `json:"no_time,omitempty"`
}

// Roster is who the members are, as the leader has it now. Index is of the entry
// that made them so: it changes with every change of them.
type Roster struct {
	Index   uint64     `json:"index"`
	Decided store.Time `json:"decided,omitempty"` // when the newest removal was decided that is not done yet
	Members []Member   `json:"members"`
}

// AutoremoveRequest says when members that are lost are removed; nil: tell how it is set.
type AutoremoveRequest struct {
	Set  *Autoremove `json:"set,omitempty"`
	Seen *Autoremove `json:"seen,omitempty"` // how it was set before: only then; nil: however it was
}

// Autoremove is after how long, while how many voters answer without the lost
// one. No time: never.
type Autoremove struct {
	After     store.Duration `json:"after"`
	MinVoters int            `json:"min_voters"`
}

// AutoremoveAnswer is how it is set.
type AutoremoveAnswer struct {
	Autoremove
	Index uint64 `json:"index"`
}
