package load

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/histories"
)

// Archive is a saved state that can be restored.
type Archive struct {
	Bytes    []byte
	Revision uint64
	Index    uint64
	Docs     map[string]histories.Doc

	requests map[string]*store.Record // the cluster's deduplication records, by request ID
}

// Save downloads an archive of the current state from the first server that
// responds.
func Save(ctx context.Context, servers ...string) (*Archive, error) {
	conn := rpc.NewClient(rpc.Options{Servers: servers})
	defer conn.Close()
	var b bytes.Buffer
	if _, err := conn.Snapshot(ctx, &b); err != nil {
		return nil, err
	}

	read, err := snapshot.Read(bytes.NewReader(b.Bytes()), snapshot.Limits{})
	if err != nil {
		return nil, err
	}
	a := &Archive{Bytes: b.Bytes(), Revision: read.Manifest.Revision, Index: read.Manifest.Index}
	a.Docs, a.requests, err = histories.Archived(read.Image)
	return a, err
}

// save is like [Save], but fails the test on an error.
func save(t testing.TB, servers string) *Archive {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
	defer cancel()
	a, err := Save(ctx, strings.Split(servers, ",")...)
	if err != nil {
		t.Fatalf("save an archive: %v", err)
	}
	return a
}

// Open returns a ledger that starts from the cluster's current state.
func Open(t testing.TB, c *live.Cluster) *Ledger {
	t.Helper()
	a := save(t, c.Servers(0))
	return NewLedger(a.Revision, a.Docs)
}

// Check compares the acknowledged writes with the files of every node, with an
// archive and with the request table. It fails the test if there are findings,
// including those of readers. No writes may run concurrently.
func (l *Ledger) Check(t testing.TB, c *live.Cluster) *Archive {
	t.Helper()
	for range 10 {
		files, st := c.Still()
		a := save(t, c.Servers(0))
		if a.Revision != st.Nodes[0].Revision {
			continue // a write whose client gave up has committed late
		}

		shown, err := histories.Files(files)
		if err != nil {
			t.Fatal(err)
		}
		l.play(a)
		checkFiles(l.Findings, files, st.Nodes[0].Digest)
		l.state.compare("the files", shown)
		l.state.compare("an archive", a.Docs)
		l.report(t)
		return a
	}
	t.Fatal("the state keeps changing although no client writes")
	return nil
}

// CheckState is like [Ledger.Check], but it skips the files and takes the
// archive from n. Use it when a node cannot write its files.
func (l *Ledger) CheckState(t testing.TB, n *live.Node) {
	t.Helper()
	a := save(t, n.Server())
	l.play(a)
	l.state.compare("an archive of node "+n.Name, a.Docs)
	l.report(t)
}

// play replays the operations since the last check.
func (l *Ledger) play(a *Archive) {
	l.mu.Lock()
	ops := l.ops
	l.ops = nil
	l.mu.Unlock()
	l.state.play(ops, a.requests, a.Revision)
}

// Unanswered returns the number of writes that got no response and have not
// taken effect.
func (l *Ledger) Unanswered() int { return len(l.state.open) }

func (l *Ledger) report(t testing.TB) {
	t.Helper()
	if l.Findings.Total() > 0 {
		t.Errorf("the ledger found violations: %s\n%s", l.Findings, l.Findings.Details())
	}
}
