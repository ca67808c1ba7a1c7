package store

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/tidwall/btree"
)

// A trait is a property of a client that a tenant's policy can forbid. The image counts the clients
// with each trait, so a policy change can be validated without reading every client.
const (
	traitGrant   = "grant="
	traitMethod  = "method="
	traitNoPKCE  = "nopkce"
	traitAccess  = "access_ttl="
	traitID      = "id_ttl="
	traitRefresh = "refresh_ttl="
)

// ttlTrait returns the trait for a token lifetime. The number is zero-padded so that traits sort by
// duration.
func ttlTrait(name string, d Duration) string { return fmt.Sprintf("%s%020d", name, int64(d)) }

// traits returns the traits of the client.
func (h *ClientHead) traits() []string {
	out := make([]string, 0, len(h.GrantTypes)+5) // method, pkce, three lifetimes
	for _, g := range h.GrantTypes {
		out = append(out, traitGrant+g)
	}
	out = append(out, traitMethod+h.TokenEndpointAuthMethod)
	if !h.RequirePKCE {
		out = append(out, traitNoPKCE)
	}
	for _, ttl := range []struct {
		trait string
		d     Duration
	}{{traitAccess, h.AccessTokenTTL}, {traitID, h.IDTokenTTL}, {traitRefresh, h.RefreshTokenTTL}} {
		if ttl.d != 0 {
			out = append(out, ttlTrait(ttl.trait, ttl.d))
		}
	}

	return out
}

// Violates reports whether any of the tenant's clients violates the policy of t.
func (s *state) Violates(t *Tenant) bool {
	if s.usesForbidden(t.Slug, traitGrant, t.OAuthPolicy.GrantTypesAllowed) ||
		s.usesForbidden(t.Slug, traitMethod, t.OAuthPolicy.TokenEndpointAuthMethodsAllowed) {
		return true
	}
	if n, _ := treesOf(s).traits.Get(indexKey(t.Slug, traitNoPKCE)); n > 0 && t.OAuthPolicy.RequirePKCE {
		return true
	}
	return s.longestTTL(t.Slug, traitAccess) > t.TokenPolicy.MaxAccessTokenTTL ||
		s.longestTTL(t.Slug, traitID) > t.TokenPolicy.longestIDToken() ||
		s.longestTTL(t.Slug, traitRefresh) > t.TokenPolicy.longestRefreshToken()
}

// usesForbidden reports whether any of the tenant's clients has a value for the trait that is
// missing from the list of allowed values.
func (s *state) usesForbidden(slug, trait string, allowed []string) bool {
	prefix, outside := indexKey(slug, trait), false
	treesOf(s).traits.Ascend(prefix, func(k string, _ int) bool {
		if !strings.HasPrefix(k, prefix) {
			return false
		}

		outside = !contains(allowed, k[len(prefix):])
		return !outside
	})
	return outside
}

// longestTTL returns the longest token lifetime of the tenant's clients.
func (s *state) longestTTL(slug, trait string) Duration {
	prefix, longest := indexKey(slug, trait), int64(0)
	treesOf(s).traits.Descend(prefix+":", func(k string, _ int) bool { // ':' sorts right after '9'
		if strings.HasPrefix(k, prefix) {
			longest, _ = strconv.ParseInt(k[len(prefix):], 10, 64)
		}
		return false
	})
	return Duration(longest)
}

// addToCount adds the given amount to the count stored under the key k. It deletes a count that
// reaches zero, so that equal states have equal trees.
func addToCount(m *btree.Map[string, int], k string, by int) {
	n, _ := m.Get(k)
	n += by
	if n == 0 {
		m.Delete(k)
	} else {
		m.Set(k, n)
	}
}
