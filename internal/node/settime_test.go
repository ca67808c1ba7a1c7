package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// After the clock was briefly ahead, new lifetimes still count from the real
// time, and a repair sets the cluster time back. Retries of earlier requests
// are then rejected instead of being executed again.
func TestRepairSetsBackAClusterTimeThatIsAhead(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		const ahead = 2200 * time.Hour
		c := newTrio(t, "n1")
		n := c.leader()

		// 1. The clock is ahead for a moment.
		c.clock.Store(int64(ahead))
		c.must(tenantNamed("acme"))
		c.must(&mutation.Request{Op: mutation.OpScopeCreate, Tenant: "acme", Name: "orders"})
		c.must(&mutation.Request{
			Op:     mutation.OpClientCreate,
			Tenant: "acme",
			Name:   "api",
			Patch:  []byte(`{"grant_types": ["client_credentials"], "scopes": ["orders"]}`),
		})
		rotate := func(age time.Duration) (*mutation.Answer, error) {
			return c.write(&mutation.Request{
				ID:     "rotate",
				AgeUS:  age.Microseconds(),
				Op:     mutation.OpKeyRotate,
				Tenant: "acme",
			})
		}
		first, err := rotate(0)
		if err != nil {
			t.Fatal(err)
		}
		c.clock.Store(0)
		if got := time.Duration(n.Progress().AheadMS) * time.Millisecond; got < ahead-time.Minute {
			t.Errorf("the time is ahead by %s, want about %s", got, ahead)
		}

		// 2. A token created now expires on time.
		tokenRequest := cluster.TokenRequest{
			ID:   "00112233445566ff",
			Hash: strings.Repeat("ab", 32),
			Role: "reader",
			Name: "ana",
			TTL:  store.Duration(time.Hour),
		}
		made, err := n.Issuer.CreateToken(t.Context(), tokenRequest, access.Local("0"))
		if err != nil {
			t.Fatal(err)
		}
		if left := time.Until(made.Record.ExpiresAt.Std()); left > time.Hour || left < 50*time.Minute {
			t.Errorf("a one-hour token is valid for %s", left)
		}

		// 3. A check without repair changes nothing. Neither does a repair if the clock
		// predates the cluster.
		was := n.Image().Counters().Time
		for _, tt := range []struct {
			off    time.Duration
			repair bool
		}{{0, false}, {-30 * 365 * 24 * time.Hour, true}} {
			c.clock.Store(int64(tt.off))
			wantTimeFault(t, n.Check(t.Context(), tt.repair), false)
			if now := n.Image().Counters().Time; now < was {
				t.Fatalf("with a clock off by %s the time was set to %s", tt.off, now)
			}
		}
		c.clock.Store(0)

		// 4. A repair sets the time back, and returns once new requests can be
		// distinguished from earlier ones.
		done := make(chan *cluster.SelfCheck)
		go func() { done <- n.Check(t.Context(), true) }()
		c.until("the time to be set back", func() error {
			if n.Progress().AheadMS != 0 {
				return errors.New("it is ahead")
			}
			return nil
		})
		c.clock.Store(int64(11 * time.Second))
		wantTimeFault(t, <-done, true)

		if _, err := rotate(20 * time.Second); !errors.Is(err, store.ErrRequestReused) {
			t.Errorf("a retry of an earlier request: %v, want it rejected", err)
		}
		if ks := n.Image().Get(store.KeysetPath("acme")); ks.Revision != first.Revision {
			t.Errorf("the keyset is at revision %d, want %d", ks.Revision, first.Revision)
		}

		// 5. Earlier objects can still be changed, and the state can be archived.
		c.must(&mutation.Request{Op: mutation.OpTenantUpdate, Name: "acme", Patch: []byte(`{"display_name": "Acme"}`)})
		c.must(&mutation.Request{Op: mutation.OpScopeDelete, Tenant: "acme", Name: "orders", Detach: true})
		archiveOf(t, n)
		if at := n.Image().Counters().Time.Std(); time.Until(at) > time.Minute {
			t.Errorf("the time of the cluster is %s again", at)
		}
	})
}

func wantTimeFault(t *testing.T, got *cluster.SelfCheck, repaired bool) {
	t.Helper()
	for _, f := range got.Faults {
		if f.Path == "(time)" {
			if f.Repaired != repaired {
				t.Errorf("repaired: %v, want %v: %s", f.Repaired, repaired, f.Problem)
			}
			return
		}
	}
	t.Errorf("%+v, want a problem with the time", got.Faults)
}
