package status

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/service/credentials"
	"github.com/cpctl/cpctl/internal/rpc/service/mirrors"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// The CA and reusable tokens are not renewed automatically, so the status warns before they expire.

const (
	// maxNotice is the longest time between the first warning and the expiry.
	maxNotice = 180 * 24 * time.Hour

	// These limits keep the status within one message.
	maxTokensPerRole   = 100
	maxTenantsPerToken = 10
)

// expiresSoon reports whether at most a sixth of a lifetime is left, and at most maxNotice.
func expiresSoon(from, until, now time.Time) bool {
	return until.Sub(now) <= min(until.Sub(from)/6, maxNotice)
}

// expiringCA returns the expiry time of the oldest trusted CA and the phase of its rotation, or zero
// values if it does not expire soon. The previous CA counts until it is retired, because only that
// step verifies that nothing depends on it.
func expiringCA(img *store.Image, now store.Time) (expiry store.Time, phase string) {
	var f mutation.Found
	img.System(applier.ClusterPath, &f)
	from, until, err := pki.AuthorityTerm([]byte(cmp.Or(f.OldCA, f.CA)))
	switch {
	case err != nil || !expiresSoon(from, until, now.Std()): // a node without state has no CA
		return 0, ""
	case f.OldCA != "":
		return store.TimeOf(until), cluster.CASwitched
	case f.NextCA != "":
		return store.TimeOf(until), cluster.CAAnnounced
	}
	return store.TimeOf(until), cluster.CAOne
}

// reusableTokens returns the tokens of registrars, mirrors and gates that are not revoked.
func reusableTokens(img *store.Image, now store.Time) (tokens []cluster.Token) {
	for d := range img.Scan(applier.MirrorsPrefix) {
		var r mutation.MirrorRecord
		isToken := img.System(d.Path, &r) && !r.OfTrust()
		if isToken && r.RevokedAt == 0 {
			if len(r.Tenants) > maxTenantsPerToken {
				r.Tenants = nil
			}
			tokens = append(tokens, credentials.MirrorTokenOf(&r, img, now))
		}
	}
	for d := range img.Scan(applier.TokensPrefix) {
		var r mutation.TokenRecord
		ofRegistrar := img.System(d.Path, &r) && r.Role == string(access.Registrar)
		if ofRegistrar && r.RevokedAt == 0 {
			tokens = append(tokens, credentials.TokenOf(&r, now))
		}
	}
	return tokens
}

// expiringTokens returns the tokens that need to be replaced; see [cluster.Status.ExpiringTokens].
func expiringTokens(tokens []cluster.Token, mirrors []mirrors.Report, by access.Actor, now store.Time) (expiring []cluster.Token) {
	inUse := map[string]bool{}
	for i := range mirrors {
		inUse[mirrors[i].TokenID] = true
	}
	type holder struct{ role, name, tenant string }
	lastExpiry := map[holder]store.Time{}
	for _, t := range tokens {
		h := holder{t.Role, t.Name, t.Tenant}
		lastExpiry[h] = max(lastExpiry[h], cmp.Or(t.ExpiresAt, math.MaxInt64))
	}

	slices.SortStableFunc(tokens, func(a, b cluster.Token) int { return cmp.Compare(a.ExpiresAt, b.ExpiresAt) })
	listed := map[string]int{} // by role
	for _, t := range tokens {
		due := t.ExpiresAt != 0 && expiresSoon(t.CreatedAt.Std(), t.ExpiresAt.Std(), now.Std())
		current := t.ExpiresAt > now && t.ExpiresAt == lastExpiry[holder{t.Role, t.Name, t.Tenant}]
		needed := current || inUse[t.ID]
		if !due || !needed || listed[t.Role] == maxTokensPerRole {
			continue
		}
		if access.Check(by, access.Tokens, "") != nil {
			t = cluster.Token{Role: t.Role, State: t.State, ExpiresAt: t.ExpiresAt}
		}
		listed[t.Role]++
		expiring = append(expiring, t)
	}
	return expiring
}
