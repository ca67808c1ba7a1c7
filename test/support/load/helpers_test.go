//go:build integration

package load

import (
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/histories"
)

func TestMain(m *testing.M) { live.Main(m) }

var (
	web  = store.ClientPath("acme", "web")
	acme = store.TenantPath("acme")
	keys = store.KeysetPath("acme")
)

// op returns an operation that succeeded at a revision.
func op(kind histories.Kind, path, value string, revision uint64) histories.Op {
	return histories.Op{Client: "a client", Doc: path, Kind: kind, Value: value, Revision: revision, Said: histories.Done}
}

func create(value string, revision uint64) histories.Op {
	return op(histories.Create, web, value, revision)
}
func update(value string, revision uint64) histories.Op {
	return op(histories.Update, web, value, revision)
}
func remove(revision uint64) histories.Op { return op(histories.Delete, web, "", revision) }
func rotate(revision uint64) histories.Op { return op(histories.Rotate, keys, "", revision) }
func tenant(revision uint64) histories.Op { return op(histories.Create, acme, "", revision) }

// read returns a read of the state at the given revision. The document that it found was
// created at revision 1. The parameter at is the revision of its last change.
func read(value string, at, revision uint64) histories.Op {
	o := op(histories.Read, web, "", revision)
	o.Found = histories.Doc{There: true, Revision: at, Value: value, Created: 1}
	return o
}

// withOutcome returns o with a different outcome.
func withOutcome(o histories.Op, s histories.Said) histories.Op {
	o.Said, o.Revision = s, 0
	return o
}

// ifRevision returns o as a conditional write.
func ifRevision(revision uint64, o histories.Op) histories.Op {
	o.If = revision
	return o
}

// answered returns o with the document's create revision and UID in its
// response.
func answered(o histories.Op, created uint64, uid string) histories.Op {
	o.Found = histories.Doc{There: true, Revision: o.Revision, Value: o.Value, Created: created, UID: uid}
	return o
}

// identify gives each write an id.
func identify(ops []histories.Op) (out []*histories.Op) {
	for i := range ops {
		o := ops[i]
		if o.Writes() {
			o.ID = fmt.Sprintf("%s-%s-%s", o.Kind, o.Doc, o.Value)
		}
		out = append(out, &o)
	}
	return out
}

// requestTable returns the request table of a cluster that has applied ops.
func requestTable(ops ...*histories.Op) map[string]*store.Record {
	table := map[string]*store.Record{}
	for _, o := range ops {
		if o.Writes() && o.Said == histories.Done {
			table[o.ID] = &store.Record{Op: string(o.Kind), Revision: o.Revision, Names: []string{o.Doc}}
		}
	}
	return table
}
