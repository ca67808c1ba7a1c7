package cluster

import (
	"encoding/json"

	"github.com/go-jose/go-jose/v4"
)

// KeyCheckRequest checks that tokens signed with a tenant's keys can be verified with the JWKS
// that each node publishes.
type KeyCheckRequest struct {
	Tenant string `json:"tenant"` // slug, or "global" for the platform's keys
}

// KeyCheck is the JSON output of `key check`.
type KeyCheck struct {
	FormatVersion string         `json:"format_version"`
	Kind          string         `json:"kind"` // always "key_check"
	Tenant        string         `json:"tenant"`
	Index         uint64         `json:"index"` // log index of the checked state
	Keys          []SampleToken  `json:"keys"`  // one for each key that can sign
	Nodes         []NodeKeyCheck `json:"nodes"` // sorted by name
}

// SampleToken is a test token signed with one signing key. The token grants no access and never
// leaves the node that created it.
type SampleToken struct {
	KID   string `json:"kid"`
	Alg   string `json:"alg"`
	State string `json:"state"`
	Token string `json:"-"`
}

// NodeKeyCheck is the result of verifying the sample tokens with one node's JWKS.
type NodeKeyCheck struct {
	Name    string   `json:"name"`
	Checked bool     `json:"checked"`
	Reason  string   `json:"reason"`  // why the node was not checked
	Refused []string `json:"refused"` // IDs of the keys whose tokens failed verification
}

// KeySet is a tenant's JWKS as published by one node.
type KeySet struct {
	JWKS json.RawMessage `json:"jwks"`
}

// Refuses returns the key IDs of the tokens that cannot be verified with the JWKS.
func (s *KeySet) Refuses(tokens []SampleToken) []string {
	var set jose.JSONWebKeySet
	if json.Unmarshal(s.JWKS, &set) != nil {
		set.Keys = nil
	}

	refused := []string{}
	for _, t := range tokens {
		signed, err := jose.ParseSignedCompact(t.Token, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(t.Alg)})
		if err == nil {
			_, err = signed.Verify(&set)
		}
		if err != nil {
			refused = append(refused, t.KID)
		}
	}
	return refused
}
