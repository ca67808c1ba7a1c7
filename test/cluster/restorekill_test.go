//go:build integration

package cluster

import (
	"flag"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

var restoreSeed = flag.Uint64("restore-seed", 0, "seed for the times of kills during a restore; 0 selects a random one")

// The leader is killed at random moments of a restore. The command retries with
// the next leader, the restore takes effect once, and every node has the
// archive's state. In the last rounds the command itself is killed, which must
// not block the next restore.
func TestRestoreSurvivesLeaderAndClientKills(t *testing.T) {
	t.Parallel()
	count, rounds := 4000, 6 // the clients fill several log entries
	if testing.Short() {
		count, rounds = 1500, 3
	}
	seed := *restoreSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("to see it again: -restore-seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	c := found(t, 3)
	c.Must(c.Nodes[0].Server(), "tenant", "create", "huge")
	c.Flood(live.ManyCallers, "huge", 0, count)
	before := c.Identical()
	archive := filepath.Join(c.Dir, "huge.tgz")
	info := c.save(archive)

	args := func() []string {
		return []string{"restore", archive, "--yes", "-o", "json", "-s", c.Servers(random.IntN(3)), "--timeout", (2 * live.Patience).String()}
	}
	gone := func() (revision uint64) {
		t.Helper()
		return live.Decode[live.Written](t, c.Must(c.Nodes[random.IntN(3)].Server(), "tenant", "delete", "huge", "--yes", "-o", "json")).Revision
	}
	restored := func(r *live.Result, err error, revision uint64) {
		t.Helper()
		if err != nil || r.Exit != 0 {
			t.Fatalf("restore: %+v, %v", r, err)
		}
		said := live.Decode[messages.RestoreAnswer](t, r)
		live.SameTree(t, "restored", c.Identical(), before)
		st := c.Status()
		assert.Equal(t, revision+1, said.Revision, "the revision in the response")
		assert.Equal(t, revision+1, st.Nodes[0].Revision, "the revision of the state")
		assert.Equal(t, info.Digest, st.Nodes[0].Digest, "the digest of the state")
	}

	revision := gone()
	begun := time.Now()
	r, err := live.Run(c.Dir, nil, args()...)
	took := time.Since(begun)
	restored(r, err, revision)
	t.Logf("undisturbed it takes %s", took)
	for range rounds {
		revision := gone()
		leader, moment := c.Leader(), time.Duration(random.Int64N(int64(took)))
		done := make(chan struct{})
		var r *live.Result
		var err error
		go func() {
			defer close(done)
			r, err = live.Run(c.Dir, nil, args()...)
		}()
		select {
		case <-time.After(moment):
		case <-done:
		}
		leader.Kill()
		c.Leader()
		leader.Start()
		<-done
		c.Await(leader)
		restored(r, err, revision)
	}
	for range rounds / 3 {
		revision := gone()
		command := exec.Command(live.Self(), args()...)
		command.Env = live.Environ(c.Dir)
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Duration(random.Int64N(int64(took))), func() { command.Process.Kill() })
		ended := command.Wait()

		// On a busy machine, the leader can take longer to abandon the first restore than the second one waits.
		var r *live.Result
		var err error
		poll.Until(t, live.Patience, "the first restore has ended", func() bool {
			r, err = live.Run(c.Dir, nil, args()...)
			return err != nil || !strings.Contains(r.Stderr, "another restore is in progress")
		})
		if ended == nil { // the restore finished before the kill
			if said := live.Decode[messages.RestoreAnswer](t, r); err != nil || said.ChangedTotal > 0 {
				t.Errorf("restored again with %+v, %v", said, err)
			}
			continue
		}
		// The first restore may have committed before its command was killed. Wait
		// for the followers to apply it.
		if st := c.Settled(); err == nil && r.Exit == 0 && st.Nodes[0].Revision == revision+1 {
			live.SameTree(t, "restored", c.Identical(), before)
			continue
		}
		t.Errorf("a restore behind one whose command was killed: %+v, %v; deleted at revision %d, now %d", r, err, revision, c.Status().Nodes[0].Revision)
	}
}
