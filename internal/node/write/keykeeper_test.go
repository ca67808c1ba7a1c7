package write

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

func (c *world) addRotatingTenant(slug, alg string) {
	req := tenantNamed(slug)
	req.Patch = fmt.Appendf(nil, `{"key_policy":{"alg":%q,"auto_rotate":true}}`, alg)
	c.must(req)
}

func TestKeyMaintenanceIsBatchedWithNewTenantsFirst(t *testing.T) {
	t.Parallel()
	c := newWorld(t)
	for i := range 3 * tendBatch {
		c.addRotatingTenant(fmt.Sprint("bulk-", i), "ES256")
	}
	keeper := c.KeyKeeper()
	keeper.RotateDue()
	if left := len(keeper.due); left != 2*tendBatch || c.leader.Image().Counts().Keys < tendBatch {
		t.Fatalf("after one tick, %d keysets are left and there are %d keys", left, c.leader.Image().Counts().Keys)
	}

	c.addRotatingTenant("zeta", "ES256")
	c.leader.ClockOffset.Add(int64(time.Minute))
	keeper.RotateDue()
	if c.leader.Image().Get(store.KeysetPath("zeta")) == nil {
		t.Error("a new tenant waits behind the earlier ones")
	}
}

func TestKeyMaintenanceGeneratesOneRSAKeysetAtATime(t *testing.T) {
	t.Parallel()
	c := newWorld(t)
	for i, alg := range []string{"ES256", "RS256", "RS256", "ES256"} {
		c.addRotatingTenant(fmt.Sprint("t", i), alg)
	}
	keeper := c.KeyKeeper()
	keeper.findDue(c.leader.Clock())
	for _, want := range []int{2, 2, 0} {
		if batch := keeper.nextBatch(); len(batch) != want {
			t.Errorf("got the batch %+v, want %d keysets", batch, want)
		}
	}
}

func TestNewTenantsDoNotStarveAnOlderOne(t *testing.T) {
	t.Parallel()
	c := newWorld(t)
	c.addRotatingTenant("first", "RS256")
	keeper := c.KeyKeeper()
	for i, want := range []string{"t0", "first", "t2"} {
		c.addRotatingTenant(fmt.Sprint("t", i), "RS256")
		keeper.findDue(c.leader.Clock())
		if batch := keeper.nextBatch(); len(batch) != 1 || batch[0].owner != want {
			t.Errorf("got the batch %+v, want %s", batch, want)
		}
	}
}

func TestSignUpsAndABulkImportDoNotStarveEachOther(t *testing.T) {
	t.Parallel()
	c := newWorld(t)
	var names []string
	for i := range 3 * tendBatch {
		c.addRotatingTenant(fmt.Sprint("bulk-", i), "RS256")
		names = append(names, fmt.Sprint("tenant/bulk-", i))
	}
	keeper := c.KeyKeeper()
	keeper.nextChange = c.leader.Clock().Add(time.Hour) // as after an RSA key
	c.announceKeyless(names)
	assert.Len(t, c.keyless, tendBatch, "the announcements of one command")
	keeper.rotateNew(<-c.keyless)
	if keys := c.leader.Image().Counts().Keys; keys != 0 || len(keeper.due) != tendBatch {
		t.Fatalf("during a pause, there are %d keys and %d queued keysets", keys, len(keeper.due))
	}

	c.addRotatingTenant("acme", "ES256")
	c.must(tenantNamed("manual"))
	c.announceKeyless([]string{"tenant/manual", "tenant/deleted", "tenant/acme"})
	keeper.rotateNew(<-c.keyless)
	if img := c.leader.Image(); img.Get(store.KeysetPath("acme")) == nil || img.Get(store.KeysetPath("manual")) != nil {
		t.Error("exactly the sign-up must get keys at once")
	}
	if len(keeper.due) != tendBatch {
		t.Errorf("the sign-up has changed the queue to %d keysets", len(keeper.due))
	}
}

// More customers may sign up at once than fit in a batch. None of them waits for a scan.
func TestSimultaneousSignUpsGetKeysWithoutAScan(t *testing.T) {
	t.Parallel()
	c := newWorld(t)
	const customers = 3 * tendBatch
	for i := range customers {
		c.addRotatingTenant(fmt.Sprint("customer-", i), "ES256")
		c.announceKeyless([]string{fmt.Sprint("tenant/customer-", i)})
	}

	keeper := c.KeyKeeper()
	for len(c.keyless) > 0 {
		keeper.rotateNew(<-c.keyless)
	}
	assert.Equal(t, 2*customers, c.leader.Image().Counts().Keys, "an active and a next key for each customer")
}

// An announcement can wait in the queue for long, and even for this node's next term.
func TestKeyMaintenanceSkipsATenantThatNoLongerNeedsKeys(t *testing.T) {
	t.Parallel()
	c := newWorld(t)
	for _, slug := range []string{"deleted", "manual", "bystander"} {
		c.addRotatingTenant(slug, "ES256")
		c.announceKeyless([]string{"tenant/" + slug})
	}
	c.must(&mutation.Request{Op: mutation.OpTenantDelete, Name: "deleted"})
	c.must(&mutation.Request{Op: mutation.OpTenantUpdate, Name: "manual", Patch: []byte(`{"key_policy": {"auto_rotate": false}}`)})

	keeper := c.KeyKeeper()
	keeper.rotateNew(<-c.keyless)
	assert.Empty(t, keeper.failed, "failures, which would delay the keys of the slug's next tenant")
	assert.True(t, c.leader.Image().Get(store.KeysetPath("manual")) == nil, "a tenant without auto_rotate must get no keys")
	assert.NotNil(t, c.leader.Image().Get(store.KeysetPath("bystander")))
}

// interruptedKeys runs a function in the middle of the first completion of a request.
type interruptedKeys struct {
	prepare.Keys
	meanwhile func()
}

func (k *interruptedKeys) SealingKey(img *store.Image) (pki.ClusterKey, error) {
	if run := k.meanwhile; run != nil {
		k.meanwhile = nil
		run()
	}
	return k.Keys.SealingKey(img)
}

// A script imports a key right after creating its tenant, while the cluster generates the first keys.
func TestKeyImportSurvivesTheFirstKeys(t *testing.T) {
	t.Parallel()
	for _, firstToCommit := range []string{"import", "keeper"} {
		c := newWorld(t)
		c.addRotatingTenant("acme", "ES256")
		private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		require.NoError(t, err)
		der, err := x509.MarshalPKCS8PrivateKey(private)
		require.NoError(t, err)
		keys, err := pki.ReadSigningKeys(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), "")
		require.NoError(t, err)
		imported := &keys[0]
		imported.State = store.KeyActive

		first := func() { c.must(&mutation.Request{Op: mutation.OpKeyImport, Tenant: "acme", Key: imported}) }
		second := func() { assert.NoError(t, c.tendKeyset(dueKeyset{owner: "acme"})) }
		if firstToCommit == "keeper" {
			first, second = second, first
		}
		c.Keys = &interruptedKeys{Keys: c.Keys, meanwhile: first}
		second()

		keyset, err := store.Stored[store.Keyset](c.leader.Image().Get(store.KeysetPath("acme")))
		require.NoError(t, err)
		states := map[string]string{}
		for _, key := range keyset.Keys {
			states[key.KID] = key.State
		}
		assert.Equal(t, store.KeyActive, states[imported.KID], "the imported key, if the %s commits first", firstToCommit)
	}
}

// stalledKeys delays the first completion of a request by a minute, as generating its RSA keys does on an
// overloaded machine.
type stalledKeys struct {
	prepare.Keys
	once sync.Once
}

func (k *stalledKeys) SealingKey(img *store.Image) (pki.ClusterKey, error) {
	k.once.Do(func() { time.Sleep(time.Minute) })
	return k.Keys.SealingKey(img)
}

func TestKeyMaintenanceContinuesAfterSlowKeyGeneration(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newWorld(t)
		for i := range tendBatch { // only a long queue makes the keeper pause
			c.addRotatingTenant(fmt.Sprint("bulk-", i), "RS256")
		}
		c.addRotatingTenant("acme", "RS256")
		c.Keys = &stalledKeys{Keys: c.Keys}
		keeper := c.KeyKeeper()
		keeper.RotateDue()
		if c.leader.Image().Get(store.KeysetPath("acme")) == nil {
			t.Error("keys that took a minute to generate were discarded")
		}

		c.addRotatingTenant("globex", "ES256")
		for range 2 { // the oldest tenant has the first turn
			time.Sleep(5 * time.Second)
			keeper.RotateDue()
		}
		if c.leader.Image().Get(store.KeysetPath("globex")) == nil {
			t.Error("the next tenant has no keys after ten seconds")
		}
	})
}

func TestKeyMaintenanceSkipsAnUnchangedState(t *testing.T) {
	t.Parallel()
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	keeper, now := c.KeyKeeper(), c.leader.Clock()
	keeper.findDue(now)
	soon := now.Add(scanAhead - time.Second)
	if keeper.needsScan(soon) || !keeper.needsScan(now.Add(scanAhead)) {
		t.Error("an unchanged state must be scanned once per scanAhead")
	}
	c.must(tenantNamed("globex"))
	if !keeper.needsScan(soon) {
		t.Error("a changed state is not scanned")
	}
}
