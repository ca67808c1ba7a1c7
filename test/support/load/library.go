package load

import (
	"encoding/json"
	"sync"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/histories"
)

// Library caches validated documents by digest, because readers see the same
// ones repeatedly and validation is slow.
type Library struct {
	mu    sync.Mutex
	known map[store.Digest]*decoded
}

// decoded has the parts of a document that the checks need.
type decoded struct {
	histories.Doc
	sum       store.Digest
	keyset    *store.Keyset   // for a keyset: kid, state and expiry of each key
	published map[string]bool // for a JWKS: its kids
}

// decode validates and decodes a document.
func (l *Library) decode(path string, b []byte) (*decoded, error) {
	sum := store.Sum(path, b)
	l.mu.Lock()
	d := l.known[sum]
	l.mu.Unlock()
	if d != nil {
		return d, nil
	}
	v, err := store.DecodeDoc(path, b)
	if err != nil {
		return nil, err
	}
	d = &decoded{sum: sum}
	if d.Doc, err = histories.Seen(b); err != nil {
		return nil, err
	}
	switch v := v.(type) {
	case *store.Keyset:
		d.keyset = &store.Keyset{Tenant: v.Tenant, Meta: v.Meta}
		for _, k := range v.Keys {
			d.keyset.Keys = append(d.keyset.Keys, store.Key{KID: k.KID, State: k.State, VerifyUntil: k.VerifyUntil})
		}
	case *store.JWKS:
		d.published = map[string]bool{}
		for _, raw := range v.Keys {
			var k struct {
				KID string `json:"kid"`
			}
			if err := json.Unmarshal(raw, &k); err != nil {
				return nil, err
			}
			d.published[k.KID] = true
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.known == nil {
		l.known = map[store.Digest]*decoded{}
	}
	l.known[sum] = d
	return d, nil
}
