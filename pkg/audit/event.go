// Package audit writes a node's audit log: who requested what, and with which result.
//
// The log consists of files of JSON lines, one line for each event. Lines are only
// added, and each has the hash of the line before. So a change of a line or a missing
// one in the middle is found; Verify lists the rest. Lines have names and results
// but never the content of documents. Package rpc decides what is recorded, and "cpctl
// audit" shows it.
package audit

import "time"

// Event is the caller's part of a line. It has only names, numbers and codes, so that
// no document or secret can get into the log.
type Event struct {
	Actor     string // unix/0, operator/ana@acme, node/n1, system
	Serial    string // of the actor's certificate; empty for the socket
	Source    string // "unix", the address of the caller, or "log" for what a command of many objects has changed
	RequestID string
	Type      string // client.create, restore, key.export
	Target    string // client/acme/web, node/n2
	Index     uint64 // of the log entry with the change, 0 if there is none
	Revision  uint64 // of the state after the change
	Result    string // one of the results below, or the code of the error
	Message   string // short text of the error; names, if the source is "log"

	// TenantUID identifies the tenant that the event belongs to. It is empty if there is none.
	TenantUID string

	Time time.Time // when it happened; now if zero
}

// Results without an error. An error has its code as the result: denied, conflict,
// unavailable, or unknown_outcome.
const (
	OK        = "ok"
	Replayed  = "replayed"  // repeated request with the answer of the first one
	Unchanged = "unchanged" // nothing to change
	DryRun    = "dry_run"   // checked only
	Asked     = "asked"     // not carried out yet: see --audit-required
)

// Events of the log itself and of its node.
const (
	TypeStart     = "node.start"      // the node has started
	TypeLost      = "audit.lost"      // lines could not be written; the message has their number
	TypeRecovered = "audit.recovered" // an incomplete end was cut off after a crash
	TypeReopened  = "audit.reopened"  // the newest file was moved, removed or replaced; the message has the numbers of its lines
)

// systemActor is the actor of events that no caller has caused.
const systemActor = "system"
