package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/restore"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// threePuts is a number of large tenants whose restore takes three staging commands.
const threePuts = 25

// large creates tenants with documents so large that ten fill one staging command.
func (c *trio) large(tenants int) {
	c.t.Helper()
	random := rand.NewChaCha8([32]byte{})
	for i := range tenants {
		data := make([]byte, 36<<10)
		random.Read(data[:10<<10]) // the part that remains after compression
		note, _ := json.Marshal(data)
		c.must(&mutation.Request{
			Op:    mutation.OpTenantCreate,
			Name:  fmt.Sprintf("large-%d", i),
			Patch: json.RawMessage(`{"settings":{"note":` + string(note) + `}}`),
		})
	}
}

// emptied deletes every tenant.
func (c *trio) emptied() {
	c.t.Helper()
	var slugs []string
	for d := range c.leader().Image().Scan("tenants/") {
		if ref, err := store.ParsePath(d.Path); err == nil && ref.Kind == "tenant" {
			slugs = append(slugs, ref.Tenant)
		}
	}
	for _, slug := range slugs {
		c.must(&mutation.Request{Op: mutation.OpTenantDelete, Name: slug})
	}
}

// losses lists the ways in which a leader can be lost.
var losses = []struct {
	name string
	to   func(c *trio, leader *Node) (ended <-chan struct{}) // nil if the node keeps running
}{
	{"cut off", func(c *trio, leader *Node) <-chan struct{} {
		for _, n := range c.running() {
			if n != leader {
				c.network().Cut(leader.Name(), n.Name())
				c.network().Cut(n.Name(), leader.Name())
			}
		}
		return nil
	}},
	// The followers receive and commit the leader's entries, but their responses
	// are lost.
	{"deaf", func(c *trio, leader *Node) <-chan struct{} {
		for _, n := range c.running() {
			if n != leader {
				c.network().Cut(n.Name(), leader.Name())
			}
		}
		return nil
	}},
	{"stopped", func(c *trio, leader *Node) <-chan struct{} {
		ended := make(chan struct{})
		go func() { c.close(leader.Name()); close(ended) }()
		return ended
	}},
}

// This test loses the leader before and after each command of a restore. Every node
// must always have either the old state or the archive's, the caller's result must be
// accurate, and a retry at the next leader must finish the restore exactly once.
func TestRestoreSurvivesLeaderLossAtEveryStep(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := trioIn(t, "")
		c.timeout = 400 * time.Millisecond
		c.found("n1", "n2", "n3")
		c.large(threePuts)
		archive := archiveOf(t, c.leader())
		want := c.leader().Image().DataDigest()
		// The steps are begin, three puts, and commit. The loop adds one case after the commit.
		const steps = 5
		seen := map[string]int{} // counts by reported result and actual outcome
		for _, stop := range losses {
			for step := 1; step <= steps+1; step++ {
				reported := c.loseLeader(archive, want, step, steps, stop.name, stop.to)
				seen[reported]++
				if t.Failed() {
					t.Fatalf("leader %s at step %d", stop.name, step)
				}
			}
		}
		// A leader that is still waiting for a lost response sends nothing more, so
		// whether the others receive the commit depends on timing.
		for tries := 0; seen["unknown_outcome, done"] == 0 && tries < 20; tries++ {
			seen[c.loseLeader(archive, want, steps, steps, losses[1].name, losses[1].to)]++
		}
		t.Logf("%v", seen)
		for _, outcome := range []string{"unavailable, not done", "unknown_outcome, done"} {
			if seen[outcome] == 0 {
				t.Errorf("no attempt ended as %s: %v", outcome, seen)
			}
		}
	})
}

// loseLeader restores into an empty state, and loses the leader just before it
// proposes the given step, or after it has applied the last one. It returns the
// caller's first result and whether the restore had taken effect.
func (c *trio) loseLeader(
	archive, want string,
	step, steps int,
	how string,
	lose func(*trio, *Node) <-chan struct{},
) string {
	t := c.t
	c.emptied()
	c.agree()
	leader := c.leader()
	old, revision := leader.Image().DataDigest(), leader.Image().Revision()
	id := uuid.New().String()

	begun := time.Now()
	defer func() { t.Logf("%s at step %d took %s", how, step, time.Since(begun)) }()
	var proposed atomic.Int64
	lost := make(chan struct{})
	var ended <-chan struct{}
	count := func(name string, m *mutation.Command) {
		stageStep := strings.HasPrefix(m.Op, "sys.stage.") && m.Op != string(mutation.SysStageAbort)
		staged := m.Op == restore.Operation || stageStep
		if name == leader.Name() && staged && proposed.Add(1) == int64(step) {
			ended = lose(c, leader)
			close(lost)
		}
	}
	c.before.Store(&count)
	watched := c.watchDigests(old, want)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if step > steps { // after the commit, as soon as the leader has applied it
		go func() {
			for index := leader.Image().Index; leader.fsm.Wait(ctx, index) == nil; index++ {
				if leader.Image().DataDigest() == want {
					ended = lose(c, leader)
					close(lost)
					return
				}
			}
		}()
	}
	r, err := leader.Restorer.Restore(ctx, strings.NewReader(archive), cluster.RestoreRequest{RequestID: id}, access.Local("0"))
	c.before.Store(nil)
	select {
	case <-lost:
	default:
		if err != nil { // on a busy machine, the node may lose leadership before the planned step
			watched()
			return c.loseLeader(archive, want, step, steps, how, lose)
		}
		<-lost
	}
	reported := "done"
	var typed *store.Error
	switch {
	case errors.As(err, &typed) && (typed.Code == store.CodeUnavailable || typed.Code == store.CodeUnknown):
		reported = string(typed.Code)
	case err != nil:
		t.Errorf("told %v", err)
	}
	// The other nodes continue without the old leader. Their state shows whether
	// the restore took effect.
	c.until("another leader", func() error {
		if c.leader() == leader && ended == nil {
			return errors.New("it still leads")
		}
		return nil
	})
	next := c.leader()
	done := next.Image().DataDigest() == want
	switch {
	case reported == "unavailable" && done:
		t.Errorf("got %v, but the restore took effect", err)
	case reported == "done" && (!done || r.Revision != revision+1):
		t.Errorf("success was reported at revision %d, which is wrong", r.Revision)
	}
	if open := next.Image().OpenStage(); open != nil {
		t.Errorf("the stage of the lost leader is open at the next one: %+v", open)
	}
	if step%2 == 0 { // retry before the old leader reconnects
		c.finish(archive, id, revision)
	}
	c.network().Heal()
	if ended != nil {
		<-ended
		c.open(leader.Name(), false)
	}
	c.finish(archive, id, revision)
	c.agree()
	for _, n := range c.running() {
		img := n.Image()
		assert.Equal(t, want, img.DataDigest(), "digest of %s", n.Name())
		assert.Equal(t, revision+1, img.Revision(), "revision of %s", n.Name())
		assert.Nil(t, img.OpenStage(), "the open stage of %s", n.Name())
		assert.Zero(t, img.StageBytes(), "bytes staged on %s", n.Name())
	}
	watched()
	outcome := "not done"
	if done {
		outcome = "done"
	}
	return reported + ", " + outcome
}

// finish retries a restore until it gets a definite result.
func (c *trio) finish(archive, id string, revision uint64) {
	c.t.Helper()
	c.until("answer to the restore", func() error {
		r, err := restoreArchive(c.leader(), archive, id, false)
		if errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknown) {
			return err
		}
		if err != nil {
			c.t.Fatal(err)
		}
		if r.Revision != revision+1 {
			c.t.Errorf("answered revision %d, want %d", r.Revision, revision+1)
		}
		return nil
	})
}

// watchDigests checks that every node always has one of two states, until end is
// called.
func (c *trio) watchDigests(either, or string) (end func()) {
	quit, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for {
			for _, n := range c.running() {
				if got := n.Image().DataDigest(); got != either && got != or {
					c.t.Errorf("%s shows neither the state before nor that of the archive: %s", n.Name(), got)
				}
			}
			select {
			case <-quit:
				return
			case <-tick.C:
			}
		}
	}()
	return func() { close(quit); <-ended }
}
