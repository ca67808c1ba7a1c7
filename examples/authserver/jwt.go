package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	_ "crypto/sha256" // for crypto.SHA256
	_ "crypto/sha512" // for crypto.SHA384 and SHA512
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/cpctl/cpctl/pkg/reader"
)

// sign returns a signed JWT in JWS compact serialization (RFC 7515).
func sign(key *reader.SigningKey, claims map[string]any) (string, error) {
	header, err := json.Marshal(map[string]string{"alg": key.Alg, "kid": key.KID, "typ": "at+jwt"})
	if err != nil {
		return "", err
	}
	body, err := json.Marshal(claims)
	if err != nil {
		return "", err
	}
	text := base64.RawURLEncoding.EncodeToString(header) + "." + base64.RawURLEncoding.EncodeToString(body)
	signature, err := signature(key, []byte(text))
	return text + "." + base64.RawURLEncoding.EncodeToString(signature), err
}

// signature signs text as specified in RFC 7518 section 3, or in RFC 8037 for EdDSA.
func signature(key *reader.SigningKey, text []byte) ([]byte, error) {
	if key.Alg == "EdDSA" {
		return key.Key.Sign(rand.Reader, text, crypto.Hash(0))
	}

	hash := map[string]crypto.Hash{"256": crypto.SHA256, "384": crypto.SHA384, "512": crypto.SHA512}[key.Alg[2:]]
	var options crypto.SignerOpts = hash
	if strings.HasPrefix(key.Alg, "PS") {
		options = &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: hash}
	}
	h := hash.New()
	h.Write(text)
	digest := h.Sum(nil)
	ec, ok := key.Key.(*ecdsa.PrivateKey)
	if !ok {
		return key.Key.Sign(rand.Reader, digest, options)
	}
	r, s, err := ecdsa.Sign(rand.Reader, ec, digest)
	if err != nil {
		return nil, err
	}
	size := (ec.Params().BitSize + 7) / 8
	out := make([]byte, 2*size)
	r.FillBytes(out[:size])
	s.FillBytes(out[size:])
	return out, nil
}
