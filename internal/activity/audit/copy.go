package audit

import "time"

// TypeHandover is logged by a node that has copied the log of a removed member. The message holds
// the copy's last sequence number and hash, so the node's own hash chain also protects the copy.
// To detect a truncated copy, compare them with its copy.json. Even a complete copy may lack the few
// records that the member wrote after it was taken.
const TypeHandover = "audit.handover"

// Copy describes a node's copy of another member's log. The audit records are stored verbatim, so
// their hash chain can be verified like the original.
type Copy struct {
	// ID and Name identify the member that wrote the log.
	ID   string `json:"id"`
	Name string `json:"name"`

	// Last, Hash and Until are the sequence number, hash and time of the last audit record.
	Last  uint64    `json:"last"`
	Hash  string    `json:"hash"`
	Until time.Time `json:"until"`

	// Complete reports that the copy was up to date when the member was removed, and is not damaged.
	Complete bool `json:"complete"`

	// Damaged reports that the files no longer match what was stored, for example after a truncation.
	Damaged bool `json:"damaged,omitempty"`
}
