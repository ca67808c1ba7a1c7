package provider

import (
	"context"
	"crypto/ed25519"
	"errors"
	"slices"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/internal/base/jwks"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

// Size limits for the key set at a jwks_uri, in bytes.
const (
	maxTrustedKeysSize   = 1 << 20
	maxUntrustedKeysSize = 64 << 10
)

// maxKeysTried limits the signature checks that one request can cause.
const maxKeysTried = 20

// algEd25519 is the name that RFC 9864 gives to EdDSA with the curve Ed25519. go-jose does not know it.
const algEd25519 jose.SignatureAlgorithm = "Ed25519"

// assertionAlgorithms are the signature algorithms of client assertions.
var assertionAlgorithms = append(slices.Clone(algorithms), algEd25519)

// sameAlgorithm reports whether two names mean the same algorithm. Ed25519 is the only supported curve of EdDSA.
func sameAlgorithm(a, b string) bool {
	isEdDSA := func(name string) bool { return name == string(jose.EdDSA) || name == string(algEd25519) }
	return a == b || (isEdDSA(a) && isEdDSA(b))
}

// ed25519Verifier is a [jose.OpaqueVerifier] for signatures with algEd25519.
type ed25519Verifier struct{ key any }

func (v ed25519Verifier) VerifyPayload(payload, signature []byte, _ jose.SignatureAlgorithm) error {
	key, ok := v.key.(ed25519.PublicKey)
	if !ok || !ed25519.Verify(key, payload, signature) {
		return jose.ErrCryptoFailure
	}
	return nil
}

// clientKeys returns a client's public signing keys. A key set at a jwks_uri is fetched again early
// if it lacks the given kid, because the client may have rotated its keys.
func (p *Provider) clientKeys(ctx context.Context, c client, kid string) ([]jose.JSONWebKey, error) {
	hasKey := func(keys []jose.JSONWebKey) bool {
		return slices.ContainsFunc(keys, func(k jose.JSONWebKey) bool { return kid == "" || k.KeyID == kid })
	}
	var keys []jose.JSONWebKey
	var err error
	switch {
	case c.JWKSURI == "":
		keys, err = cachedKeys(c.JWKS)
	case c.Registered:
		keys, err = p.untrustedKeys.get(ctx, c.tenant.UID, c.JWKSURI, hasKey)
	default:
		keys, err = p.trustedKeys.get(ctx, c.tenant.UID, c.JWKSURI, hasKey)
	}
	const problem = "cannot load the client's public keys"
	switch {
	case errors.Is(err, errTemporary):
		note(ctx, Event{ClientFault: c.Registered})
		return nil, because(errUnavailable, "%s: %v", problem, err)
	case err != nil:
		return nil, because(oauth.InvalidClient.Describe(problem), "%s: %v", problem, err)
	}
	return keys, nil
}

// parseKeys returns the public signing keys in a JWKS.
func parseKeys(_ string, text []byte) ([]jose.JSONWebKey, error) {
	keys, err := jwks.Parse(text)
	return keys.Usable(), err
}

// verifySignature returns the payload of jws if one of the keys signed it. If the header has a kid,
// only keys with that kid are tried.
func verifySignature(jws *jose.JSONWebSignature, keys []jose.JSONWebKey) (payload []byte, ok bool) {
	header, tried := jws.Signatures[0].Header, 0
	for _, key := range keys {
		if header.KeyID != "" && key.KeyID != header.KeyID {
			continue
		}
		verifier := key.Key
		if header.Algorithm == string(algEd25519) {
			verifier = ed25519Verifier{key.Key}
		}
		if payload, err := jws.Verify(verifier); err == nil {
			return payload, true
		}
		if tried++; tried == maxKeysTried {
			break
		}
	}
	return nil, false
}
