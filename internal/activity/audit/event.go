// Package audit writes a node's audit log: who requested what, and with which result.
//
// The log is a series of append-only JSON Lines files with one line per event. Each line includes
// the hash of the previous line, so a modified or deleted line can be detected; [Verify] describes
// the limits. Lines contain names and results, never the content of documents. The RPC server decides
// which events are logged, and "cpctl audit" displays them.
package audit

import "time"

// Event holds the fields of a line that the caller supplies. It contains only names, numbers and
// codes, which keeps documents and secrets out of the log.
type Event struct {
	Actor     string // such as unix/0, operator/ana@acme, node/n1 or system
	Serial    string // serial of the actor's certificate; empty on the Unix socket
	Source    string // "unix", the caller's address, or "log" for a line that lists the objects changed by a bulk command
	RequestID string
	Type      string // such as client.create, restore or key.export
	Target    string // the affected object or node, such as client/acme/web or node/n2
	Index     uint64 // Raft log index of the change, or 0
	Revision  uint64 // revision after the change
	Result    string // one of the result constants, or an error code
	Message   string // short error message; object names if Source is "log"

	// TenantUID identifies the tenant that the event belongs to. It is empty if there is none.
	TenantUID string

	Time time.Time // defaults to the current time
}

// Values of [Event.Result] for requests that did not fail. A failed request has its error code as
// the result, such as denied, conflict, unavailable or unknown_outcome.
const (
	OK        = "ok"
	Replayed  = "replayed"  // a retry that received the response to the original request
	Unchanged = "unchanged" // nothing to change
	DryRun    = "dry_run"   // validated but not applied
	Asked     = "asked"     // the change was requested but not made yet; logged only with --audit-required
)

// Types of events that concern the node or the log itself.
const (
	TypeStart     = "node.start"      // the node has started
	TypeLost      = "audit.lost"      // lines could not be written; the message gives the count
	TypeRecovered = "audit.recovered" // an incomplete last line was truncated after a crash
	TypeReopened  = "audit.reopened"  // the current file was moved, removed or replaced; the message gives its line range
)

// systemActor is the actor of events that are not caused by a request.
const systemActor = "system"
