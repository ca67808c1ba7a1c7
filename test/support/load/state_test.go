//go:build integration

package load

import (
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/histories"
)

// The ledger detects and classifies each kind of contradiction between the
// responses and the request table.
func TestLedgerDetectsInconsistentResponses(t *testing.T) {
	unknown := withOutcome(update("b", 0), histories.Unknown)
	for _, c := range []struct {
		fact string
		ops  []histories.Op
		done []histories.Op // the request table; nil means the acknowledged writes
		upTo uint64
		want string // "" for no finding
	}{
		{"all is well", []histories.Op{create("a", 1), update("b", 2), read("b", 2, 2), remove(3)}, nil, 3, ""},
		{"a revision that nobody asked for", []histories.Op{create("a", 1), update("b", 3)}, nil, 3, "doubled: revisions 2 to 2 were made"},
		{"and one at the end", []histories.Op{create("a", 1)}, nil, 2, "doubled: revisions 2 to 2 were made"},
		{"a revision used twice", []histories.Op{create("a", 1), update("b", 1)}, nil, 1, "lost: revision 1 was used twice"},
		{"the cluster is behind what it has said", []histories.Op{create("a", 1), update("b", 2)}, nil, 1, "acknowledged was 2"},
		{"a write that the table does not have", []histories.Op{create("a", 1)}, []histories.Op{}, 1, "lost: this was acknowledged, and the request table does not have it"},
		{"a write that took effect twice", []histories.Op{create("a", 1)}, []histories.Op{create("a", 2)}, 2, "doubled: the request table has this at revision 2"},
		{"refused, and done", []histories.Op{withOutcome(create("a", 0), histories.Conflict)}, []histories.Op{create("a", 1)}, 1, "doubled: this was done, at revision 1"},
		{"unavailable, and done", []histories.Op{withOutcome(create("a", 0), histories.Unavailable)}, []histories.Op{create("a", 1)}, 1, "doubled: this was done, at revision 1"},
		{"unknown, and done", []histories.Op{create("a", 1), unknown, read("b", 2, 2)}, []histories.Op{create("a", 1), update("b", 2)}, 2, ""},
		{"unknown, and not done", []histories.Op{create("a", 1), unknown, read("a", 1, 1)}, nil, 1, ""},
		{"created where it is", []histories.Op{create("a", 1), create("b", 2)}, nil, 2, "it was a at 1"},
		{"updated where it is not", []histories.Op{update("a", 1)}, nil, 1, "it was none"},
		{"updated after it was deleted", []histories.Op{create("a", 1), remove(2), update("b", 3)}, nil, 3, "it was none, deleted at 2"},
		{"deleted where it is not", []histories.Op{remove(1)}, nil, 1, "it was none"},
		{"updated at another revision than was given", []histories.Op{create("a", 1), update("b", 2), ifRevision(1, update("c", 3))}, nil, 3, "it was b at 2"},
		{"updated to what it was", []histories.Op{create("a", 1), update("a", 2)}, nil, 2, "it was a at 1"},
		{"an answer with another uid", []histories.Op{answered(create("a", 1), 1, "u1"), answered(update("b", 2), 1, "u2")}, nil, 2, "doubled: "},
		{"an answer that it was created later", []histories.Op{answered(create("a", 1), 1, "u1"), answered(update("b", 2), 2, "u1")}, nil, 2, "lost: "},
		{"a stale read that shows what never was", []histories.Op{create("a", 1), read("z", 1, 1)}, nil, 1, "at revision 1 it was a at 1"},
		{"a stale read of before", []histories.Op{create("a", 1), update("b", 2), read("a", 1, 1)}, nil, 2, ""},
		{"a read that does not tell from when it is", []histories.Op{create("a", 1), read("a", 1, 0)}, nil, 1, ""},
		{"a read of more than there is", []histories.Op{create("a", 1), read("a", 4, 4)}, nil, 1, "shown was more"},
	} {
		t.Run(c.fact, func(t *testing.T) {
			l, ops := NewLedger(0, nil), identify(c.ops)
			table := requestTable(ops...)
			if c.done != nil {
				table = requestTable(identify(c.done)...)
			}
			l.state.play(ops, table, c.upTo)
			if got := l.Findings.Details(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("found %q, want %q", got, c.want)
			}
		})
	}
}

// A rejected request or a no-op in the request table does not count as a
// change.
func TestLedgerIgnoresRejectedAndNoOpRequests(t *testing.T) {
	for _, c := range []struct {
		fact   string
		said   histories.Said
		record *store.Record
	}{
		{"unknown, and refused", histories.Unknown, &store.Record{Revision: 1, Refusal: store.ErrConflict}},
		{"nothing to change", histories.Unchanged, &store.Record{Revision: 1}},
	} {
		l, ops := NewLedger(0, nil), identify([]histories.Op{create("a", 1), withOutcome(update("b", 0), c.said)})
		table := requestTable(ops...)
		table[ops[1].ID] = c.record
		l.state.play(ops, table, 1)
		if l.Findings.Total() > 0 || l.Unanswered() > 0 {
			t.Errorf("%s: %s, %d are open", c.fact, l.Findings.Details(), l.Unanswered())
		}
	}
}

// An unanswered write stays pending until it appears in the request table.
func TestLedgerAllowsUnansweredWriteToCommitLate(t *testing.T) {
	l := NewLedger(0, nil)
	ops := identify([]histories.Op{create("a", 1), withOutcome(update("b", 0), histories.Unknown), update("b", 2), read("b", 2, 2)})
	l.state.play(ops[:2], requestTable(ops[0]), 1)
	if l.Findings.Total() > 0 || l.Unanswered() != 1 {
		t.Errorf("%q, %d open", l.Findings.Details(), l.Unanswered())
	}
	l.state.play(ops[3:], requestTable(ops[0], ops[2]), 2)
	if l.Findings.Total() > 0 || l.Unanswered() != 0 {
		t.Errorf("%q, %d open", l.Findings.Details(), l.Unanswered())
	}
}

// Missing, changed and extra files are all reported.
func TestLedgerDetectsUnexpectedFiles(t *testing.T) {
	before := []histories.Op{tenant(1), answered(create("a", 2), 2, "u1"), rotate(3), rotate(4)}
	removed := append(before[:4:4], remove(5))
	for _, c := range []struct {
		fact string
		ops  []histories.Op
		path string        // the file that differs
		is   histories.Doc // the file's content; zero if it is missing
		want string
	}{
		{"all is well", before, web, histories.Doc{There: true, Revision: 2, Value: "a", Created: 2, UID: "u1"}, ""},
		{"a client is not there", before, web, histories.Doc{}, "lost"},
		{"a system scope is not there", before, store.ScopePath("acme", "openid"), histories.Doc{}, "lost"},
		{"an older revision", before, web, histories.Doc{There: true, Revision: 1, Value: "a", Created: 2, UID: "u1"}, "lost"},
		{"a newer revision", before, web, histories.Doc{There: true, Revision: 3, Value: "a", Created: 2, UID: "u1"}, "doubled"},
		{"another change in its place", before, web, histories.Doc{There: true, Revision: 2, Value: "x", Created: 2, UID: "u1"}, "lost"},
		{"a client that was made again", before, web, histories.Doc{There: true, Revision: 2, Value: "a", Created: 2, UID: "u2"}, "doubled"},
		{"a rotation that took effect twice", before, keys, histories.Doc{There: true, Revision: 4, Created: 3, Keys: 4}, "doubled"},
		{"a rotation that did not stay", before, keys, histories.Doc{There: true, Revision: 4, Created: 3, Keys: 2}, "lost"},
		{"a deletion that did not stay", removed, web, histories.Doc{There: true, Revision: 2, Value: "a"}, "lost"},
		{"a client of nobody", before, store.ClientPath("acme", "app"), histories.Doc{There: true, Revision: 2}, "doubled"},
	} {
		t.Run(c.fact, func(t *testing.T) {
			l, ops := NewLedger(0, nil), identify(c.ops)
			for i, o := range ops { // rotations would otherwise share an ID
				o.ID += string(rune('a' + i))
			}
			l.state.play(ops, requestTable(ops...), uint64(len(ops)))
			shown := maps.Clone(l.state.docs)
			if shown[c.path] = c.is; !c.is.There {
				delete(shown, c.path)
			}
			l.state.compare("n1", shown)
			want := map[string]string{"": "", "lost": "lost: n1: " + c.path, "doubled": "doubled: n1: " + c.path}[c.want]
			got := l.Findings.Details()
			if want == "" {
				assert.Empty(t, got)
			} else {
				assert.Regexp(t, "^"+regexp.QuoteMeta(want), got)
			}
			assert.LessOrEqual(t, l.Findings.Total(), 1, "findings:\n%s", got)
		})
	}
}

// Deleting a tenant removes all of its documents, and a restore brings back the
// archived ones.
func TestLedgerReplaysDeletionsAndRestores(t *testing.T) {
	l := NewLedger(0, nil)
	ops := identify([]histories.Op{tenant(1), rotate(2), create("a", 3), op(histories.Delete, acme, "", 4), op(histories.Restore, "", "", 5)})
	l.state.play(ops[:3], requestTable(ops...), 3)
	archive := maps.Clone(l.state.docs)
	l.state.play(ops[3:4], requestTable(ops...), 4)
	if len(l.state.docs) != 0 || l.state.deleted[web] != 4 {
		t.Errorf("left after the deletion: %v", l.state.docs)
	}
	ops[4].Archive = archive
	l.state.play(ops[4:], requestTable(ops...), 5)
	if !maps.Equal(l.state.docs, archive) || l.Findings.Total() > 0 {
		t.Errorf("after the restore: %v\n%s", l.state.docs, l.Findings.Details())
	}
}
