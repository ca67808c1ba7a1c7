//go:build integration

package load

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/histories"
)

// newClient returns a request that creates a client with a unique ID.
func newClient(writer string, n int) *mutation.Request {
	id := fmt.Sprintf("%s-%d", writer, n)
	return &mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: id,
		Patch: fmt.Appendf(nil, `{"token_endpoint_auth_method":"none","redirect_uris":["https://app.example/cb"],"labels":{"op":%q}}`, id)}
}

// Commands and RPC clients keep writing while nodes are killed. Neither the
// ledger nor the readers find a violation.
func TestWritersContinueWhileNodesAreKilled(t *testing.T) {
	c := live.Found(t, 3)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	w := NewWriters(t, Open(t, c))
	paths := []string{acme, store.ClientPath("acme", "command-0"), store.ClientPath("acme", "rpc-0")}
	readers := Watch(t, w.Ledger, c.Nodes, paths, 1, nil)
	for i, n := range c.Nodes[:2] {
		name := fmt.Sprintf("only-%d", i)
		w.Go(Writer{Name: name, Client: rpc.NewClient(rpc.Options{Servers: []string{n.Server()}}), Only: n,
			Next: func(k int) *mutation.Request { return newClient(name, k) }})
	}
	for name, client := range map[string]Client{"command": Command{c.Dir, c.Servers(0)}, "rpc": rpc.NewClient(rpc.Options{Servers: strings.Split(c.Servers(1), ",")})} {
		w.Go(Writer{Name: name, Client: client, Next: func(k int) *mutation.Request { return newClient(name, k) }})
	}
	for _, n := range []*live.Node{c.Leader(), c.Nodes[0]} {
		w.More(t, 10)
		n.Kill()
		n.Start()
		c.Await(n)
	}
	w.More(t, 10)
	w.Stop()
	w.Check(t, c)
	for _, r := range readers {
		if seen := r.Seen(); seen.Moved == 0 {
			t.Errorf("the reader %s saw no change: %s", r.Name, seen)
		}
	}
}

// faultyCluster is a fake that acknowledges every write, but may lose or repeat
// it.
type faultyCluster struct {
	mu       sync.Mutex
	revision uint64
	docs     map[string]histories.Doc
	requests map[string]*store.Record
	faults   func(n uint64, path string) (lose, double bool)
}

func (p *faultyCluster) Write(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.revision++
	req.ID = fmt.Sprint(p.revision)
	path := RefOf(req).Path()
	a := &mutation.Answer{Outcome: mutation.OutcomeOf(req.Op), Revision: p.revision, Published: true}
	p.requests[req.ID] = &store.Record{Op: string(req.Op), Revision: p.revision, Names: []string{path}}
	p.docs[path] = histories.Doc{There: true, Revision: p.revision, Value: valueOf(req), Created: p.revision}
	lose, double := p.faults(p.revision, path)
	if lose {
		delete(p.docs, path)
	}
	if double {
		p.revision++
		p.docs[path] = histories.Doc{There: true, Revision: p.revision, Value: valueOf(req), Created: p.revision}
	}
	return a, nil
}

func TestLedgerDetectsLostAndDuplicateWrites(t *testing.T) {
	for _, tt := range []struct {
		name         string
		lose, double uint64
		want         string
	}{
		{"an honest one", 0, 0, "lost 0, doubled 0"},
		{"one that loses a write", 17, 0, "lost 1, doubled 0"},
		{"one that makes a write twice", 0, 17, "lost 0, doubled 2"}, // the ledger finds an extra revision, and a document that is too new
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := &faultyCluster{docs: map[string]histories.Doc{}, requests: map[string]*store.Record{}}
			p.faults = func(n uint64, _ string) (bool, bool) { return n == tt.lose, n == tt.double }
			w := NewWriters(t, NewLedger(0, nil))
			for i := range 4 {
				name := fmt.Sprintf("w%d", i)
				w.Go(Writer{Name: name, Client: p, Next: func(n int) *mutation.Request {
					if n == 10 {
						return nil
					}
					return newClient(name, n)
				}})
			}
			w.Wait()
			if got, _ := w.Acknowledged(); got != 40 {
				t.Errorf("%d changes were acknowledged, want 40", got)
			}
			w.play(&Archive{Revision: p.revision, requests: p.requests})
			w.state.compare("the cluster", maps.Clone(p.docs))
			if got := w.Findings.String(); !strings.HasPrefix(got, tt.want+",") {
				t.Errorf("found %s, want %s\n%s", got, tt.want, w.Findings.Details())
			}
		})
	}
}

// A response is ignored if its request overlapped an outage.
func TestLedgerIgnoresResponsesDuringOutage(t *testing.T) {
	for _, tt := range []struct {
		name          string
		before, after int // number of calls to Outage before the request, and before the response
		want          bool
	}{
		{"none", 0, 0, true},
		{"one that is over", 2, 0, true},
		{"one that lasts", 1, 0, false},
		{"one that begins", 0, 1, false},
		{"one that comes and goes", 0, 2, false},
		{"one that ends", 1, 1, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := NewLedger(0, nil)
			w := l.Begin("a client", newClient("a", 0))
			l.expect(w.Op)
			for range tt.before {
				l.Outage()
			}
			sent := l.sending()
			for range tt.after {
				l.Outage()
			}
			got := l.answered(sent, w, &mutation.Answer{Outcome: mutation.Created, Revision: 1}, nil)
			if count, _ := l.Acknowledged(); got != tt.want || (count == 1) != tt.want {
				t.Errorf("it counts: %v, acknowledged %d; want %v", got, count, tt.want)
			}
		})
	}
}

// A long run can rotate one tenant's keys more often than a keyset allows.
func TestWritersContinueWhenAKeysetIsFull(t *testing.T) {
	c := live.Found(t, 1)
	c.Must(c.Servers(0), "tenant", "create", "acme", "--set", "key_policy.alg=EdDSA")
	c.Must(c.Servers(0), "key", "rotate", "-t", "acme")
	w := NewWriters(t, Open(t, c))
	const room, rotations = 62, 65 // the keyset starts with two keys
	w.Go(Writer{
		Name:    "rotator",
		Client:  rpc.NewClient(rpc.Options{Servers: []string{c.Nodes[0].Server()}}),
		Accepts: Refusals,
		Next: func(n int) *mutation.Request {
			if n == rotations {
				return nil
			}
			return &mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: "acme"}
		},
	})
	w.Wait()
	w.Check(t, c)

	acknowledged, _ := w.Acknowledged()
	assert.Equal(t, room, acknowledged, "acknowledged rotations")
	assert.Equal(t, rotations-room, w.Refused(), "refused rotations")

	otherError := store.Invalid("keyset/acme", []store.Field{{Path: "keys", Message: "has 2 active keys; exactly one is required"}})
	assert.Empty(t, SaidOf(otherError), "the outcome of any other invalid keyset")
	assert.False(t, accepted(otherError, Refusals), "whether writers accept any other invalid keyset")
}
