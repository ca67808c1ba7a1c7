package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/clusterkeys"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// rekey calls Rekey until the rollover is done, as the rpc client does.
func (c *trio) rekey() *cluster.Rekeyed {
	c.t.Helper()
	r := &cluster.Rekeyed{Roll: uuid.NewString()}
	c.until("end of the rollover", func() error {
		r = c.callRekey(r.Roll)
		if !r.Done {
			return fmt.Errorf("%s, waiting for %v", r.Phase, r.Waiting)
		}
		return nil
	})
	return r
}

// callRekey makes one call, and repeats it if the leader changes.
func (c *trio) callRekey(roll string) (r *cluster.Rekeyed) {
	c.t.Helper()
	c.until("answer of a leader", func() (err error) {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		r, err = c.leader().Rekey(ctx, roll, access.Local("0"))
		if err != nil && !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrUnknown) {
			c.t.Fatal(err)
		}
		return err
	})
	return r
}

// wantOneKey checks that every node has only the given cluster key, and that all
// sealed values use it.
func (c *trio) wantOneKey(id string) {
	c.t.Helper()
	c.until("one key everywhere", func() error {
		for name, dir := range c.dirs {
			b, err := os.ReadFile(filepath.Join(dir, "cluster.key"))
			if err != nil {
				return err
			}
			ring, err := pki.ParseKeyring(b)
			if err != nil {
				return err
			}
			if ring.IDs() != id {
				return fmt.Errorf("%s has %s, want %s", name, ring.IDs(), id)
			}
		}
		for _, n := range c.running() {
			if has := n.keys.Ring().IDs(); has != id {
				return fmt.Errorf("%s holds %s, want %s", n.Name(), has, id)
			}
		}
		return nil
	})
	for _, n := range c.running() {
		if ids := snapshot.SealKeyIDs(n.Image()); len(ids) != 1 || ids[0] != id {
			c.t.Errorf("in %s things are sealed under %v, want %s", n.Name(), ids, id)
		}
		if _, err := records.Authority(n.Image(), n.keys.Ring()); err != nil {
			c.t.Errorf("%s: %v", n.Name(), err)
		}
		if _, err := n.keys.RequestKey(n.Image()); err != nil {
			c.t.Errorf("%s: %v", n.Name(), err)
		}
	}
}

func (c *trio) exported(tenant string) string {
	c.t.Helper()
	n := c.leader()
	b, err := n.PrivateJWK(tenant, activeKid(c.t, n, tenant))
	if err != nil {
		c.t.Fatal(err)
	}
	return string(b)
}

func activeKid(t *testing.T, n *Node, tenant string) string {
	t.Helper()
	ks, err := store.Stored[store.Keyset](n.Image().Get(store.KeysetPath(tenant)))
	if err != nil {
		t.Fatal(err)
	}
	return ks.Keys[0].KID
}

func TestRekeyReplacesTheKeyOnAllNodes(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		for i := range 5 {
			slug := fmt.Sprintf("t%d", i)
			c.must(tenantNamed(slug))
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: slug, Alg: "EdDSA"})
		}
		before, old := c.exported("t0"), c.leader().keys.Ring().First().ID()
		r := c.rekey()
		if r.OldKeyID != old || r.KeyID == old || r.Values != 12 { // two keys per tenant, the CA key and the request key
			t.Errorf("rekeyed: %+v, old key %s", r, old)
		}
		c.wantOneKey(r.KeyID)
		if got := c.exported("t0"); got != before {
			t.Error("the private key changed")
		}
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "t0", Alg: "EdDSA"})
		c.agree()
		second := c.rekey()
		if second.OldKeyID != r.KeyID {
			t.Errorf("the second rollover retired %s, want %s", second.OldKeyID, r.KeyID)
		}
		c.wantOneKey(second.KeyID)
		c.agree()
	})
}

// A call may reach its deadline just as the last step finishes. It must still report
// that rollover as done, and a retry must not start another.
func TestRekeyReportsARolloverThatJustFinished(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		r := &clusterkeys.Call{Keys: c.leader().keys, Actor: "test", Began: time.Now()}
		if p := r.Progress("first", nil); p.Roll != "first" || p.Done {
			t.Errorf("before it begins: %+v", p)
		}
		if err := r.Begin(t.Context(), c.leader().Image(), "first", ""); err != nil {
			t.Fatal(err)
		}
		if p := r.Progress("second", nil); p.Roll != "first" || p.Phase != mutation.RollBegun || p.Done {
			t.Errorf("begun: %+v", p)
		}
		c.switchNow(r)
		c.all(r)
		c.retireNow(r)
		p := r.Progress("first", nil)
		if p.Roll != "first" || !p.Done || p.Phase != "retired" || p.KeyID != records.ClusterKeys(c.leader().Image())[0].ID {
			t.Errorf("at its end: %+v", p)
		}
		if again, err := c.leader().Rekey(t.Context(), "first", access.Local("0")); err != nil || again.KeyID != p.KeyID || !again.Done {
			t.Errorf("asked again: %+v, %v", again, err)
		}
	})
}

// The new CA's key is re-encrypted like the current one's, whichever rollover advances
// first.
func TestRekeyAndCARolloverCanOverlap(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		r := &clusterkeys.Call{Keys: c.leader().keys, Actor: "test", Began: time.Now()}
		c.begun(r)
		if _, err := c.leader().Rotate(t.Context(), cluster.RotateRequest{}, access.Local("0")); err != nil {
			t.Fatal(err)
		}
		done := c.rekey()
		c.wantOneKey(done.KeyID)
		c.until("the new CA to sign", func() error {
			if f := records.ClusterInfo(c.leader().Image()); f.OldCA == "" {
				return errors.New("the one before signs")
			}
			return nil
		})
		c.wantOneKey(done.KeyID)
		c.agree()
	})
}
