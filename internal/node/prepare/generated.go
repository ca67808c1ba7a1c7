package prepare

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"uuid"

	"github.com/cpctl/cpctl/internal/base/secrethash"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// generated holds the values generated for one request, so that rebuilding its command reuses them.
type generated struct {
	uids     []string
	clientID string
	keys     []store.Key     // signing keys, with their private parts encrypted
	secret   *clientSecret   // an imported secret, whose hash may be slow to compute
	verified map[string]bool // whether the imported secret matches a slow hash, by hash
}

// clientSecret is a new secret of a client.
type clientSecret struct {
	plain string // the plaintext; empty if the secret was imported
	hint  string
	hash  string
	mark  string // keyed digest of the secret, for fast comparison; "" if the hash itself is fast to verify
}

// stored returns the secret as it is stored, without its ID and state.
func (s *clientSecret) stored() store.Secret {
	return store.Secret{Hint: s.hint, Hash: s.hash, Mark: s.mark}
}

// MaxImportedSecret is the maximum length of an imported secret, in bytes.
const MaxImportedSecret = 256

// uid returns the i-th UID generated for the request. UIDs are UUIDv7, so that they sort by time.
func (g *generated) uid(i int) string {
	for len(g.uids) <= i {
		g.uids = append(g.uids, uuid.NewV7().String())
	}
	return g.uids[i]
}

// newClientID generates a client ID with 100 random bits. It is lowercase and omits look-alike
// characters, so that it is easy to type.
func (g *generated) newClientID() string {
	const letters = "abcdefghijkmnpqrstuvwxyz23456789" // 32 characters; omits l, o, 0 and 1
	if g.clientID == "" {
		id := make([]byte, 20)
		rand.Read(id) // never fails
		for i := range id {
			id[i] = letters[id[i]%32]
		}
		g.clientID = string(id)
	}

	return g.clientID
}

// newSecret hashes the secret that the request imports, or derives a new secret from the request's
// seed. The caller sends the same seed with each retry, so a retry returns the same secret even
// though the plaintext is never stored.
func (r *PendingRequest) newSecret(client store.Ref, now store.Time) (*clientSecret, error) {
	if r.generated.secret != nil {
		return r.generated.secret, nil
	}

	if r.Request.Secret != nil {
		plain := *r.Request.Secret
		if plain == "" || len(plain) > MaxImportedSecret {
			return nil, store.Errorf(store.CodeInvalid, "an imported client secret must have 1 to %d bytes", MaxImportedSecret)
		}
		mark := r.key.SecretMark(client.Tenant, client.Name, plain)
		secret := &clientSecret{hint: pki.SecretHint(plain)}
		hash := func() { secret.hash = pki.HashImported(plain, SaltOf(mark)) }
		if pki.IsGenerated(plain) {
			hash()
		} else {
			secret.mark = mark
			if err := r.inQueue("", hash); err != nil {
				return nil, err
			}
		}
		r.generated.secret = secret
		return r.generated.secret, nil
	}

	plain, err := r.deriveSecret(now)
	if err != nil {
		return nil, store.Errorf(store.CodeInvalid, "%v", err)
	}

	salt := SaltOf(r.key.SecretMark(client.Tenant, client.Name, plain))
	return &clientSecret{plain: plain, hint: pki.SecretHint(plain), hash: pki.HashSecret(plain, salt)}, nil
}

// deriveSecret returns the secret that the request generates at the given time.
//
// A SeedKey is chosen by the caller, so it may be guessable or reused. The seed therefore also depends
// on the cluster's request key, which prevents guessing; on the actor, so that another identity
// cannot get the secret by repeating the request; and on the time, so that reusing the SeedKey after
// the request's record has expired yields a new secret.
func (r *PendingRequest) deriveSecret(createdAt store.Time) (string, error) {
	seed := r.Request.Seed
	if key := r.Request.SeedKey; key != "" {
		sum := r.key.Write(fmt.Appendf(nil, "secret seed\x00%q%q%d", r.actor, key, createdAt))
		seed = sum[:]
	}
	return pki.DeriveSecret(seed, r.Request.ID)
}

// SecretIn returns the secret that an earlier attempt of the request generated. It returns ""
// unless doc still has that secret and the request carries the original seed.
func (r *PendingRequest) SecretIn(doc *store.Doc) string {
	var client struct {
		Secrets []store.Secret `json:"secrets"`
	}
	if json.Unmarshal(doc.Bytes, &client) != nil {
		return ""
	}

	for _, s := range client.Secrets {
		plain, err := r.deriveSecret(s.CreatedAt)
		if err == nil && secrethash.IsFast(s.Hash) && pki.VerifySecret(s.Hash, plain) {
			return plain
		}
	}

	return ""
}

// signingKey returns the i-th signing key generated for the request, with its private part
// encrypted. The caller sets the key's times and state.
func (r *PendingRequest) signingKey(i int, tenant, alg string) (store.Key, error) {
	// Regenerate any signing keys that were encrypted with a previous cluster key, which may have
	// been deleted. This is safe because those signing keys were never used.
	keys := r.generated.keys
	if i < len(keys) && (keys[i].PrivateKey.KeyID != r.sealingKey.ID() || keys[i].Alg != alg) {
		keys = keys[:i]
	}

	for len(keys) <= i {
		var (
			kid     string
			public  json.RawMessage
			private []byte
			err     error
		)
		generate := func() { kid, public, private, err = pki.GenerateKey(alg) }
		if isRSA := strings.HasPrefix(alg, "RS") || strings.HasPrefix(alg, "PS"); !isRSA {
			generate()
		} else if err := r.inQueue("", generate); err != nil { // an RSA key takes as long as several hashes
			return store.Key{}, err
		}
		if err != nil {
			return store.Key{}, err
		}

		sealed, err := r.sealingKey.Seal(private, SigningKeyLabel(tenant, kid, alg)...)
		if err != nil {
			return store.Key{}, fmt.Errorf("encrypt key %s: %w", kid, err)
		}

		keys = append(keys, store.Key{KID: kid, Alg: alg, PublicJWK: public, PrivateKey: &sealed})
		clear(private)
	}

	r.generated.keys = keys
	return keys[i], nil
}

// SigningKeyLabel returns the label that binds an encrypted private key to its tenant, key ID and
// algorithm. Decryption fails with any other label.
func SigningKeyLabel(tenant, kid, alg string) []string {
	return []string{"cpctl signing key", tenant, kid, alg}
}
