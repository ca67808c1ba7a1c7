package histories

import (
	"fmt"
	"time"
)

const web = "tenants/acme/clients/web.json"

// at returns o as an operation on the document web, with start and end times in
// milliseconds.
func at(call, answer int, o Op) *Op {
	o.Doc, o.Call, o.Return = web, time.Duration(call)*time.Millisecond, time.Duration(answer)*time.Millisecond
	if o.Kind == Restore {
		o.Doc = ""
	}
	if o.Client == "" {
		o.Client = "a client"
	}
	if o.Node == "" {
		o.Node = "n1"
	}
	if o.Said == "" {
		o.Said = Done
	}
	if o.Writes() {
		o.ID = fmt.Sprintf("%s-%s-%d", o.Kind, o.Value, call)
	}
	return &o
}

func create(value string, revision uint64) Op {
	return Op{Kind: Create, Value: value, Revision: revision}
}

func update(value string, revision uint64) Op {
	return Op{Kind: Update, Value: value, Revision: revision}
}

func updateIf(given uint64, value string, revision uint64) Op {
	return Op{Kind: Update, If: given, Value: value, Revision: revision}
}

func remove(revision uint64) Op { return Op{Kind: Delete, Revision: revision} }

func rotate(revision uint64) Op { return Op{Kind: Rotate, Revision: revision} }

// read returns a read that found value, with both the document and the state at
// the given revision.
func read(value string, revision uint64) Op {
	return Op{Kind: Read, Found: Doc{There: true, Revision: revision, Value: value}, Revision: revision}
}

func readKeys(keys int, revision uint64) Op {
	return Op{Kind: Read, Found: Doc{There: true, Revision: revision, Keys: keys}, Revision: revision}
}

func restore(archived Doc, revision uint64) Op {
	return Op{Kind: Restore, Revision: revision, Archive: map[string]Doc{web: archived}}
}

// withOutcome returns o with a different outcome.
func (o Op) withOutcome(s Said) Op {
	if o.Said = s; s != Done {
		o.Revision = 0
	}
	return o
}

var readNothing = Op{Kind: Read, Said: NotFound}
