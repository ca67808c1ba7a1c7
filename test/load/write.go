package load

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/histories"
)

// Client carries out changes: an rpc.Client, or a Command.
type Client interface {
	Write(context.Context, *mutation.Request) (*mutation.Answer, error)
}

// Write is a change and the request that asks for it. It may be sent more than once.
type Write struct {
	Op      *histories.Op
	Request *mutation.Request

	failed bool // an attempt was not answered, or not done
	open   bool // readers may see its effect
}

// Begin notes a change that a client asks for from now on.
func (l *Ledger) Begin(client string, req *mutation.Request) *Write {
	o := &histories.Op{Client: client, Doc: RefOf(req).Path(), Kind: kinds[mutation.OutcomeOf(req.Op)], Value: valueOf(req)}
	if req.IfRevision != nil {
		o.If = *req.IfRevision
	}
	return &Write{Op: l.Ask(o), Request: req}
}

var kinds = map[mutation.Outcome]histories.Kind{mutation.Created: histories.Create, mutation.Updated: histories.Update,
	mutation.Deleted: histories.Delete, mutation.Rotated: histories.Rotate}

// RefOf names the document that a request changes.
func RefOf(req *mutation.Request) store.Ref {
	kind, _, _ := strings.Cut(string(req.Op), ".")
	switch kind {
	case "tenant":
		return store.Ref{Kind: kind, Tenant: cmp.Or(req.Name, req.Tenant)}
	case "key":
		return store.Ref{Kind: "keyset", Tenant: req.Tenant}
	}
	return store.Ref{Kind: kind, Tenant: req.Tenant, Name: req.Name}
}

// Patch encodes the fields of a request's patch. It panics if they cannot be encoded as JSON.
func Patch(fields map[string]any) json.RawMessage {
	b, err := json.Marshal(fields)
	if err != nil {
		panic(err)
	}
	return b
}

// valueOf is the label by which a document tells who wrote it; "" if the request sets
// none.
func valueOf(req *mutation.Request) string {
	var p struct {
		Labels map[string]any `json:"labels"`
	}
	_ = json.Unmarshal(req.Patch, &p) // there is none in a delete or a rotation
	value, _ := p.Labels[histories.Label].(string)
	return value
}

// Send sends a write, perhaps not for the first time, and notes what came of it. An
// answer from an outage proves nothing: the same request is sent again.
func (l *Ledger) Send(ctx context.Context, c Client, w *Write) (*mutation.Answer, error) {
	if !w.open {
		w.open = true
		l.expect(w.Op)
	}
	for {
		sent := l.sending()
		a, err := c.Write(ctx, w.Request)
		if l.answered(sent, w, a, err) || ctx.Err() != nil {
			return a, err
		}
	}
}

// Made notes a change that the test itself has made, with a command of its own.
func (l *Ledger) Made(req *mutation.Request, revision uint64) {
	w := l.Begin("the test", req)
	l.expect(w.Op)
	l.answered(l.sending(), w, &mutation.Answer{Outcome: mutation.OutcomeOf(req.Op), Revision: revision, Published: true}, nil)
}

// answered notes the answer to a write. It returns false if an outage came between:
// then the answer proves nothing.
func (l *Ledger) answered(sent int, w *Write, a *mutation.Answer, err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.countsLocked(sent) {
		return false
	}

	o := w.Op
	o.ID, o.Return = w.Request.ID, l.Now()
	if err != nil {
		o.Said, o.Why = l.refusalLocked(o, err, w.failed), err.Error()
		w.failed = true
	} else {
		o.Said, o.Why, o.Index, o.Replayed = histories.Done, "", a.Index, a.Replayed
		if a.Outcome == mutation.Unchanged {
			o.Said = histories.Unchanged
		}
	}

	if o.Said == histories.Done {
		o.Revision = a.Revision
		l.shownLocked(o, a)
		l.changedLocked(o)
		if !a.Published {
			l.hidden++
		}
	}
	if o.Said != histories.Unknown {
		w.open = false
		l.expected.settle(o)
	}
	return true
}

// refusalLocked is what an error says of a write. That a later attempt was certainly not
// made says nothing of the first.
func (l *Ledger) refusalLocked(o *histories.Op, err error, failedBefore bool) histories.Said {
	said := SaidOf(err)
	if said == "" || o.Kind == histories.Restore && (said == histories.Exists || said == histories.NotFound) {
		l.Findings.Add(Wrong, "%s: this was to be done, refused, or not be known: %v", o, err)
		said = histories.Unavailable
	}
	if said != histories.Unavailable {
		return said
	}

	l.refused++
	if failedBefore {
		return histories.Unknown
	}
	return said
}

// shownLocked notes the document that a write was answered with.
func (l *Ledger) shownLocked(o *histories.Op, a *mutation.Answer) {
	if o.Kind == histories.Delete || len(a.Document) == 0 || a.Changed {
		return
	}
	d, err := histories.Seen(a.Document)
	if err != nil || d.Revision != o.Revision || o.Value != "" && d.Value != o.Value {
		l.Findings.Add(Wrong, "%s: answered with %s, %v", o, d, err)
		return
	}
	o.Found = d
}

// SaidOf is what an error says of an operation, "" if it should not be.
func SaidOf(err error) histories.Said {
	for _, e := range []struct {
		class error
		said  histories.Said
	}{
		{store.ErrExists, histories.Exists},
		{store.ErrNotFound, histories.NotFound},
		{store.ErrConflict, histories.Conflict},
		{store.ErrUnavailable, histories.Unavailable},
		{store.ErrDenied, histories.Unavailable}, // by a node that was removed
		{store.ErrRefused, histories.Unavailable},
		{store.ErrUnknown, histories.Unknown},
	} {
		if errors.Is(err, e.class) {
			return e.said
		}
	}
	return ""
}
