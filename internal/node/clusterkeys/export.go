package clusterkeys

import (
	"errors"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// PrivateJWK decrypts a private signing key. The caller must record the export before it passes the
// key on, and zero the result after use.
func (k *Keys) PrivateJWK(img *store.Image, tenant, kid string) ([]byte, error) {
	doc := img.Get(store.KeysetPath(tenant))
	if doc == nil {
		return nil, store.NotFound(store.Ref{Kind: kinds.Keyset, Tenant: tenant})
	}

	ks, err := store.Stored[store.Keyset](doc)
	if err != nil {
		return nil, err
	}

	key, err := applier.Exportable(ks, kid)
	if errors.Is(err, store.ErrRefused) { // the private key was erased after the export was recorded
		return nil, store.Errorf(store.CodeUnavailable, "key %q of tenant %q was retired or revoked in the meantime", kid, tenant)
	}
	if err != nil {
		return nil, err
	}

	private, err := k.Ring().Open(*key.PrivateKey, prepare.SigningKeyLabel(tenant, key.KID, key.Alg)...)
	if err != nil {
		return nil, err
	}
	defer clear(private)
	if key.Imported {
		return pki.ImportedPrivateJWK(key.KID, key.Alg, key.PublicJWK, private)
	}
	return pki.PrivateJWK(key.KID, key.Alg, private)
}
