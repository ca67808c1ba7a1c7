package level

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/coretest"
	"github.com/cpctl/cpctl/pkg/store"
)

// world is a fake cluster whose members report the level that they support.
type world struct {
	*Raiser
	leader *coretest.Leader
	others []cluster.Member
	levels map[string]uint32 // by node ID; a node without an entry does not respond
	known  map[string]uint32 // by node ID; the highest level of its version, if reported
	seen   time.Time         // time of the members' responses; zero means now
	asked  int
	locked bool
	events []audit.Event
}

func (w *world) Configuration() ([]cluster.Member, uint64, error) {
	return append(w.leader.Members(), w.others...), 1, nil
}

func (w *world) AskAll() { w.asked++ }

func (w *world) LastHeard(id string) (cluster.Progress, bool) {
	p := cluster.Progress{ID: id, Level: w.levels[id], KnownLevel: w.known[id], Seen: w.seen}
	if w.seen.IsZero() {
		p.Seen = time.Now()
	}
	_, answers := w.levels[id]
	return p, answers
}

// newWorld returns a cluster of the given members and a leader that supports level 2.
func newWorld(t *testing.T, members ...cluster.Member) *world {
	t.Helper()
	w := &world{leader: coretest.NewLeader(t), others: members, levels: map[string]uint32{}}
	w.levels[w.leader.ID()] = 2

	w.Raiser = New(Options{
		Node:    w.leader,
		Members: w,
		LockMembers: func(context.Context) (func(), error) {
			w.locked = true
			return func() { w.locked = false }, nil
		},
		Log: slog.New(slog.DiscardHandler),
		Record: func(e audit.Event) {
			if !w.locked {
				t.Error("the members were not locked when the level rose")
			}
			w.events = append(w.events, e)
		},
	})
	return w
}

func TestLevelIsRaisedWhenEveryMemberSupportsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, cluster.Member{ID: "2", Name: "n2", Voter: true}, cluster.Member{ID: "3", Name: "n3"})
		w.levels["2"], w.levels["3"] = 2, 3

		for range 2 { // the second call is a no-op
			if err := w.Raise(t.Context(), 2, "it"); err != nil {
				t.Fatal(err)
			}
		}

		if got := complete.Level(w.leader.Image()); got != 2 {
			t.Errorf("the cluster is at level %d, want 2", got)
		}
		assert.Len(t, w.events, 1, "audit events")
		assert.Equal(t, 1, w.asked, "polls")
		assert.False(t, w.locked, "locked")
	})
}

func TestFailedLevelRaiseNamesTheBlockingNodes(t *testing.T) {
	members := []cluster.Member{{ID: "2", Name: "n2", Voter: true}, {ID: "3", Name: "n3"}, {ID: "4", Name: "n4"}, {ID: "5"}}
	for _, tt := range []struct {
		fact   string
		levels map[string]uint32
		says   []string
	}{
		{"an old voter", map[string]uint32{"2": 0, "3": 2, "4": 2, "5": 2}, []string{"(n2: older version)", "upgrade n2, then"}},
		{"an old member without a vote", map[string]uint32{"2": 2, "3": 0, "4": 2, "5": 2}, []string{"(n3: older version)"}},
		{"several", map[string]uint32{"2": 0, "3": 0, "4": 0, "5": 2}, []string{"n2, n3 and n4: older version"}},
		{"a member with --max-level", map[string]uint32{"2": 1, "3": 2, "4": 2, "5": 2}, []string{"n2: started with --max-level", "restart n2 without --max-level"}},
		{"an unresponsive member without a name", map[string]uint32{"2": 2, "3": 2, "4": 2}, []string{"(5: not responding)", "restart or remove 5"}},
		{"all of these", map[string]uint32{"2": 0, "3": 1, "5": 2}, []string{"n2: older version; n3: started with --max-level; n4: not responding"}},
	} {
		t.Run(tt.fact, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, members...)
				for id, level := range tt.levels {
					w.levels[id] = level
				}

				for name, ask := range map[string]func(context.Context, uint32, string) error{"Raise": w.Raise, "Check": w.Check} {
					err := ask(t.Context(), 2, "protected of tenant/acme")
					var refusal *store.Error
					if !errors.As(err, &refusal) || refusal.Code != store.CodeRefused {
						t.Fatalf("%s: %v, want a refusal", name, err)
					}
					text := refusal.Message + "\n" + refusal.Hint
					for _, part := range append(tt.says, "protected of tenant/acme requires cluster level 2", "nothing was changed") {
						if !strings.Contains(text, part) {
							t.Errorf("%s does not say %q:\n%s", name, part, text)
						}
					}
				}
				if got := complete.Level(w.leader.Image()); got != 1 || w.locked {
					t.Errorf("the cluster is at level %d, want 1; the members are locked: %v", got, w.locked)
				}
			})
		})
	}
}

// A version that supports only level 2 and a newer one started with --max-level both
// report level 2.
func TestLevelErrorBlamesOldVersionOrMaxLevelFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, cluster.Member{ID: "2", Name: "n2", Voter: true}, cluster.Member{ID: "3", Name: "n3", Voter: true})
		w.levels["2"], w.levels["3"] = 2, 2
		w.known = map[string]uint32{w.leader.ID(): 3, "3": 3}
		w.levels[w.leader.ID()] = 3

		err := w.Raise(t.Context(), 3, "it")
		if !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), "(n2: older version; n3: started with --max-level)") {
			t.Errorf("%v, want a refusal that tells n2 and n3 apart", err)
		}
	})
}

// A member may have been downgraded since its last response.
func TestLevelRaiseIgnoresStaleResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, cluster.Member{ID: "2", Name: "n2", Voter: true})
		w.levels["2"] = 2
		w.seen = time.Now().Add(-time.Nanosecond)

		if err := w.Raise(t.Context(), 2, "it"); !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), "n2: not responding") {
			t.Errorf("%v, want a refusal that names n2", err)
		}

		w.seen = time.Time{}
		if err := w.Raise(t.Context(), 2, "it"); err != nil {
			t.Errorf("after a new answer: %v", err)
		}
	})
}

func TestJoiningNodeMustSupportTheClusterLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		if err := CheckNewcomer(w.leader.Image(), "n2", 0, "v2.0.0"); err != nil {
			t.Errorf("at level 1 every version may join: %v", err)
		}
		if err := w.Raise(t.Context(), 2, "it"); err != nil {
			t.Fatal(err)
		}

		for known, welcome := range map[uint32]bool{0: false, 1: false, 2: true, 3: true} {
			err := CheckNewcomer(w.leader.Image(), "n2", known, "v2.0.0")
			if (err == nil) != welcome {
				t.Errorf("one that knows level %d: %v", known, err)
			}
			var refusal *store.Error
			if errors.As(err, &refusal) {
				assert.Equal(t, store.CodeRefused, refusal.Code, "a node that knows level %d", known)
				assert.Contains(t, refusal.Hint, "v2.0.0", "the hint must name the version to install")
			}
		}
	})
}

func TestMaxLevelBelowTheClusterLevelIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var log strings.Builder
		w.Log = slog.New(slog.NewTextHandler(&log, nil))
		w.Max = 1
		if got := w.Ready(); got != 1 || log.Len() > 0 {
			t.Errorf("ready for level %d, want 1; the log says %q", got, &log)
		}

		if err := w.Raise(t.Context(), 2, "it"); err != nil {
			t.Fatal(err)
		}
		log.Reset()
		if first, second := w.Ready(), w.Ready(); first != 2 || second != 2 {
			t.Errorf("ready for level %d and %d, want 2", first, second)
		}
		if got := strings.Count(log.String(), "--max-level has no effect"); got != 1 {
			t.Errorf("the log warns %d times, want 1:\n%s", got, &log)
		}
	})
}
