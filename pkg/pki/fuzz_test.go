package pki

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

// FuzzClusterKey checks that a cluster key file either round-trips or is rejected with
// an error that does not quote it.
func FuzzClusterKey(f *testing.F) {
	f.Add(ClusterKey{1, 2, 3}.Encode())
	f.Add(bytes.TrimSpace(ClusterKey{}.Encode()))
	f.Add([]byte(keyLinePrefix + strings.Repeat("A", 43) + "\r\n"))
	f.Add([]byte(keyLinePrefix + strings.Repeat("A", 42) + "B:"))
	f.Add(bytes.Replace(ClusterKey{1, 2, 3}.Encode(), []byte("AA:"), []byte("AB:"), 1)) // decodes to the same 32 bytes
	f.Add(append(ClusterKey{}.Encode(), '\n'))
	f.Fuzz(func(t *testing.T, b []byte) {
		k, err := ParseClusterKey(b)
		if err != nil {
			rest, _ := strings.CutPrefix(string(b), keyLinePrefix)
			require.ErrorIs(t, err, store.ErrIntegrity, "ParseClusterKey(%q)", b)
			if len(rest) > 40 {
				require.NotContains(t, err.Error(), rest[:40], "the error repeats the key")
			}
			return
		}
		if got := k.Encode(); !bytes.Equal(bytes.TrimSuffix(got, []byte("\n")), bytes.TrimSuffix(b, []byte("\n"))) {
			t.Fatalf("%q was read and is written as %q", b, got)
		}
	})
}

// FuzzToken checks that a token either round-trips or is rejected with an error that
// does not quote it.
func FuzzToken(f *testing.F) {
	text := Token{ID: "00112233445566ff", Secret: [32]byte{1, 2}, CA: [32]byte{3}}.Encode()
	sealed := func(body string) []byte { return []byte(body + ":" + tokenSum(body)) } // appends a valid checksum
	f.Add(text)
	f.Add(bytes.TrimSpace(text))
	f.Add(append(text, '\n'))
	f.Add(bytes.Replace(text, []byte("AAA:"), []byte("AAB:"), 1)) // decodes to the same 32 bytes
	f.Add(sealed(tokenPrefix))
	f.Add(sealed(tokenPrefix + "00112233445566FF:" + strings.Repeat("A", 43) + ":" + strings.Repeat("0", 64)))
	f.Add(sealed(tokenPrefix + "00112233445566ff:" + strings.Repeat("A", 42) + "B:" + strings.Repeat("0", 64)))
	f.Add(sealed(tokenPrefix + "00112233445566ff:" + strings.Repeat("A", 44) + ":" + strings.Repeat("0", 66)))
	f.Add(sealed(tokenPrefix + "00112233445566ff::"))
	f.Add(sealed(tokenPrefix + "../../../../etc:" + strings.Repeat("A", 43) + ":" + strings.Repeat("0", 64)))
	f.Fuzz(func(t *testing.T, b []byte) {
		token, err := ParseToken(b)
		if err != nil {
			rest, _ := strings.CutPrefix(string(b), tokenPrefix)
			if !errors.Is(err, store.ErrDenied) && !errors.Is(err, store.ErrInvalid) {
				t.Fatalf("ParseToken(%q) = %v, want ErrDenied or ErrInvalid", b, err)
			}
			if len(rest) > 40 {
				require.NotContains(t, err.Error(), rest[:40], "the error repeats the token")
			}
			return
		}
		got := token.Encode()
		require.Equal(t, strings.TrimSuffix(string(b), "\n"), strings.TrimSuffix(string(got), "\n"), "encoded again")
		require.LessOrEqual(t, len(got), MaxToken, "the length of %q", got)
		require.True(t, TokenID(token.ID), "TokenID(%q)", token.ID)
	})
}

// FuzzSealed checks that Open accepts only the value that was sealed with this key and
// associated data.
func FuzzSealed(f *testing.F) {
	key := ClusterKey{7}
	s := store.Sealed{Enc: sealEnc, KeyID: "26277b45f5777343", Nonce: "AnmR776H6Ab5C1xH", Ciphertext: "IXgE_jxykZuFCfZcUVP2JEHzFyyT"} // the text "plain" encrypted for "acme"; constant, so that all fuzz workers agree
	f.Add(s.Enc, s.KeyID, s.Nonce, s.Ciphertext, "acme")
	f.Add(s.Enc, s.KeyID, "", s.Ciphertext, "acme")
	f.Add(s.Enc, s.KeyID, s.Nonce, "AAAA", "acm")
	f.Add("A128GCM", "0123456789abcdef", s.Nonce+"A", s.Ciphertext+"=", "")
	f.Fuzz(func(t *testing.T, enc, keyID, nonce, ciphertext, place string) {
		it := store.Sealed{Enc: enc, KeyID: keyID, Nonce: nonce, Ciphertext: ciphertext}
		plain, err := key.Open(it, place)
		untouched := it == s && place == "acme"
		if untouched {
			require.NoError(t, err, "Open of the original")
			require.Equal(t, "plain", string(plain))
		} else {
			require.ErrorIs(t, err, store.ErrIntegrity, "Open(%+v, %q) = %q", it, place, plain)
		}
	})
}

// FuzzCertificate feeds arbitrary bytes to the parsers of certificates, CSRs and keys,
// which read from disk and from unauthenticated callers.
func FuzzCertificate(f *testing.F) {
	now := time.Date(2026, 1, 5, 10, 0, 0, 0, time.UTC)
	authority, err := NewAuthority("c1", now)
	if err != nil {
		f.Fatal(err)
	}
	private, err := authority.PrivateKey()
	if err != nil {
		f.Fatal(err)
	}
	csr, _, err := NewCSR("n1")
	if err != nil {
		f.Fatal(err)
	}
	id := Identity{Role: access.Node, Name: "n1", NodeID: "id-1", ClusterID: "c1", Generation: 1}
	cert, _, err := authority.Sign(csr, id, time.Hour, now)
	if err != nil {
		f.Fatal(err)
	}
	der, _ := pem.Decode(cert)
	for _, b := range [][]byte{cert, authority.CertPEM(), csr, private, der.Bytes, {}} {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, text := range [][]byte{b, certPEM(b)} {
			c, err := parseCertPEM(text)
			if err != nil {
				continue
			}
			if again, err := parseCertPEM(certPEM(c.Raw)); err != nil || !again.Equal(c) {
				t.Fatalf("%q was read and is written as %q, %v", text, certPEM(c.Raw), err)
			}
			if id, err := IdentityOf(c); err == nil {
				require.Equal(t, c.URIs[0].String(), id.uri(), "the identity in %q", text)
				require.NoError(t, id.check(), "the identity in %q", text)
			}
			if _, err := LoadAuthority(text, private); err == nil && !c.IsCA {
				t.Fatalf("%q is accepted as a CA", text)
			}
		}
		if _, err := LoadAuthority(authority.CertPEM(), b); (err == nil) != bytes.Equal(b, private) && err != nil {
			t.Fatalf("the key %x: %v", b, err)
		}
		made, _, err := authority.Sign(b, id, time.Hour, now)
		if err != nil && !errors.Is(err, store.ErrInvalid) {
			t.Fatalf("request %x: %v", b, err)
		}
		if err == nil {
			c, err := parseCertPEM(made)
			asked, _ := x509.ParseCertificateRequest(b)
			require.NoError(t, err, "request %x got %s", b, made)
			require.True(t, samePublicKey(c.PublicKey, asked.PublicKey), "request %x got another key: %s", b, made)
			require.False(t, c.IsCA, "request %x got a CA: %s", b, made)
			require.Equal(t, id.Name, c.Subject.CommonName, "request %x", b)
		}
	})
}
