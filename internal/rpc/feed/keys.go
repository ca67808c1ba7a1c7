package feed

import (
	"bytes"
	"slices"
	"sync"

	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/store"
)

// A keyChange tells a session to send a tenant's active private keys.
type keyChange struct {
	slug  string
	gone  bool     // the mirror must delete the tenant's keys instead
	added []string // IDs of the keys that the mirror does not have yet, for the audit log
}

// activeKeys returns the active keys of a tenant, starting with that of the default algorithm.
func activeKeys(img *store.Image, slug string) (active []*store.Key) {
	doc := img.Get(store.KeysetPath(slug))
	if doc == nil {
		return nil
	}
	keyset, err := store.Stored[store.Keyset](doc)
	if err != nil {
		return nil // an image holds no keyset that cannot be decoded
	}
	for _, key := range keyset.All() {
		if key.State == store.KeyActive && key.PrivateKey != nil {
			active = append(active, key)
		}
	}
	return active
}

func sameKey(a, b *store.Key) bool { return a.KID == b.KID && bytes.Equal(a.PublicJWK, b.PublicJWK) }

// addKeyChanges adds the tenants whose active keys differ between two images to an update. It
// calls progress for each tenant.
func (update *item) addKeyChanges(changes []*change, prev, img *store.Image, progress func()) {
	for _, c := range changes {
		progress()
		path := store.KeysetPath(c.slug)
		switch {
		case c.reset && !c.all:
			update.keys = append(update.keys, keyChange{slug: c.slug, gone: true})
			continue
		case !c.reset && prev.Get(path) == img.Get(path):
			continue
		}

		before, after := activeKeys(prev, c.slug), activeKeys(img, c.slug)
		if c.reset { // the mirror may not have been allowed to see the earlier keys
			before = nil
		} else if slices.EqualFunc(before, after, sameKey) {
			continue
		}

		kc := keyChange{slug: c.slug, gone: len(after) == 0}
		for _, key := range after {
			if !slices.ContainsFunc(before, func(old *store.Key) bool { return sameKey(old, key) }) {
				kc.added = append(kc.added, key.KID)
			}
		}
		update.keys = append(update.keys, kc)
		update.img = img
	}
}

// keyCache holds the encoded private keys of each tenant, so that they are decrypted once for all
// mirrors. It is emptied when the last mirror disconnects.
type keyCache struct {
	mu      sync.Mutex
	tenants map[string]*encodedKeys
}

type encodedKeys struct {
	keyset *store.Doc
	frame  []byte
	kids   []string
}

// get returns a tenant's active private keys in img.
func (c *keyCache) get(node Node, img *store.Image, slug string) (*encodedKeys, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	keyset := img.Get(store.KeysetPath(slug))
	if cached := c.tenants[slug]; cached != nil && cached.keyset == keyset {
		return cached, nil
	}

	encoded := &encodedKeys{keyset: keyset}
	keys := mirrorwire.Keys{Tenant: slug}
	for _, key := range activeKeys(img, slug) {
		jwk, err := node.PrivateJWK(img, slug, key.KID)
		if err != nil {
			return nil, err
		}
		defer clear(jwk)
		keys.Active = append(keys.Active, mirrorwire.Key{KID: key.KID, Alg: key.Alg, JWK: jwk})
		encoded.kids = append(encoded.kids, key.KID)
	}
	encoded.frame = mirrorwire.AppendKeys(nil, &keys)

	if c.tenants == nil {
		c.tenants = map[string]*encodedKeys{}
	}
	c.tenants[slug] = encoded
	return encoded, nil
}

func (c *keyCache) forget(slug string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.tenants, slug)
}

func (c *keyCache) forgetAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tenants = nil
}
