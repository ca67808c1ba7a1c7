package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"
	"time"
	"uuid"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// setKeyPolicy creates or updates a tenant with fields of its key policy.
func (c *trio) setKeyPolicy(op mutation.Op, slug, fields string) {
	c.t.Helper()
	patch := json.RawMessage(`{"key_policy":{"alg":"ES256",` + fields + `}}`)
	c.must(&mutation.Request{Op: op, Name: slug, Patch: patch})
}

// nextKey returns the next key of a tenant.
func (c *trio) nextKey(slug string) store.Key {
	c.t.Helper()
	ks, err := store.Stored[store.Keyset](c.leader().Image().Get(store.KeysetPath(slug)))
	if err != nil {
		c.t.Fatal(err)
	}
	for _, k := range ks.Keys {
		if k.State == store.KeyNext {
			return k
		}
	}
	c.t.Fatalf("%s has no next key", slug)
	return store.Key{}
}

// rotationWait requests a rotation and returns how long after its publication the next key will sign.
func (c *trio) rotationWait(slug string) time.Duration {
	c.t.Helper()
	published := c.nextKey(slug).PublishedAt
	a := c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: slug, Safe: true})
	if a.Outcome != mutation.Scheduled {
		c.t.Fatalf("the rotation of %s is %s, want it scheduled", slug, a.Outcome)
	}
	return a.EffectiveAt.Std().Sub(published.Std())
}

func TestLoweringJWKSMaxAgeDoesNotHastenARotation(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		const lower = `{"key_policy":{"jwks_max_age":"5m"}}`
		apply := func(req cluster.ApplyRequest, wanted ...plan.Wanted) {
			t.Helper()
			req.RequestID = uuid.New().String()
			if _, err := c.leader().Manifests.Apply(c.soon(), &req, wanted, access.Local("0")); err != nil {
				t.Fatal(err)
			}
		}
		manifest := func(slug string) plan.Wanted {
			return plan.Wanted{Kind: "tenant", Tenant: slug, Manifest: json.RawMessage(lower)}
		}
		owned := cluster.ApplyRequest{Options: plan.Options{Owner: "default"}}

		// Each case lowers the JWKS max-age in a different way. It is given an earlier
		// state in which the tenant had the shorter value.
		for _, path := range []struct {
			slug  string
			lower func(slug string, earlier *store.Image)
		}{
			{"restore", func(_ string, earlier *store.Image) {
				var archive bytes.Buffer
				if err := snapshot.Write(&archive, earlier, c.leader().ClusterID()); err != nil {
					t.Fatal(err)
				}
				req := cluster.RestoreRequest{RequestID: uuid.New().String()}
				if _, err := c.leader().Restorer.Restore(c.soon(), &archive, req, access.Local("0")); err != nil {
					t.Fatal(err)
				}
			}},
			{"update", func(slug string, _ *store.Image) {
				c.setKeyPolicy(mutation.OpTenantUpdate, slug, `"jwks_max_age":"5m"`)
			}},
			{"twice", func(slug string, _ *store.Image) {
				c.setKeyPolicy(mutation.OpTenantUpdate, slug, `"jwks_max_age":"30m"`)
				c.setKeyPolicy(mutation.OpTenantUpdate, slug, `"jwks_max_age":"5m"`)
			}},
			{"apply", func(slug string, _ *store.Image) { apply(owned, manifest(slug)) }},
			{"staged", func(slug string, _ *store.Image) {
				wanted := []plan.Wanted{manifest(slug)}
				for i := range 150 { // too large for one command
					name := fmt.Sprint("web-", i)
					wanted = append(wanted, plan.Wanted{
						Kind:     "client",
						Tenant:   slug,
						Name:     name,
						Manifest: json.RawMessage(`{"token_endpoint_auth_method":"none","redirect_uris":["https://app.example/cb"]}`),
					})
				}
				apply(owned, wanted...)
			}},
			{"undo", func(slug string, _ *store.Image) {
				apply(cluster.ApplyRequest{Undo: c.leader().Image().Revision()}, manifest(slug))
			}},
			{"partial", func(slug string, earlier *store.Image) {
				doc := earlier.Get(store.TenantPath(slug))
				apply(cluster.ApplyRequest{Restore: true, Options: owned.Options},
					plan.Wanted{
						Kind:     "tenant",
						Tenant:   slug,
						Manifest: doc.Bytes,
						Archived: &plan.Archived{TenantUID: doc.Head.(*store.Tenant).UID},
					})
			}},
		} {
			c.setKeyPolicy(mutation.OpTenantCreate, path.slug, `"jwks_max_age":"5m"`)
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: path.slug})
			earlier := c.leader().Image()
			c.setKeyPolicy(mutation.OpTenantUpdate, path.slug, `"jwks_max_age":"1h"`)

			path.lower(path.slug, earlier)
			tenant := c.leader().Image().Get(store.TenantPath(path.slug)).Head.(*store.Tenant)
			if got := time.Duration(tenant.KeyPolicy.JWKSMaxAge); got != 5*time.Minute {
				t.Fatalf("%s: jwks_max_age is %s, want 5m", path.slug, got)
			}
			if got := c.rotationWait(path.slug); got != time.Hour {
				t.Errorf("%s: the next key signs %s after its publication, want 1h", path.slug, got)
			}
		}
	})
}

func TestOldJWKSMaxAgeAppliesUntilCachesExpire(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.setKeyPolicy(mutation.OpTenantCreate, "acme", `"jwks_max_age":"1h"`)
		emergency := func() { c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme"}) }
		emergency()
		c.setKeyPolicy(mutation.OpTenantUpdate, "acme", `"jwks_max_age":"5m"`)

		// The old max-age is remembered across a restart, and also applies to keys that
		// are published afterward.
		c.close("n1")
		c.open("n1", false)
		c.clock.Add(int64(20 * time.Minute))
		emergency()
		if got := c.rotationWait("acme"); got < 30*time.Minute || got > 41*time.Minute {
			t.Errorf("20m after the change, the wait is %s, want the remaining 40m", got)
		}

		emergency() // cancels the scheduled rotation
		c.clock.Add(int64(time.Hour))
		emergency()
		if got := c.rotationWait("acme"); got != 5*time.Minute {
			t.Errorf("after the cached sets have expired, the wait is %s, want 5m", got)
		}
	})
}

func TestOldJWKSMaxAgeDelaysAutomaticRotation(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		const short = `"auto_rotate":true,"rotation_period":"1h","prepublish":"10m","jwks_max_age":"10m"`
		const long = `"auto_rotate":true,"rotation_period":"3h","prepublish":"2h","jwks_max_age":"2h"`
		c.setKeyPolicy(mutation.OpTenantCreate, "lowered", long)
		// The leader checks this tenant's keys after those of "lowered".
		c.setKeyPolicy(mutation.OpTenantCreate, "unchanged", short)
		waitForKeys := func(slug string, keys int) {
			t.Helper()
			c.until("the keys of "+slug, func() error {
				if c.leader().Image().Get(store.KeysetPath(slug)) == nil || len(c.states(slug)) != keys {
					return fmt.Errorf("there are not %d", keys)
				}
				return nil
			})
		}
		waitForKeys("lowered", 2)
		waitForKeys("unchanged", 2)
		c.setKeyPolicy(mutation.OpTenantUpdate, "lowered", short)

		c.clock.Add(int64(61 * time.Minute))
		waitForKeys("unchanged", 3)
		if got := c.states("lowered"); len(got) != 2 {
			t.Errorf("the keys rotated while sets with a max-age of 2h were cached: %v", got)
		}
		c.clock.Add(int64(time.Hour))
		waitForKeys("lowered", 3)
	})
}
