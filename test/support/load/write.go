package load

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/histories"
)

// Client sends writes. It is implemented by [rpc.Client] and [Command].
type Client interface {
	Write(context.Context, *mutation.Request) (*mutation.Answer, error)
}

// Write is a request and its entry in the ledger. It may be sent more than
// once.
type Write struct {
	Op      *histories.Op
	Request *mutation.Request

	failed bool // an earlier attempt returned an error
	open   bool // readers may see its effect
}

// Begin records the start of a client's write.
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

// valueOf returns the label that identifies the write in its document, or "".
func valueOf(req *mutation.Request) string {
	var p struct {
		Labels map[string]any `json:"labels"`
	}
	_ = json.Unmarshal(req.Patch, &p) // deletions and rotations have no patch
	value, _ := p.Labels[histories.Label].(string)
	return value
}

// Send sends or resends a write, and records the outcome. It retries if the
// request overlapped an outage.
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

// Made records a write that the test has made without the ledger.
func (l *Ledger) Made(req *mutation.Request, revision uint64) {
	w := l.Begin("the test", req)
	l.expect(w.Op)
	l.answered(l.sending(), w, &mutation.Answer{Outcome: mutation.OutcomeOf(req.Op), Revision: revision, Published: true}, nil)
}

// answered records the response to a write. It records nothing and returns
// false if the request overlapped an outage.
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

// refusalLocked returns the outcome of a write that failed with err. If a retry
// finds the cluster unavailable, the outcome is unknown, because the first
// attempt may have taken effect.
func (l *Ledger) refusalLocked(o *histories.Op, err error, failedBefore bool) histories.Said {
	said := SaidOf(err)
	if said == "" || o.Kind == histories.Restore && (said == histories.Exists || said == histories.NotFound) {
		l.Findings.Add(Wrong, "%s: unexpected error: %v", o, err)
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

// shownLocked checks and records the document in a write's response.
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

// SaidOf maps an error to an outcome. It returns "" for an unexpected error.
func SaidOf(err error) histories.Said {
	for _, e := range []struct {
		class error
		said  histories.Said
	}{
		{store.ErrExists, histories.Exists},
		{store.ErrNotFound, histories.NotFound},
		{store.ErrConflict, histories.Conflict},
		{store.ErrUnavailable, histories.Unavailable},
		{store.ErrDenied, histories.Unavailable}, // a node that was removed returns this error
		{store.ErrRefused, histories.Unavailable},
		{store.ErrUnknown, histories.Unknown},
	} {
		if hasClass(err, e.class) {
			return e.said
		}
	}
	return ""
}

// hasClass is like [errors.Is], but also counts the rotation of a full keyset as [store.ErrRefused].
// The leader reports that limit as invalid input, which is otherwise a bug in a test or a node.
func hasClass(err, class error) bool {
	full := store.Field{Path: "keys", Message: "has 65 unrevoked keys; at most 64 are allowed"}
	if e, ok := errors.AsType[*store.Error](err); ok && class == store.ErrRefused && slices.Equal(e.Fields, []store.Field{full}) {
		return true
	}
	return errors.Is(err, class)
}
