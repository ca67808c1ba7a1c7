package write

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestSessionRevocationsOutliveTheLongestSessionAndThenExpire(t *testing.T) {
	t.Parallel()
	c := newWorld(t)
	create := tenantNamed("acme")
	create.Patch = []byte(`{"login": {"upstream": "corp", "allow": [{"groups": "eng"}], "max_session": "1h"}}`)
	c.must(create)
	c.must(&mutation.Request{Op: mutation.OpSessionRevoke, Tenant: "acme", All: true})

	const day = 24 * time.Hour
	c.leader.ClockOffset.Add(int64(90 * day))
	if c.ExpireSessionRevocations() {
		t.Fatal("the revocation was removed while a session could still be valid")
	}
	c.leader.ClockOffset.Add(int64(2 * day))
	removed := c.ExpireSessionRevocations()
	assert.True(t, removed, "ExpireSessionRevocations")
	expired := c.leader.Image().Get(store.TenantPath("acme")).Head.(*store.Tenant)
	assert.Nil(t, expired.SessionRevocations)
	assert.Equal(t, "corp", expired.Login.Upstream)
}

func TestSessionRevokeSuggestsAllOnceTheTenantIsFull(t *testing.T) {
	t.Parallel()
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	var err error
	for length := 1; err == nil; length++ {
		claims := map[string]string{"sub": strings.Repeat("a", length)}
		for _, name := range strings.Split("bcdefghijk", "") {
			claims[name] = strings.Repeat(name, 500)
		}
		_, err = c.write(&mutation.Request{Op: mutation.OpSessionRevoke, Tenant: "acme", Claims: claims})
	}
	if refusal := err.(*store.Error); refusal.Code != store.CodeRefused || !strings.Contains(refusal.Hint, "--all") {
		t.Fatal(err)
	}
	c.must(&mutation.Request{Op: mutation.OpSessionRevoke, Tenant: "acme", All: true})
}

func TestSessionRevokeRefusesClaimsThatLookEncrypted(t *testing.T) {
	t.Parallel()
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	claims := map[string]string{"enc": "x", "key_id": "x", "nonce": "x", "ciphertext": "x"}
	if _, err := c.write(&mutation.Request{Op: mutation.OpSessionRevoke, Tenant: "acme", Claims: claims}); !errors.Is(err, store.ErrInvalid) {
		t.Errorf("write(%v) = %v, want ErrInvalid", claims, err)
	}
	claims["sub"] = "x"
	c.must(&mutation.Request{Op: mutation.OpSessionRevoke, Tenant: "acme", Claims: claims})
}
