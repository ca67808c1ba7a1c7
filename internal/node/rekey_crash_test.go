package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
	"uuid"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// This test stops the leader after each step. The cluster keeps working and can create
// signing keys, and the next Rekey call finishes the rollover.
func TestRekeySurvivesLeaderLossAtEveryStep(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		step string
		take func(c *trio, r *clusterkeys.Call) // runs the steps before the leader stops
		same bool                               // the rollover finishes with the key that was generated first
	}{
		{"the new key is only on the leader's disk", func(c *trio, r *clusterkeys.Call) { c.keyOnly(r) }, false},
		{"begun, and nobody else has the key", func(c *trio, r *clusterkeys.Call) { c.withhold(r) }, false},
		{"begun, and all have the key", func(c *trio, r *clusterkeys.Call) { c.begun(r); c.handedOut(r) }, true},
		{"switched", func(c *trio, r *clusterkeys.Call) { c.switched(r) }, true},
		{"some values are re-encrypted", func(c *trio, r *clusterkeys.Call) { c.switched(r); c.some(r) }, true},
		{"all values are re-encrypted", func(c *trio, r *clusterkeys.Call) { c.switched(r); c.all(r) }, true},
	} {
		t.Run(tt.step, func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				c := newTrio(t, "n1", "n2", "n3")
				c.must(tenantNamed("acme"))
				c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
				before := c.exported("acme")
				leader := c.leader()
				old := leader.Keys.Ring().First().ID()
				r := &clusterkeys.Call{Keys: leader.Keys, Actor: "test", Began: time.Now()}
				tt.take(c, r)
				made := c.madeKey(r)
				c.close(leader.Name())
				if got := c.exported("acme"); got != before {
					t.Error("the private key changed")
				}
				c.must(tenantNamed("globex"))
				c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "globex", Alg: "EdDSA"})
				c.open(leader.Name(), false)
				done := c.rekey()
				if done.OldKeyID != old || (done.KeyID == made) != tt.same {
					t.Errorf("it came to %s from %s; %s was made first, from %s", done.KeyID, done.OldKeyID, made, old)
				}
				c.withheld.Store(nil)
				c.wantOneKey(done.KeyID)
				c.agree()
				if got := c.exported("acme"); got != before {
					t.Error("the private key changed after the rollover")
				}
			})
		})
	}
}

// madeKey returns the ID of the rollover's new key.
func (c *trio) madeKey(r *clusterkeys.Call) string {
	keys := r.Keys.Ring().Keys()
	if roll := clusterinfo.Rollover(c.leader().Image()); roll.Phase == mutation.RollSwitched {
		return clusterinfo.ClusterKeys(c.leader().Image())[0].ID
	}
	return keys[len(keys)-1].ID()
}

func (c *trio) begun(r *clusterkeys.Call) {
	c.t.Helper()
	if err := r.Begin(context.Background(), c.leader().Image(), uuid.New().String(), ""); err != nil {
		c.t.Fatal(err)
	}
}

// keyOnly stops a rollover after the new key is on the leader's disk, but before it is
// in the log.
func (c *trio) keyOnly(r *clusterkeys.Call) {
	c.t.Helper()
	gone, cancel := context.WithCancel(context.Background())
	cancel()
	if err := r.Begin(gone, c.leader().Image(), uuid.New().String(), ""); !errors.Is(err, store.ErrUnavailable) {
		c.t.Fatalf("a step of a caller that is gone: %v", err)
	}
	if n := len(r.Keys.Ring().Keys()); n != 2 {
		c.t.Fatalf("the leader has %d keys", n)
	}
}

// withhold begins a rollover whose new key no node shares.
func (c *trio) withhold(r *clusterkeys.Call) {
	c.t.Helper()
	c.keyOnly(r)
	key := r.Keys.Ring().Keys()[1]
	id := key.ID()
	c.withheld.Store(&id)
	step := mutation.Rekey{
		Step: mutation.RekeyBegin,
		Roll: uuid.New().String(),
		Key:  mutation.KeyName{ID: id, Check: key.Check()},
	}
	if err := r.Step(context.Background(), step); err != nil {
		c.t.Fatal(err)
	}
}

func (c *trio) handedOut(r *clusterkeys.Call) {
	c.t.Helper()
	c.until("the key on every disk", func() error {
		if waiting := r.WaitingFor(clusterinfo.Rollover(c.leader().Image()).Next); len(waiting) > 0 {
			return errors.New(waiting[0])
		}
		return nil
	})
}

func (c *trio) switched(r *clusterkeys.Call) {
	c.t.Helper()
	c.begun(r)
	c.handedOut(r)
	img := c.leader().Image()
	state := clusterinfo.Rollover(img)
	if waiting, err := r.HandOut(context.Background(), img, &state); err != nil || len(waiting) > 0 {
		c.t.Fatalf("the switch: %v, waiting for %v", err, waiting)
	}
}

// some re-encrypts one document, and reports whether there was one left.
func (c *trio) some(r *clusterkeys.Call) bool {
	c.t.Helper()
	img := c.leader().Image()
	state := clusterinfo.Rollover(img)
	key, err := r.Keys.SealingKey(img)
	if err != nil {
		c.t.Fatal(err)
	}
	w, err := r.Keys.Reseal(img, &state, key, 1)
	if err != nil {
		c.t.Fatal(err)
	}
	if len(w.Docs) == 0 {
		return false
	}
	if s := r.ProposeResealed(context.Background(), w); s.Err != nil || s.Result.Refusal != nil {
		c.t.Fatalf("proposing re-encrypted values: error %v, refusal %v, want neither", s.Err, s.Result.Refusal)
	}
	return true
}

func (c *trio) all(r *clusterkeys.Call) {
	for c.some(r) {
	}
}

// This test stops a follower at each step, and restarts it when the rollover has
// advanced.
func TestRekeySurvivesFollowerLossAtEveryStep(t *testing.T) {
	for _, tt := range []struct {
		step string
		take func(c *trio, r *clusterkeys.Call)
		then func(c *trio, r *clusterkeys.Call)
	}{
		{
			step: "before it begins",
			take: func(*trio, *clusterkeys.Call) {},
			then: func(c *trio, r *clusterkeys.Call) { c.begun(r) },
		},
		{
			step: "when it has the key",
			take: func(c *trio, r *clusterkeys.Call) {
				c.begun(r)
				c.handedOut(r)
			},
			then: func(c *trio, r *clusterkeys.Call) { c.switchNow(r) },
		},
		{
			step: "when it has the key, until the end",
			take: func(c *trio, r *clusterkeys.Call) {
				c.begun(r)
				c.handedOut(r)
			},
			then: func(c *trio, r *clusterkeys.Call) {
				c.switchNow(r)
				c.all(r)
				c.retireNow(r)
			},
		},
		{
			step: "when some values are re-encrypted, until the end",
			take: func(c *trio, r *clusterkeys.Call) {
				c.switched(r)
				c.some(r)
			},
			then: func(c *trio, r *clusterkeys.Call) {
				c.all(r)
				c.retireNow(r)
			},
		},
	} {
		t.Run(tt.step, func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				c := newTrio(t, "n1", "n2", "n3")
				c.must(tenantNamed("acme"))
				c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
				before := c.exported("acme")
				leader := c.leader()
				r := &clusterkeys.Call{Keys: leader.Keys, Actor: "test", Began: time.Now()}
				tt.take(c, r)
				var gone string
				for _, n := range c.running() {
					if n != leader {
						gone = n.Name()
					}
				}
				c.close(gone)
				tt.then(c, r)
				c.open(gone, false)
				if clusterinfo.Rollover(leader.Image()).Phase != "" {
					c.rekey()
				}
				c.wantOneKey(clusterinfo.ClusterKeys(c.leader().Image())[0].ID)
				c.agree()
				if got := c.exported("acme"); got != before {
					t.Error("the private key changed")
				}
			})
		})
	}
}

func (c *trio) switchNow(r *clusterkeys.Call) {
	c.t.Helper()
	state := clusterinfo.Rollover(c.leader().Image())
	step := mutation.Rekey{Step: mutation.RekeySwitch, Roll: state.Roll, Key: state.Next}
	if err := r.Step(context.Background(), step); err != nil {
		c.t.Fatal(err)
	}
}

func (c *trio) retireNow(r *clusterkeys.Call) {
	c.t.Helper()
	state := clusterinfo.Rollover(c.leader().Image())
	step := mutation.Rekey{Step: mutation.RekeyRetire, Roll: state.Roll, Key: state.Old}
	if err := r.Step(context.Background(), step); err != nil {
		c.t.Fatal(fmt.Errorf("retire: %w", err))
	}
}
