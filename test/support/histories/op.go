package histories

import (
	"fmt"
	"time"
)

// Kind is what an operation does to a document.
type Kind string

const (
	Create  Kind = "create"
	Update  Kind = "update"
	Delete  Kind = "delete"
	Rotate  Kind = "rotate"  // adds a key to a keyset, or replaces a client's secret
	Restore Kind = "restore" // replaces all documents with those of an archive
	Read    Kind = "read"
)

// Said is the outcome of an operation, as the client saw it.
type Said string

const (
	Done        Said = "done"
	Unchanged   Said = "unchanged"   // the write was a no-op
	Exists      Said = "exists"      // rejected: the document exists
	NotFound    Said = "not found"   // the document does not exist
	Conflict    Said = "conflict"    // rejected: the revision does not match
	Unavailable Said = "unavailable" // certainly had no effect
	Unknown     Said = "unknown"     // no response: may take effect at any later time, or never
)

// Mode is the consistency level of a read.
type Mode string

const (
	Newest   Mode = ""          // linearizable
	MinIndex Mode = "min index" // reflects the same client's writes
	Stale    Mode = "stale"     // the node's local state
)

// Doc is the observed state of a document. The zero value means that it does
// not exist.
type Doc struct {
	There    bool   `json:"there"`
	Revision uint64 `json:"revision,omitempty"` // 0 after an unanswered write
	Value    string `json:"value,omitempty"`    // label set by the last write
	Keys     int    `json:"keys,omitempty"`     // number of keys in a keyset

	// Created and UID distinguish a document from an earlier one with the same
	// name. The linearizability check ignores them.
	Created uint64 `json:"created,omitempty"` // the revision that created the document
	UID     string `json:"uid,omitempty"`
}

// content returns d without Created and UID.
func (d Doc) content() Doc {
	d.Created, d.UID = 0, ""
	return d
}

func (d Doc) String() string {
	switch {
	case !d.There:
		return "none"
	case d.Keys > 0:
		return fmt.Sprintf("%d keys at %s", d.Keys, revision(d.Revision))
	}
	return fmt.Sprintf("%s at %s", d.Value, revision(d.Revision))
}

func revision(r uint64) string {
	if r == 0 {
		return "an unknown revision"
	}
	return fmt.Sprint(r)
}

// Op is an operation as its client saw it. Times are monotonic, and relative to
// the start of the run.
type Op struct {
	Client string        `json:"client"`
	Node   string        `json:"node"` // target of the last attempt
	Doc    string        `json:"doc"`  // path; empty for a restore
	Kind   Kind          `json:"kind"`
	Mode   Mode          `json:"mode,omitempty"`
	ID     string        `json:"id,omitempty"`    // request ID, shared by all attempts
	Value  string        `json:"value,omitempty"` // label that a write sets
	If     uint64        `json:"if,omitempty"`    // expected revision; 0 means any
	Call   time.Duration `json:"call"`
	Return time.Duration `json:"return,omitempty"` // time of the last response

	Said     Said   `json:"said"`
	Why      string `json:"why,omitempty"`      // error message
	Replayed bool   `json:"replayed,omitempty"` // an earlier attempt took effect
	Revision uint64 `json:"revision,omitempty"` // revision of the write, or of the state that was read; 0 if unknown
	Index    uint64 `json:"index,omitempty"`    // log index that goes with Revision
	Found    Doc    `json:"found,omitzero"`     // the document that was returned or restored

	Archive map[string]Doc `json:"-"`               // for a restore: the archived documents, by path
	Saved   uint64         `json:"saved,omitempty"` // for a restore: the revision of the archive
}

// Writes reports whether the operation is a write.
func (o *Op) Writes() bool { return o.Kind != Read }

// String describes the operation and its outcome in one line.
func (o *Op) String() string {
	s := string(o.Kind)
	if o.Mode != Newest {
		s = string(o.Mode) + " " + s
	}
	if o.Doc != "" {
		s += " " + o.Doc
	}
	if o.Value != "" {
		s += " := " + o.Value
	}
	if o.If > 0 {
		s += fmt.Sprintf(" if at %d", o.If)
	}
	s += fmt.Sprintf(" (%s through %s, %s): %s", o.Client, o.Node, o.span(), o.Said)
	switch {
	case o.Kind == Read && o.Said == Done:
		s += fmt.Sprintf(", %s, from revision %d", o.Found, o.Revision)
	case o.Revision > 0:
		s += fmt.Sprintf(" at %d", o.Revision)
	}
	if o.Replayed {
		s += ", replayed"
	}
	return s
}

func (o *Op) span() string {
	if o.Said == Unknown {
		return fmt.Sprintf("%.3fs on", o.Call.Seconds())
	}
	return fmt.Sprintf("%.3fs to %.3fs", o.Call.Seconds(), o.Return.Seconds())
}
