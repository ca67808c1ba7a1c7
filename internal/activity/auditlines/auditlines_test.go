package auditlines

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// recorded writes events to a new audit log, verifies it, and returns its lines.
func recorded(t *testing.T, events []audit.Event) []*audit.Line {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "audit")
	l := audit.Open(audit.Options{Dir: dir, Node: "n1"})
	for _, e := range events {
		l.Record(e)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	chain, err := audit.Verify(dir)
	require.NoError(t, err)
	require.Nil(t, chain.Fault)
	require.Equal(t, uint64(len(events)), chain.Lines, "Lines")

	b, err := os.ReadFile(filepath.Join(dir, "audit.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	var lines []*audit.Line
	for text := range strings.Lines(string(b)) {
		line := new(audit.Line)
		if err := json.Unmarshal([]byte(text), line); err != nil || len(text) > 64<<10 {
			t.Fatalf("a line of %d bytes: %v", len(text), err)
		}
		lines = append(lines, line)
	}
	return lines
}

// A change to thousands of objects takes only a few lines, which list every name and
// form a valid hash chain.
func TestLargeApplyLogsEveryChangedObject(t *testing.T) {
	const clients = 5000
	var want []string
	var documents []history.Document
	for i := range clients {
		ref := store.Ref{Kind: "client", Tenant: "initech", Name: fmt.Sprintf("client-with-a-longer-name-%04d", i)}
		documents = append(documents, history.Document{Path: ref.Path()})
		want = append(want, ref.String())
	}
	for _, path := range []string{"keys/initech/jwks.json", store.KeysetPath("initech"), store.TenantPath("initech")} {
		documents = append(documents, history.Document{Path: path})
	}

	at := time.Date(2026, 12, 20, 14, 2, 0, 0, time.UTC)
	command := &mutation.Command{ID: "r-1", Op: "apply", Actor: "operator/ci", Time: store.TimeOf(at), Mutations: []mutation.Mutation{{Kind: mutation.SysChange}}}
	events := Changes(&history.Effect{Command: command, Documents: documents})
	lines := recorded(t, events)
	if len(lines) < 5 || len(lines) > 10 {
		t.Errorf("%d lines for %d clients", len(lines), clients)
	}
	var got, others []string
	for _, l := range lines {
		assert.Equal(t, "operator/ci", l.Actor, "line %+v", l)
		assert.Equal(t, "r-1", l.RequestID, "line %+v", l)
		assert.True(t, l.Time.Equal(at), "line %+v, want the time %s", l, at)
		assert.Equal(t, "apply", Operation(l), "line %+v", l)
		if l.Target == "client/initech/*" {
			got = append(got, Names(l)...)
		} else {
			others = append(others, l.Target)
		}
	}
	if !slices.Equal(got, want) || !slices.Equal(others, []string{"keyset/initech", "tenant/initech"}) {
		t.Errorf("%d names, and %q", len(got), others)
	}

	command.Op = "tenant.create" // the request's own audit line already names the tenant
	if left := Changes(&history.Effect{Command: command, Documents: []history.Document{{Path: store.TenantPath("initech")}}}); len(left) > 0 {
		t.Errorf("got %+v", left)
	}
}

func TestFilterMatchesLines(t *testing.T) {
	many := &audit.Line{Actor: "operator/ci@acme", Type: "client.delete", Target: "client/acme/*", Source: Source, Message: "apply: client/acme/a client/acme/b"}
	call := &audit.Line{Actor: "unix/0", Type: "tenant.delete", Target: "tenant/acme", Message: "a: client/acme/c"}
	apply := &audit.Line{Actor: "operator/ana", Type: "apply", Target: "owner/acme"}
	key := &audit.Line{Actor: "operator/ana", Type: "key.revoke", Target: "key/globex/KID", Time: time.Unix(100, 0)}
	for _, c := range []struct {
		find  Filter
		wants []*audit.Line
	}{
		{Filter{}, []*audit.Line{many, call, apply, key}},
		{Filter{Objects: []string{"client/acme/a"}}, []*audit.Line{many, call}}, // deleting the tenant also deleted the client
		{Filter{Objects: []string{"client/acme/c"}}, []*audit.Line{call}},
		{Filter{Objects: []string{"client/acme/*"}}, []*audit.Line{call}},
		{Filter{Tenant: "acme"}, []*audit.Line{many, call}},
		{Filter{Tenant: "globex"}, []*audit.Line{key}},
		{Filter{By: "ci"}, []*audit.Line{many}},
		{Filter{By: "operator/ci"}, []*audit.Line{many}},
		{Filter{By: "operator/ci@acme"}, []*audit.Line{many}},
		{Filter{By: "operator"}, nil},
		{Filter{By: "0"}, []*audit.Line{call}},
		{Filter{Types: []string{"client"}}, []*audit.Line{many}},
		{Filter{Types: []string{"client.*", "apply"}}, []*audit.Line{many, apply}},
		{Filter{Types: []string{"client.delete"}}, []*audit.Line{many}},
		{Filter{Types: []string{"delete"}}, []*audit.Line{many, call}},
		{Filter{Types: []string{"client.del"}}, nil},
		{Filter{Until: time.Unix(99, 0)}, []*audit.Line{many, call, apply}},
	} {
		var got []*audit.Line
		for _, l := range []*audit.Line{many, call, apply, key} {
			if !c.find.Match(l) {
				continue
			}
			got = append(got, l)
			if b, err := json.Marshal(l); err != nil || !c.find.Sieve("")(b) {
				t.Errorf("%+v matches %s, and would never get there: %v", c.find, b, err)
			}
		}
		if !slices.Equal(got, c.wants) {
			t.Errorf("%+v finds %d lines, want %d", c.find, len(got), len(c.wants))
		}
	}
}
