package members

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
)

// lossWatch polls the voters a to e and the non-voter z, as their leader.
type lossWatch struct {
	Losses
	log  strings.Builder
	full string // the member whose disk is full
}

func runLossWatch(t *testing.T, test func(t *testing.T, w *lossWatch)) {
	synctest.Test(t, func(t *testing.T) {
		w := new(lossWatch)
		w.Peers, w.Log = NewTable(time.Minute), slog.New(slog.NewTextHandler(&w.log, nil))
		test(t, w)
	})
}

// poll polls once a second for a duration, during which the given members are silent.
func (w *lossWatch) poll(duration time.Duration, silent ...string) {
	for range duration / time.Second {
		poll := Poll{Began: time.Now(), Answered: map[string]bool{}, Leads: true}
		for _, id := range strings.Fields("a b c d e z") {
			poll.Members = append(poll.Members, cluster.Member{ID: id, Voter: id != "z"})
			if !slices.Contains(silent, id) {
				poll.Answered[id] = true
				w.Peers.Note(State{Progress: cluster.Progress{ID: id, Short: id == w.full}}, 0)
			}
		}
		w.Note(poll)
		time.Sleep(time.Second)
	}
}

func TestLossesCountOnlyVotersThatCanCommit(t *testing.T) {
	for _, test := range []struct{ name, silent, full, want string }{
		{"non-voter", "z", "", "can_lose=2"},
		{"voter", "b", "", "can_lose=1"},
		{"voter and a full disk", "b", "c", "can_lose=0"},
	} {
		t.Run(test.name, func(t *testing.T) {
			runLossWatch(t, func(t *testing.T, w *lossWatch) {
				w.full = test.full
				w.poll(time.Second)
				w.poll(time.Minute, test.silent)
				assert.Regexp(t, "^.* name="+test.silent+" .* "+test.want+"\n$", w.log.String())
			})
		})
	}
}

func TestLossesIgnoreAPauseOfThisProcess(t *testing.T) {
	runLossWatch(t, func(t *testing.T, w *lossWatch) {
		w.poll(time.Second, "b")
		time.Sleep(time.Minute)
		w.poll(time.Second, "b")
		assert.Empty(t, w.log.String())

		w.poll(15*time.Second, "b")
		time.Sleep(time.Minute)
		w.poll(time.Second)
		assert.Regexp(t, "^.*is lost.*\n.*responds again.* after=1m16s .*\n$", w.log.String(), "a logged loss outlasts a pause")
	})
}

func TestLossesOfAFlappingMemberAreLimited(t *testing.T) {
	runLossWatch(t, func(t *testing.T, w *lossWatch) {
		for range 40 {
			w.poll(13*time.Second, "b")
			w.poll(2 * time.Second)
		}
		losses := strings.Count(w.log.String(), "is lost")
		assert.InDelta(t, 12, losses, 1, "losses logged in ten minutes")
		assert.Equal(t, losses, strings.Count(w.log.String(), "responds again"), "returns")

		w.log.Reset()
		w.poll(12*time.Second, "c")
		assert.Contains(t, w.log.String(), "name=c", "another member has its own limit")
		w.poll(2*time.Minute, "b")
		assert.Contains(t, w.log.String(), "name=b", "a loss that lasts is logged")
	})
}
