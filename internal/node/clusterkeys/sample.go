package clusterkeys

import (
	"encoding/json"
	"fmt"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// SampleTokens signs a test token with each of a tenant's private keys. The tokens have no claims
// and grant nothing.
func (k *Keys) SampleTokens(img *store.Image, tenant string) ([]cluster.SampleToken, error) {
	doc := img.Get(store.KeysetPath(tenant))
	if doc == nil {
		return nil, store.NotFound(store.Ref{Kind: kinds.Keyset, Tenant: tenant})
	}
	keyset, err := store.Stored[store.Keyset](doc)
	if err != nil {
		return nil, err
	}

	var tokens []cluster.SampleToken
	for _, key := range keyset.All() {
		if key.PrivateKey == nil {
			continue
		}
		token, err := k.sampleToken(img, tenant, key.KID)
		if err != nil {
			return nil, fmt.Errorf("sign with key %s: %w", key.KID, err)
		}
		tokens = append(tokens, cluster.SampleToken{KID: key.KID, Alg: key.Alg, State: key.State, Token: token})
	}
	return tokens, nil
}

func (k *Keys) sampleToken(img *store.Image, tenant, kid string) (string, error) {
	private, err := k.PrivateJWK(img, tenant, kid)
	if err != nil {
		return "", err
	}
	defer clear(private)

	var key jose.JSONWebKey
	if err := json.Unmarshal(private, &key); err != nil {
		return "", err
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, nil)
	if err != nil {
		return "", err
	}
	signed, err := signer.Sign([]byte("{}"))
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
}
