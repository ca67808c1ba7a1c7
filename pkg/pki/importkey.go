package pki

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/fips140"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// ReadSigningKeys parses a file of signing keys exported from another server. It accepts a JWK, a
// JWKS, or PEM (PKCS #1, PKCS #8, SEC 1 or public keys, optionally with certificates). A file with
// nothing but one certificate yields its public key. alg applies to keys that specify no algorithm;
// if it is empty, the default for the key type is used.
func ReadSigningKeys(b []byte, alg string) ([]mutation.ImportedKey, error) {
	if text := bytes.TrimSpace(b); len(text) > 0 && text[0] == '{' {
		return readJWKs(text, alg)
	}
	return readPEM(b, alg)
}

// readPEM reads the keys of a PEM file.
func readPEM(b []byte, alg string) ([]mutation.ImportedKey, error) {
	var blocks, certificates []*pem.Block
	var chain []string
	decoded := 0
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		decoded++
		if block.Type == "CERTIFICATE" {
			certificates = append(certificates, block)
			chain = append(chain, base64.StdEncoding.EncodeToString(block.Bytes))
		} else if block.Type != "EC PARAMETERS" { // openssl writes them before a key, which names its curve too
			blocks = append(blocks, block)
		}
	}
	if len(blocks) == 0 {
		if len(certificates) == 0 {
			return nil, store.Errorf(store.CodeInvalid, "no key found in the file").WithHint("supported formats are PEM, JWK and JWKS")
		}
		if len(certificates) > 1 {
			return nil, store.Errorf(store.CodeInvalid, "the file has only certificates, and more than one").
				WithHint("add the key to the file, or keep only the key's own certificate")
		}
		// pem.Decode skips a malformed block, so the remaining certificate could be that of the key's CA.
		if bytes.Count(b, []byte("-----BEGIN")) > decoded || bytes.Count(b, []byte("-----END")) > decoded {
			return nil, store.Errorf(store.CodeInvalid, "the file has a damaged PEM block beside its certificate").
				WithHint("export or copy the key again, with its complete BEGIN and END lines")
		}
		blocks = certificates
	}

	var keys []mutation.ImportedKey
	for _, block := range blocks {
		key, err := parsePEM(block)
		if err != nil {
			return nil, err
		}
		imported, err := newImportedKey(key, alg)
		if err != nil {
			return nil, err
		}
		keys = append(keys, *imported)
	}

	isOtherKey := func(k mutation.ImportedKey) bool { return k.KID != keys[0].KID }
	if !slices.ContainsFunc(keys, isOtherKey) {
		for i := range keys {
			keys[i].X5C = chain
		}
	}
	return keys, nil
}

// parsePEM returns the private or public key of a block.
func parsePEM(block *pem.Block) (any, error) {
	if strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") || block.Type == "ENCRYPTED PRIVATE KEY" {
		return nil, store.Errorf(store.CodeInvalid, "the key is protected by a passphrase").WithHint("decrypt it first: openssl pkey -in FILE -out PLAIN-FILE")
	}

	var key any
	var err error
	switch block.Type {
	case "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	case "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(block.Bytes)
	case "PRIVATE KEY":
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	case "PUBLIC KEY":
		key, err = x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		key, err = x509.ParsePKCS1PublicKey(block.Bytes)
	case "CERTIFICATE":
		var certificate *x509.Certificate
		if certificate, err = x509.ParseCertificate(block.Bytes); err == nil {
			key = certificate.PublicKey
		}
	default:
		return nil, store.Errorf(store.CodeInvalid, "unsupported PEM block %q: expected a signing key", strings.ToLower(block.Type))
	}
	if err != nil { // omit err, which could contain key material
		return nil, store.Errorf(store.CodeInvalid, "cannot parse the %s in the file", strings.ToLower(block.Type))
	}
	return key, nil
}

// unmarshalJWK decodes a JWK or a JWKS. go-jose checks the parameter x5t with SHA-1, which would panic
// with GODEBUG=fips140=only. Nothing relies on that thumbprint.
func unmarshalJWK(text []byte, v any) (err error) {
	fips140.WithoutEnforcement(func() { err = json.Unmarshal(text, v) })
	return err
}

// readJWKs reads a JWK or a JWKS.
func readJWKs(text []byte, alg string) ([]mutation.ImportedKey, error) {
	var set jose.JSONWebKeySet
	if err := unmarshalJWK(text, &set); err != nil || len(set.Keys) == 0 {
		var one jose.JSONWebKey
		if err := unmarshalJWK(text, &one); err != nil {
			return nil, store.Errorf(store.CodeInvalid, "no valid JWK found in the file")
		}
		set.Keys = []jose.JSONWebKey{one}
	}

	var keys []mutation.ImportedKey
	for _, k := range set.Keys {
		if k.Use == "enc" {
			continue
		}
		imported, err := newImportedKey(k.Key, cmp.Or(k.Algorithm, alg))
		if err != nil {
			return nil, err
		}
		imported.KID = cmp.Or(k.KeyID, imported.KID)
		for _, certificate := range k.Certificates {
			imported.X5C = append(imported.X5C, base64.StdEncoding.EncodeToString(certificate.Raw))
		}
		keys = append(keys, *imported)
	}
	if len(keys) == 0 {
		return nil, store.Errorf(store.CodeInvalid, "no signing key found in the file")
	}
	return keys, nil
}

// newImportedKey converts a private or public key to its wire form, with its thumbprint as the kid.
func newImportedKey(key any, alg string) (*mutation.ImportedKey, error) {
	k := new(mutation.ImportedKey)
	public := key
	if signer, private := key.(crypto.Signer); private {
		public = signer.Public()
		der, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			return nil, store.Errorf(store.CodeInvalid, "unsupported key type for signing tokens")
		}
		k.Private = der
	}

	k.Alg = alg
	if alg == "" || alg == "Ed25519" { // RFC 9864's name for EdDSA with this curve
		usual, err := usualAlg(public)
		if err != nil {
			return nil, err
		}
		k.Alg = usual
	}
	kid, jwk, err := encodePublic(public, k.Alg)
	if err != nil {
		return nil, store.Errorf(store.CodeInvalid, "unsupported key type for signing tokens")
	}
	k.KID = kid
	k.Public = jwk
	return k, nil
}

// usualAlg returns the algorithm that a key is most often used with.
func usualAlg(public any) (string, error) {
	switch key := public.(type) {
	case *rsa.PublicKey:
		return string(jose.RS256), nil
	case ed25519.PublicKey:
		return string(jose.EdDSA), nil
	case *ecdsa.PublicKey:
		switch key.Params().BitSize {
		case 256:
			return string(jose.ES256), nil
		case 384:
			return string(jose.ES384), nil
		case 521:
			return string(jose.ES512), nil
		}
	}
	return "", store.Errorf(store.CodeInvalid, "unsupported key type for signing tokens")
}

// CheckImportedKey verifies that the private key, if present, matches the public key. It returns
// the public JWK in its published form, with k.KID as the kid, and the key's thumbprint.
func CheckImportedKey(k *mutation.ImportedKey) (public json.RawMessage, thumbprint string, err error) {
	var jwk jose.JSONWebKey
	if err := unmarshalJWK(k.Public, &jwk); err != nil || !jwk.IsPublic() {
		return nil, "", store.Errorf(store.CodeInvalid, "the public key is missing or invalid")
	}
	if k.Private != nil {
		private, err := x509.ParsePKCS8PrivateKey(k.Private)
		signer, signs := private.(crypto.Signer)
		if err != nil || !signs {
			return nil, "", store.Errorf(store.CodeInvalid, "cannot parse the private key")
		}
		if !samePublicKey(signer.Public(), jwk.Key) {
			return nil, "", store.Errorf(store.CodeInvalid, "the private key does not match the public key")
		}
	}

	thumbprint, public, err = encodePublic(jwk.Key, k.Alg)
	if err != nil || k.KID == thumbprint {
		return public, thumbprint, err
	}
	kid, err := json.Marshal(k.KID)
	if err != nil {
		return nil, "", errors.New("cannot encode the kid")
	}
	own := []byte(`"kid":"` + thumbprint + `"`)
	return bytes.Replace(public, own, append([]byte(`"kid":`), kid...), 1), thumbprint, nil
}
