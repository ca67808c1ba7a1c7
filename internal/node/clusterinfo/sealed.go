package clusterinfo

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// These labels, together with the cluster ID, bind the cluster's encrypted secrets to their purpose.
const (
	AuthorityLabel  = "cpctl ca private key"
	RequestKeyLabel = "cpctl request key"
)

// Authority decrypts the CA's private key with the cluster keys and returns the CA.
func Authority(img *store.Image, ring pki.Keyring) (*pki.Authority, error) {
	f := ClusterInfo(img)
	if f.ClusterID == "" {
		return nil, errors.New("the cluster is not initialized yet")
	}

	private, err := ring.Open(f.CAKey, AuthorityLabel, f.ClusterID)
	if err != nil {
		return nil, fmt.Errorf("decrypt the CA's private key: %w", err)
	}
	return pki.LoadAuthority([]byte(f.CA), private)
}

// CheckSealed verifies that ring can decrypt every signing key and secret setting in an archive.
// It first calls usable with the ID of each value's cluster key, and stops at any error.
func CheckSealed(archive *store.Image, ring pki.Keyring, usable func(keyID string) error) error {
	check := func(what string, value store.Sealed, label []string) error {
		if err := usable(value.KeyID); err != nil {
			return err
		}
		plain, err := ring.Open(value, label...)
		if err != nil {
			return store.Errorf(store.CodeIntegrity, "cannot decrypt %s in the archive with this cluster's key (%s): %v", what, value.KeyID, err).
				WithHint("the archive was modified or created by hand; nothing was changed")
		}
		clear(plain)
		return nil
	}

	for doc := range archive.Scan("keys/") {
		ref, err := store.ParsePath(doc.Path)
		if err != nil || ref.Kind != kinds.Keyset {
			continue
		}
		set, err := store.Stored[store.Keyset](doc)
		if err != nil {
			return err
		}
		for _, key := range slices.Concat(set.Keys, set.More) {
			if key.PrivateKey == nil {
				continue
			}
			if err := check(fmt.Sprintf("key %s of %q", key.KID, set.Tenant), *key.PrivateKey, prepare.SigningKeyLabel(set.Tenant, key.KID, key.Alg)); err != nil {
				return err
			}
		}
	}

	for doc := range archive.Scan("tenants/") {
		for _, secret := range store.SettingSecrets(doc.Bytes) {
			ref, err := store.ParsePath(doc.Path)
			if err != nil {
				return err
			}
			if err := check(secret.Name()+" of "+ref.String(), secret.Value, prepare.SettingLabel(ref, secret.Path)); err != nil {
				return err
			}
		}
	}

	return nil
}
