package node

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// signing returns a cluster whose tenants have clients and signing keys.
func signing(t *testing.T, slugs ...string) *trio {
	t.Helper()
	c := newTrio(t, "n1")
	for _, slug := range slugs {
		tenant := tenantNamed(slug)
		tenant.Patch = []byte(`{"key_policy":{"alg":"ES256"}}`)
		c.must(tenant)
		c.must(clientNamed(slug, "web"))
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: slug})
	}
	return c
}

func withoutKeys(t *testing.T, n *Node, archive, id string, dryRun bool) (*cluster.RestoreResult, error) {
	t.Helper()
	req := cluster.RestoreRequest{RequestID: id, DryRun: dryRun, WithoutKeys: true}
	return n.Restorer.Restore(soon(t), strings.NewReader(archive), req, access.Local("0"))
}

// documentsBelow returns the documents below a prefix, by path.
func documentsBelow(img *store.Image, prefix string) map[string]string {
	all := map[string]string{}
	for d := range img.Scan(prefix) {
		all[d.Path] = string(d.Bytes)
	}
	return all
}

func TestRestoreWithoutKeysKeepsTheClustersKeys(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		other := signing(t, "acme", "hooli")
		other.must(tenantNamed("initech"))
		other.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: store.GlobalOwner, Alg: "EdDSA"})
		archive, want := archiveOf(t, other.leader()), other.leader().Image()

		c := signing(t, "acme", "globex")
		n := c.leader()
		acme := documentsBelow(n.Image(), "keys/acme/")
		_, err := restoreArchive(n, archive, "whole", false)
		var refusal *store.Error
		require.ErrorAs(t, err, &refusal, "restoring the archive with its keys")
		require.Equal(t, store.CodeIntegrity, refusal.Code)
		require.Contains(t, refusal.Hint, "--without-keys")
		require.Contains(t, refusal.Hint, "--offline")

		dry, err := withoutKeys(t, n, archive, "first", true)
		if err != nil {
			t.Fatal(err)
		}
		done, err := withoutKeys(t, n, archive, "first", false)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(dry.Changes, done.Changes) || dry.After != done.After {
			t.Errorf("a dry run says %v and %v, the restore did %v and %v",
				dry.Changes, dry.After, done.Changes, done.After)
		}

		img := n.Image()
		if got := documentsBelow(img, "tenants/"); !maps.Equal(got, documentsBelow(want, "tenants/")) {
			t.Errorf("tenants, clients and scopes are not those of the archive: %v", slices.Sorted(maps.Keys(got)))
		}
		if got := documentsBelow(img, "keys/acme/"); !maps.Equal(got, acme) {
			t.Error("the keys of a tenant that was there are others now")
		}
		for _, slug := range []string{"hooli", store.GlobalOwner} {
			if kid := activeKid(t, n, slug); kid == activeKid(t, other.leader(), slug) || c.exported(slug) == "" {
				t.Errorf("%s did not get a keyset of its own", slug)
			}
		}
		if alg := keysetOf(t, img, "hooli").Keys[0].Alg; alg != "ES256" {
			t.Errorf("hooli has keys for %s, its policy says ES256", alg)
		}
		for _, slug := range []string{"globex", "initech"} { // globex was removed, and initech never had keys
			if img.Get(store.KeysetPath(slug)) != nil {
				t.Errorf("%s has keys", slug)
			}
		}
		assert.Equal(t, img.Counts(), done.After)
		assert.Equal(t, 2, done.NewKeys, "NewKeys")
		assert.Equal(t, img.DataDigest(), done.Digest)

		again, err := withoutKeys(t, n, archive, "first", false)
		if err != nil || !again.Replayed {
			t.Errorf("the same request again: %+v, %v", again, err)
		}
		if _, err := withoutKeys(t, n, archive, "second", false); err != nil || n.Image().Revision() != img.Revision() {
			t.Errorf("the same archive again, at revision %d, not %d: %v", n.Image().Revision(), img.Revision(), err)
		}
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "hooli"})
	})
}

func keysetOf(t *testing.T, img *store.Image, slug string) *store.Keyset {
	t.Helper()
	ks, err := store.Stored[store.Keyset](img.Get(store.KeysetPath(slug)))
	if err != nil {
		t.Fatal(err)
	}
	return ks
}

// A restore must keep a key from a concurrent rotation, because that key may
// already be in use.
func TestRestoreWithoutKeysKeepsConcurrentRotations(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		archive := archiveOf(t, signing(t, "acme", "hooli").leader())
		c := signing(t, "acme")
		h := c.halt(soon(t), archive, cluster.RestoreRequest{RequestID: "r1", WithoutKeys: true}, mutation.SysStagePut, 1)
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme"})
		c.must(tenantNamed("hooli")) // the restore is about to create this tenant with new keys
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "hooli", Alg: "EdDSA"})
		acme, hooli := activeKid(t, c.leader(), "acme"), activeKid(t, c.leader(), "hooli")
		h.on()
		if err := <-h.over; err != nil {
			t.Fatal(err)
		}
		if got := activeKid(t, c.leader(), "acme"); got != acme {
			t.Errorf("acme signs with %s, was rotated to %s", got, acme)
		}
		if got := activeKid(t, c.leader(), "hooli"); got != hooli {
			t.Errorf("hooli signs with %s, had got %s meanwhile", got, hooli)
		}
		if c.leader().Image().Get(store.ClientPath("hooli", "web")) == nil {
			t.Error("hooli did not come back")
		}
	})
}

// An archive lacks the keys created after it, so tokens signed with them no longer
// verify after the restore.
func TestRestoreReportsLostKeys(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := signing(t, "acme")
		archive := archiveOf(t, c.leader())
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme"})
		newest := keysetOf(t, c.leader().Image(), "acme").Keys[1].KID
		r, err := restoreArchive(c.leader(), archive, "r1", true)
		if err != nil || !slices.Equal(r.LostKeys, []string{"key/acme/" + newest}) {
			t.Errorf("lost keys %v, want the one that was made since, %s; %v", r.LostKeys, newest, err)
		}
	})
}
