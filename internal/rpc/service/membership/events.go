package membership

import (
	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/rpc/auditrecord"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/service/auditlogs"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// recordSelfRemoval writes an audit record on the leader when a node forwards the request for its own
// removal. The removed node logs the removal too, but usually too late for the other members to copy
// that record.
func (s *Service) recordSelfRemoval(by local.Caller, args cluster.RemoveRequest, answer *cluster.RemoveAnswer) {
	fromRemovedNode := by.Forwarded && by.Conn.NodeID == answer.Removed.ID
	if !fromRemovedNode || !s.record.Enabled() {
		return
	}
	e := RemoveEvent(&args)
	if args.Left {
		e = LeaveEvent(&cluster.LeaveRequest{RequestID: args.RequestID})
	}
	e.Actor, e.Serial, e.Source = by.String(), by.Serial, by.Source
	auditrecord.SetOutcome(&e, RemoveOutcome, answer, nil)
	s.record.Record(e)
}

func RemoveEvent(a *cluster.RemoveRequest) audit.Event {
	return audit.Event{Type: "member.remove", Target: "node/" + a.Name, RequestID: a.RequestID}
}

// LeaveEvent returns the event for a leave request. RemoveOutcome fills in the node's name from the
// response.
func LeaveEvent(a *cluster.LeaveRequest) audit.Event {
	return audit.Event{Type: "member.leave", Target: "cluster", RequestID: a.RequestID}
}

func RemoveOutcome(e *audit.Event, v *cluster.RemoveAnswer) {
	e.Target, e.Message = "node/"+v.Removed.Name, auditlogs.RemovedIDPrefix+v.Removed.ID
}
