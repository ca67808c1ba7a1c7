package history

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

const hash = "sha256$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"

// client returns a client document with a secret hash, which must never reach the
// history.
func client(t testing.TB, id string, revision uint64) *store.Doc {
	t.Helper()
	c, err := store.CompleteClient(nil, "acme", id, fmt.Appendf(nil, `{"client_name":"<%d>","grant_types":["client_credentials"]}`, revision))
	if err != nil {
		t.Fatal(err)
	}
	c.UID = "0198f0c2-6a1e-7c3b-9a55-0d1f5b7d2f10"
	c.Meta = store.Meta{CreateRevision: 1, Revision: revision, CreatedAt: 1, UpdatedAt: 1, UpdatedBy: "unix/0"}
	c.Secrets = []store.Secret{{ID: "s1", State: "active", Hint: "...k1Aa", CreatedAt: 1, Hash: hash}}
	d, err := store.NewDoc(store.ClientPath("acme", id), store.Encode(c))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// past generates the effects of random commands, as a node's state machine would
// report them.
type past struct {
	t       testing.TB
	rand    *rand.Rand
	state   Point
	clients map[string]*store.Doc
	effects []*Effect
}

func newPast(t testing.TB, seed uint64) *past {
	return &past{t: t, rand: rand.New(rand.NewPCG(seed, 1)), state: Point{Digest: "0000000000000000"}, clients: map[string]*store.Doc{}}
}

// advance generates the next command, which changes up to three clients.
func (p *past) advance() *Effect {
	next := Point{Revision: p.state.Revision + 1, Digest: fmt.Sprintf("%016x", p.rand.Uint64())}
	if p.rand.IntN(20) == 0 {
		next.Revision += 10 // a restore makes the revision jump
	}
	e := &Effect{
		Command: &mutation.Command{ID: fmt.Sprint("r-", next.Revision), Op: "apply", Actor: "operator/ana", Time: store.TimeOf(base.Add(time.Duration(next.Revision) * time.Second))},
		Index:   next.Revision + 5,
		Before:  p.state,
		After:   next,
	}
	for i := range p.rand.IntN(4) {
		id := fmt.Sprintf("c%d%d", i, p.rand.IntN(3))
		now := client(p.t, id, next.Revision)
		if p.clients[id] != nil && p.rand.IntN(4) == 0 {
			now = nil
		}
		e.Documents = append(e.Documents, Document{Path: store.ClientPath("acme", id), Old: p.clients[id], New: now})
		p.clients[id] = now
	}
	p.state = next
	p.effects = append(p.effects, e)
	return e
}

var base = time.Date(2026, 12, 22, 9, 0, 0, 0, time.UTC)

// changes returns the changes that an unfiltered query after the given point must
// return.
func (p *past) changes(after Point) (all []string) {
	for _, e := range p.effects {
		if e.After.Revision <= after.Revision {
			continue
		}
		if len(e.Documents) == 0 {
			all = append(all, e.After.String()+" ")
		}
		for _, d := range e.Documents {
			all = append(all, e.After.String()+" "+nameOf(d.Path))
		}
	}
	return all
}

// names formats changes in the same way as past.changes.
func names(changes []Change) (all []string) {
	for _, c := range changes {
		all = append(all, c.Point.String()+" "+c.Object)
	}
	return all
}

// readAll pages through all changes after the given point.
func readAll(t testing.TB, r *Record, after Point) (changes []Change, holes []Hole) {
	t.Helper()
	q := Query{After: after, Most: 1 + int(after.Revision)%70}
	for {
		p, err := r.Page(context.Background(), q)
		if err != nil {
			t.Fatal(err)
		}
		changes, holes = append(changes, p.Changes...), append(holes, p.Holes...)
		if !p.More {
			return changes, holes
		}
		if p.Next == q.After && p.Skip <= q.Skip {
			t.Fatalf("the page after %s, %d is itself", q.After, q.Skip)
		}
		q.After, q.Skip = p.Next, p.Skip
	}
}

func options(t testing.TB) Options {
	return Options{Dir: t.TempDir() + "/history", Keep: time.Hour, Size: 64 << 20, Now: func() time.Time { return base }}
}

func reach(t testing.TB, r *Record, p Point) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	r.Reach(ctx, p)
	if ctx.Err() != nil {
		t.Fatal("the record does not write")
	}
}

// fill copies missing changes from fetch until no more are available.
func fill(t testing.TB, r *Record, fetch Fetch) {
	t.Helper()
	for filled := true; filled; {
		var err error
		filled, err = r.Fill(context.Background(), fetch)
		if err != nil {
			t.Fatal(err)
		}
	}
}

func want(t testing.TB, what string, r *Record, p *past, after Point) {
	t.Helper()
	changes, holes := readAll(t, r, after)
	if len(holes) > 0 {
		t.Fatalf("%s: holes %v", what, holes)
	}
	if got, want := names(changes), p.changes(after); !slices.Equal(got, want) && len(got)+len(want) > 0 {
		t.Fatalf("%s, after %s:\n got %q\nwant %q", what, after, got, want)
	}
	for _, c := range changes {
		if c.Object == "" {
			continue
		}
		i := slices.IndexFunc(p.effects, func(e *Effect) bool { return e.After == c.Point })
		j := slices.IndexFunc(p.effects[i].Documents, func(d Document) bool { return nameOf(d.Path) == c.Object })
		d := p.effects[i].Documents[j]
		if !isShown(t, d.Old, c.Before) || !isShown(t, d.New, c.After) {
			t.Fatalf("%s: %s at %s is\n%s\n%s", what, c.Object, c.Point, c.Before, c.After)
		}
	}
}

// isShown reports whether got equals the document d as store.View shows it.
func isShown(t testing.TB, d *store.Doc, got json.RawMessage) bool {
	if d == nil {
		return got == nil
	}
	b, err := store.View(d.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	var want, is any
	return json.Unmarshal(b, &want) == nil && json.Unmarshal(got, &is) == nil && reflect.DeepEqual(want, is)
}
