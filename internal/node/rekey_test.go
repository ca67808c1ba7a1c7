package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// rekey calls Rekey until the rollover is done, as the rpc client does.
func (c *trio) rekey() *cluster.Rekeyed {
	c.t.Helper()
	r := &cluster.Rekeyed{Roll: uuid.New().String()}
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
		r, err = c.leader().Keys.Rekey(ctx, cluster.RekeyRequest{Roll: roll}, access.Local("0"))
		retryable := errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknown)
		if err != nil && !retryable {
			c.t.Fatalf("Rekey = %v, want success, ErrUnavailable or ErrUnknown", err)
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
			if has := n.Keys.Ring().IDs(); has != id {
				return fmt.Errorf("%s holds %s, want %s", n.Name(), has, id)
			}
		}
		return nil
	})
	for _, n := range c.running() {
		if ids := snapshot.SealKeyIDs(n.Image()); len(ids) != 1 || ids[0] != id {
			c.t.Errorf("in %s things are sealed under %v, want %s", n.Name(), ids, id)
		}
		if _, err := clusterinfo.Authority(n.Image(), n.Keys.Ring()); err != nil {
			c.t.Errorf("%s cannot load the CA: %v", n.Name(), err)
		}
		if _, err := n.Keys.RequestKey(n.Image()); err != nil {
			c.t.Errorf("%s cannot load the request key: %v", n.Name(), err)
		}
	}
}

func (c *trio) exported(tenant string) string {
	c.t.Helper()
	n := c.leader()
	b, err := n.Keys.PrivateJWK(n.Image(), tenant, activeKid(c.t, n, tenant))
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
		before, old := c.exported("t0"), c.leader().Keys.Ring().First().ID()
		r := c.rekey()
		assert.Equal(t, old, r.OldKeyID)
		assert.NotEqual(t, old, r.KeyID)
		assert.Equal(t, 12, r.Values, "two keys per tenant, the CA key and the request key")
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
		r := &clusterkeys.Call{Keys: c.leader().Keys, Actor: "test", Began: time.Now()}
		if p := r.Progress("first", nil); p.Roll != "first" || p.Done {
			t.Errorf("before it begins: %+v", p)
		}
		if err := r.Begin(t.Context(), c.leader().Image(), "first", ""); err != nil {
			t.Fatal(err)
		}
		begun := r.Progress("second", nil)
		assert.Equal(t, "first", begun.Roll)
		assert.Equal(t, mutation.RollBegun, begun.Phase)
		assert.False(t, begun.Done, "Done after the first step")
		c.switchNow(r)
		c.all(r)
		c.retireNow(r)
		p := r.Progress("first", nil)
		assert.Equal(t, "first", p.Roll)
		assert.True(t, p.Done, "Done after the last step")
		assert.Equal(t, "retired", p.Phase)
		assert.Equal(t, clusterinfo.ClusterKeys(c.leader().Image())[0].ID, p.KeyID)
		again, err := c.leader().Keys.Rekey(t.Context(), cluster.RekeyRequest{Roll: "first"}, access.Local("0"))
		require.NoError(t, err)
		assert.Equal(t, p.KeyID, again.KeyID, "the key that a retry reports")
		assert.True(t, again.Done, "Done of a retry")
	})
}

// The new CA's key is re-encrypted like the current one's, whichever rollover advances
// first.
func TestRekeyAndCARolloverCanOverlap(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		r := &clusterkeys.Call{Keys: c.leader().Keys, Actor: "test", Began: time.Now()}
		c.begun(r)
		if _, err := c.leader().Issuer.Rotate(t.Context(), cluster.RotateRequest{}, access.Local("0")); err != nil {
			t.Fatal(err)
		}
		done := c.rekey()
		c.wantOneKey(done.KeyID)
		c.until("the new CA to sign", func() error {
			if f := clusterinfo.ClusterInfo(c.leader().Image()); f.OldCA == "" {
				return errors.New("the one before signs")
			}
			return nil
		})
		c.wantOneKey(done.KeyID)
		c.agree()
	})
}
