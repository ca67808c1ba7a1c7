package node

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// states returns the states of the keys of a tenant.
func (c *trio) states(tenant string) (states []string) {
	c.t.Helper()
	doc := c.leader().Image().Get(store.KeysetPath(tenant))
	if doc == nil {
		c.t.Fatalf("%s has no keys", tenant)
	}
	ks, err := store.Stored[store.Keyset](doc)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, k := range ks.All() {
		states = append(states, k.State)
	}
	return states
}

// Keys are created and rotated according to the tenant's policy, once per keyset, even
// if the leader changes midway.
func TestKeysRotateAutomatically(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		const tenants = 12
		slug := func(i int) string { return fmt.Sprintf("t%02d", i) }
		for i := range tenants {
			policy := fmt.Sprintf(
				`{"key_policy":{"alg":"ES256","rotation_period":"1h","prepublish":"10m","auto_rotate":%t}}`, i > 0)
			req := tenantNamed(slug(i))
			req.Patch = json.RawMessage(policy)
			c.must(req)
		}
		c.until("the first keys", func() error {
			for i := 1; i < tenants; i++ {
				if c.leader().Image().Get(store.KeysetPath(slug(i))) == nil {
					return fmt.Errorf("%s has no keys", slug(i))
				}
			}
			return nil
		})
		if c.leader().Image().Get(store.KeysetPath(slug(0))) != nil {
			t.Error("without auto_rotate a tenant was given keys")
		}
		for i := range 2 { // asking for the first keys succeeds, whether or not they already exist
			a := c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: slug(i), Safe: true})
			if want := []mutation.Outcome{mutation.Rotated, mutation.Unchanged}[i]; a.Outcome != want {
				t.Errorf("key rotate of %s: %s, want %s", slug(i), a.Outcome, want)
			}
		}
		rotated := []string{store.KeyActive, store.KeyNext, store.KeyRetiring}
		count := func() (n int) {
			for i := range tenants {
				if slices.Equal(c.states(slug(i)), rotated) {
					n++
				}
			}
			return n
		}
		if n := count(); n != 0 {
			t.Errorf("%d keysets were rotated at once", n)
		}

		c.clock.Add(int64(61 * time.Minute))
		c.until("rotation", func() error {
			if count() == 0 {
				return fmt.Errorf("no keyset was rotated")
			}
			return nil
		})
		first := c.leader()
		c.close(first.Name())
		c.until("rotations by the next leader", func() error {
			if n := count(); n != tenants-1 {
				return fmt.Errorf("%d of %d keysets are rotated", n, tenants-1)
			}
			return nil
		})
		if got := c.states(slug(0)); len(got) != 2 {
			t.Errorf("without auto_rotate the keys are %v", got)
		}

		c.mu.Lock()
		defer c.mu.Unlock()
		for i := 1; i < tenants; i++ {
			e := audit.Event{
				Actor:    core.System,
				Type:     "key.rotate",
				Target:   "keyset/" + slug(i),
				Index:    1,
				Revision: 1,
				Result:   audit.OK,
			}
			if n := c.recorded[e]; n > 2 {
				t.Errorf("the keys of %s were made and rotated %d times", slug(i), n)
			}
		}
	})
}

// Only the leader that commits a tenant is told that it needs keys, so the next leader must find it.
func TestFirstKeysSurviveAChangeOfLeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		first, others := c.leader(), c.others()
		isRotation := func(m mutation.Mutation) bool { return m.Kind == mutation.KeyRotate }
		lost := make(chan store.Time, 1)
		c.before.Store(new(func(name string, command *mutation.Command) {
			if name == first.Name() && slices.ContainsFunc(command.Mutations, isRotation) {
				c.cutOff(name)
				lost <- store.TimeOf(time.Now())
			}
		}))
		req := tenantNamed("acme")
		req.Patch = json.RawMessage(`{"key_policy":{"alg":"ES256","auto_rotate":true}}`)
		c.must(req)
		lostAt := <-lost
		c.close(first.Name())

		created := func(n *Node) (store.Time, error) {
			doc := n.Image().Get(store.KeysetPath("acme"))
			if doc == nil {
				return 0, fmt.Errorf("%s has no keys", n.Name())
			}
			keys, err := store.Stored[store.Keyset](doc)
			return keys.CreatedAt, err
		}
		var createdAt store.Time
		c.until("the first keys", func() (err error) {
			createdAt, err = created(others[0])
			return err
		})
		assert.Greater(t, createdAt, lostAt, "the keys must be those of the next leader")
		assert.Equal(t, []string{store.KeyActive, store.KeyNext}, c.states("acme"))
	})
}

// A rotation is delayed until relying parties can have fetched the next key. Whichever
// node leads at that time executes it.
func TestRotationWaitsForJWKSCachesToExpire(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		early := tenantNamed("early")
		early.Patch = json.RawMessage(`{"key_policy":{"jwks_max_age":"13m"}}`)
		c.must(early)
		c.must(tenantNamed("acme"))
		rotate := &mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "ES256", Safe: true}
		c.must(rotate)
		again := *rotate
		again.ID = ""
		a := c.must(&again)
		if a.Outcome != mutation.Scheduled || a.EffectiveAt == 0 {
			t.Errorf("the second rotation is %s, effective at %s", a.Outcome, a.EffectiveAt)
		}
		repeated := c.must(&again)
		assert.True(t, repeated.Replayed, "Replayed")
		assert.Equal(t, mutation.Scheduled, repeated.Outcome)
		assert.Equal(t, a.EffectiveAt, repeated.EffectiveAt)

		for range 2 {
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "early", Alg: "ES256", Safe: true})
		}
		c.clock.Add(int64(14 * time.Minute))
		c.until("rotation of what is due", func() error {
			if got := c.states("early"); len(got) != 3 {
				return fmt.Errorf("the keys are %v", got)
			}
			return nil
		})
		if got := c.states("acme"); len(got) != 2 {
			t.Errorf("a minute too early the keys are %v", got)
		}
		c.close(c.leader().Name())
		c.clock.Add(int64(2 * time.Minute))
		c.until("rotation", func() error {
			if got := c.states("acme"); len(got) != 3 {
				return fmt.Errorf("the keys are %v", got)
			}
			return nil
		})
	})
}
