package zitadel

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/pkg/reader"
)

// clientKeys caches the public keys of clients that have a jwks_uri.
type clientKeys struct {
	mu   sync.Mutex
	sets map[string]fetchedKeys // by URL
}

type fetchedKeys struct {
	jose.JSONWebKeySet
	at time.Time
}

// keysAge is how long fetched keys are cached. keysPause is the minimum delay before an unknown kid
// triggers another fetch.
const (
	keysAge   = 15 * time.Minute
	keysPause = 10 * time.Second
)

// keysClient does not follow redirects, so that a client cannot point it at another host.
var keysClient = &http.Client{
	Timeout:       5 * time.Second,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// find returns the client's key with the given kid, or nil. An empty kid matches only if the client
// has exactly one key.
func (k *clientKeys) find(ctx context.Context, c *reader.Client, kid string) (*jose.JSONWebKey, error) {
	if c.JWKSURI == "" {
		var set jose.JSONWebKeySet
		err := json.Unmarshal(c.JWKS, &set)
		return keyIn(set, kid), err
	}

	k.mu.Lock()
	cached := k.sets[c.JWKSURI]
	k.mu.Unlock()
	key, age := keyIn(cached.JSONWebKeySet, kid), time.Since(cached.at)
	if age < keysPause || (key != nil && age < keysAge) {
		return key, nil
	}
	set, err := fetchKeys(ctx, c.JWKSURI)
	if err != nil {
		return key, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sets[c.JWKSURI] = fetchedKeys{set, time.Now()}
	return keyIn(set, kid), nil
}

func keyIn(set jose.JSONWebKeySet, kid string) *jose.JSONWebKey {
	for i, key := range set.Keys {
		matches := key.KeyID == kid || (kid == "" && len(set.Keys) == 1)
		if key.IsPublic() && matches {
			return &set.Keys[i]
		}
	}
	return nil
}

func fetchKeys(ctx context.Context, address string) (set jose.JSONWebKeySet, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return set, err
	}
	res, err := keysClient.Do(r)
	if err != nil {
		return set, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return set, fmt.Errorf("%s: %s", address, res.Status)
	}
	return set, json.NewDecoder(io.LimitReader(res.Body, 1<<20)).Decode(&set)
}
