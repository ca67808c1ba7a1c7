package auditlogs

import (
	"bytes"
	"encoding/json"
	"strings"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// The replicated state does not record when a node was removed, so each member looks for the
// removal in the audit logs that it has. Until it is found, "cpctl audit" assumes that the node was a
// member for as long as its last certificate was valid. The progress of a search is kept only in
// memory, so with a very large log, the warning about missing records can reappear after a restart.

// RemovedIDPrefix precedes the node ID in the message of member.remove and member.leave events.
// Events from automatic removals and from earlier versions have only the node's name.
const RemovedIDPrefix = "node id "

// removalSearches remembers the progress of the searches, so that each reads an audit record only
// once.
type removalSearches struct {
	mu     sync.Mutex
	byNode map[string]*removalSearch
}

// removalSearch is the search for one node's removal.
type removalSearch struct {
	found   time.Time
	cursors map[string]audit.Cursor // keyed by the id of the node that wrote the log
}

// removalTimes returns the removal times of former members by node ID. It skips a member if this
// node has a complete copy of that member's audit log. The search stops after auditSearchTime, and
// the next call resumes it.
func (s *Service) removalTimes(removed []mutation.Certificate, held []audit.Copy) map[string]time.Time {
	deadline := time.Now().Add(auditSearchTime)
	s.removals.mu.Lock()
	defer s.removals.mu.Unlock()
	if s.removals.byNode == nil {
		s.removals.byNode = map[string]*removalSearch{}
	}

	times := map[string]time.Time{}
	for _, node := range removed {
		if copyOf(held, node.NodeID).Complete {
			continue
		}
		search := s.removals.byNode[node.NodeID]
		if search == nil {
			search = &removalSearch{cursors: map[string]audit.Cursor{}}
			s.removals.byNode[node.NodeID] = search
		}

		search.scan(node, s.Node.ID(), s.record.Read, deadline)
		if copies, err := s.copyStore(); err == nil {
			for _, c := range held {
				read := func(after audit.Cursor, since time.Time, maxBytes int, wanted audit.Sieve) (*audit.Page, error) {
					return copies.ReadCopy(c.ID, after, since, maxBytes, wanted)
				}
				search.scan(node, c.ID, read, deadline)
			}
		}
		if !search.found.IsZero() {
			times[node.NodeID] = search.found
		}
	}
	return times
}

// scan continues to search one audit log for the node's removal. It ignores audit records from before
// the node's last certificate was issued, because they may be about an earlier node with the same
// name.
func (r *removalSearch) scan(node mutation.Certificate, logID string,
	read func(audit.Cursor, time.Time, int, audit.Sieve) (*audit.Page, error), deadline time.Time) {
	isAboutANode := func(line []byte) bool { return bytes.Contains(line, []byte(`"target":"node/`)) }
	for r.found.IsZero() && time.Now().Before(deadline) {
		page, err := read(r.cursors[logID], node.IssuedAt.Std(), auditPage, isAboutANode)
		if err != nil {
			return // the error is reported when the caller reads this audit log directly
		}
		r.cursors[logID] = page.Next
		for _, text := range page.Lines {
			var line audit.Line
			if json.Unmarshal([]byte(text), &line) == nil && removesNode(&line, node) {
				r.found = line.Time
				return
			}
		}
		if !page.More {
			return
		}
	}
}

// removesNode reports whether an audit record marks the end of a node's membership.
func removesNode(line *audit.Line, node mutation.Certificate) bool {
	if line.Result != audit.OK {
		return false
	}
	isTarget := line.Target == "node/"+node.Name
	switch line.Type {
	case "member.remove", "member.leave":
		id, hasID := strings.CutPrefix(line.Message, RemovedIDPrefix)
		return isTarget && (!hasID || id == node.NodeID)
	case "recover": // a recovery removes every node except the one that it starts from
		return !isTarget
	}
	return false
}
