package gate

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"

	"github.com/cpctl/cpctl/internal/base/jwks"
	"github.com/cpctl/cpctl/internal/login/loginrules"
)

// maxTokenSize leaves room for a token that lists several hundred groups.
const maxTokenSize = 32 << 10

var (
	errTooLarge  = invalid("it has more than %d bytes; remove large claims from its scopes", maxTokenSize)
	errMalformed = invalid("it is not a signed JWT")
	errOpaque    = invalid("it is opaque; give its client access_token_format=jwt")
	errIDToken   = invalid("it looks like an ID token; the client must send its access token (in Keycloak mode, also check that the tenant has gated=true)")
	errNotGated  = invalid("it lacks the claim for gates; give the tenant gated=true, and let the client get a new token")
	errSignature = invalid("it is not signed with one of the tenant's current keys")
)

// signedToken is a token whose signature is valid.
type signedToken struct {
	Token
	verifiedBy *keySet

	issuer    string
	audience  []string // without what derives from roles
	notBefore time.Time
	stamp     loginrules.Stamp
	earlier   []loginrules.Step // the tokens that were exchanged for this one, starting with the original
	roles     []loginrules.Role // only of a service
}

// keySet is one version of the tenant's JWKS.
type keySet struct {
	text []byte
	keys []jose.JSONWebKey
}

// currentKeys returns the same value for as long as the JWKS is unchanged.
func (g *Gate) currentKeys() (*keySet, error) {
	text, err := g.files.JWKS(g.options.Tenant)
	if err != nil {
		return nil, err
	}
	if known := g.keys.Load(); known != nil && bytes.Equal(known.text, text) {
		return known, nil
	}
	parsed, err := jwks.Parse(text)
	if err != nil {
		return nil, err
	}
	set := &keySet{text, parsed.Usable()}
	g.keys.Store(set)
	return set, nil
}

func (s *keySet) has(keyID string) bool {
	return slices.ContainsFunc(s.keys, func(key jose.JSONWebKey) bool { return key.KeyID == keyID })
}

var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512,
	jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512,
	jose.EdDSA,
}

// verify parses a gated access token, and checks its signature.
func (s *keySet) verify(token string) (*signedToken, error) {
	if strings.Count(token, ".") == 4 { // a JWE
		return nil, errOpaque
	}
	jws, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return nil, errMalformed
	}
	header := jws.Signatures[0].Protected
	for _, key := range s.keys {
		if key.KeyID == header.KeyID && key.Algorithm == header.Algorithm {
			if payload, err := jws.Verify(key.Key); err == nil {
				return s.parseClaims(payload, header.ExtraHeaders[jose.HeaderType] == "at+jwt")
			}
		}
	}
	return nil, errSignature
}

// parseClaims recognizes a gated or exchanged token by claims that no upstream or client can supply. typed is true
// if the header marks the token as an access token, which only selects the error.
func (s *keySet) parseClaims(payload []byte, typed bool) (*signedToken, error) {
	var claims struct {
		Issuer    string            `json:"iss"`
		Subject   string            `json:"sub"`
		Audience  []string          `json:"aud"`
		Expiry    int64             `json:"exp"`
		NotBefore int64             `json:"nbf"`
		ClientID  string            `json:"client_id"`
		ID        string            `json:"jti"`
		Scope     string            `json:"scope"`
		Stamp     *loginrules.Stamp `json:"cpctl"`

		RoleAudience []string `json:"cpctl_role_aud"`

		Chain []loginrules.Step `json:"cpctl_chain"`

		// These come from the upstream, and can have any type.
		Email          any `json:"email"`
		EmailVerified  any `json:"email_verified"`
		RealmAccess    any `json:"realm_access"`
		ResourceAccess any `json:"resource_access"`
	}
	// Unlike encoding/json, this decoder does not take an upstream's claim such as AUD for aud.
	err := json.Unmarshal(payload, &claims)
	switch {
	case claims.Stamp == nil && !typed:
		return nil, errIDToken
	case claims.Stamp == nil || err != nil:
		return nil, errNotGated
	}
	t := &signedToken{
		Token: Token{
			Subject:   claims.Subject,
			ClientID:  claims.ClientID,
			IsService: !claims.Stamp.IsPerson(),
			ID:        claims.ID,
			Scope:     claims.Scope,
			Expiry:    time.Unix(claims.Expiry, 0),
		},
		verifiedBy: s,
		issuer:     claims.Issuer,
		audience:   loginrules.Without(claims.Audience, claims.RoleAudience),
		notBefore:  time.Unix(claims.NotBefore, 0),
		stamp:      *claims.Stamp,
	}
	if t.IsService {
		t.roles = loginrules.Roles(claims.RealmAccess, claims.ResourceAccess)
	}
	if chain := claims.Chain; chain != nil {
		if len(chain) < 2 {
			return nil, errMalformed
		}
		t.earlier = chain[:len(chain)-1]
		for _, step := range t.earlier {
			t.EarlierClients = strings.TrimSpace(t.EarlierClients + " " + step.Client)
		}
	}
	if claims.EmailVerified == true {
		t.Email, _ = claims.Email.(string)
	}
	return t, nil
}
