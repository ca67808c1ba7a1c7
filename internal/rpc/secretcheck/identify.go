package secretcheck

import (
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/secrethash"
	"github.com/cpctl/cpctl/internal/state/query"
	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// pageTime is the time after which a call of [Checks.Identify] starts no further slow hash.
	pageTime = time.Second

	// maxMatches keeps a response within one message.
	maxMatches = 500

	// firstSlowPage sorts before the key of every candidate.
	firstSlowPage = "-"
)

// Search is the input to [Checks.Identify].
type Search struct {
	cluster.IdentifyRequest
	Image *store.Image
	Key   pki.RequestKey // for the keyed digests of imported secrets
	Now   store.Time

	// NotBefore hides earlier entries of the revocation record, which belong to a previous tenant
	// with the same slug.
	NotBefore store.Time
}

// candidate is a stored secret that may equal the one that is searched for.
type candidate struct {
	cluster.SecretMatch
	hash, mark string
}

func (c *candidate) client() store.Ref {
	return store.Ref{Kind: kinds.Client, Tenant: c.Tenant, Name: c.ClientID}
}

func (c *candidate) key() string {
	return c.client().String() + " " + c.ID + " " + c.ExpiresAt.String()
}

// Identify returns one page of the secrets that equal s.Secret. The first page compares fast hashes
// and keyed digests. Later pages verify slow hashes, within the same limits as [Checks.Find].
func (c *Checks) Identify(ctx context.Context, s Search) (*cluster.IdentifyAnswer, error) {
	// A search is a guess at the secrets of all clients, so it is limited like one.
	first := s.Continue == ""
	after, _, _ := strings.Cut(s.Continue, "\n")
	if c.IsNewSearch(s.IdentifyRequest) {
		if ok, _ := c.guesses.Take("search "+s.Tenant, 1, time.Now()); !ok {
			return nil, store.Errorf(store.CodeUnavailable, "too many searches for secrets: try again shortly")
		}
	}
	candidates, err := s.candidates(ctx)
	if err != nil {
		return nil, err
	}

	answer := new(cluster.IdentifyAnswer)
	var slow []candidate
	for _, one := range candidates {
		hasSlowHash := one.hash != "" && !secrethash.IsFast(one.hash)
		switch {
		case first && s.matchesQuickly(&one):
			answer.Matches = append(answer.Matches, one.SecretMatch)
		case hasSlowHash && one.key() > after:
			// A different keyed digest rules nothing out, because it may come from another cluster.
			slow = append(slow, one)
		}
	}
	slices.SortFunc(slow, func(a, b candidate) int { return strings.Compare(a.key(), b.key()) })

	position := firstSlowPage
	for began := time.Now(); !first && len(slow) > 0 && time.Since(began) < pageTime; slow = slow[1:] {
		one := &slow[0]
		found, err := c.Find(ctx, one.client(), []store.Secret{{Hash: one.hash}}, s.Secret)
		if err != nil {
			return nil, err
		}
		if found != nil && !s.matchesQuickly(one) { // otherwise it was on the first page
			answer.Matches = append(answer.Matches, one.SecretMatch)
		}
		position = one.key()
	}
	if len(slow) > 0 {
		answer.Unchecked, answer.Continue = len(slow), c.continuation(s.IdentifyRequest, position)
	}
	if len(answer.Matches) > maxMatches {
		return nil, store.Errorf(store.CodeRefused, "%d clients share this secret, which is too many to list",
			len(answer.Matches)).
			WithHint("search one tenant at a time with -t")
	}
	return answer, nil
}

// continuation returns the token for the page after position. It is bound to the tenant and the secret.
func (c *Checks) continuation(r cluster.IdentifyRequest, position string) string {
	return fmt.Sprintf("%s\n%x", position, c.digest("search "+r.Tenant, r.Secret))
}

// IsNewSearch reports whether r is a new guess, rather than a later page of a search that began at this
// node. Callers could otherwise avoid the rate limit and the audit log by inventing a continuation.
func (c *Checks) IsNewSearch(r cluster.IdentifyRequest) bool {
	position, _, _ := strings.Cut(r.Continue, "\n")
	return subtle.ConstantTimeCompare([]byte(r.Continue), []byte(c.continuation(r, position))) != 1
}

func (s *Search) matchesQuickly(c *candidate) bool {
	if secrethash.IsFast(c.hash) {
		return secrethash.Verify(c.hash, []byte(s.Secret))
	}
	if c.mark == "" {
		return false
	}
	mark := s.Key.SecretMark(c.Tenant, c.ClientID, s.Secret)
	return subtle.ConstantTimeCompare([]byte(c.mark), []byte(mark)) == 1
}

// candidates returns the current and former secrets in the searched tenants, except those whose hint
// rules them out.
func (s *Search) candidates(ctx context.Context) ([]candidate, error) {
	var all []candidate
	listed := map[[4]string]bool{} // a document and the revocation record can list the same secret
	addEnded := func(tenant, client string, e store.EndedSecret) {
		identity := [4]string{tenant, client, e.ID, cmp.Or(e.Hash, e.Mark)}
		if listed[identity] {
			return
		}
		listed[identity] = true
		match := cluster.SecretMatch{
			Tenant:    tenant,
			ClientID:  client,
			ID:        e.ID,
			State:     "revoked",
			ExpiresAt: e.EndedAt,
			RevokedBy: e.EndedBy,
			Reason:    e.Reason,
		}
		if e.EndedBy == "" {
			match.State = "expired"
		}
		all = append(all, candidate{match, e.Hash, e.Mark})
	}

	hint, hintPrefix := pki.SecretHint(s.Secret), pki.SecretHint("")
	for _, slug := range query.Tenants(s.Image) {
		if s.Tenant != "" && slug != s.Tenant {
			continue
		}
		for doc := range s.Image.Scan("tenants/" + slug + "/clients/") {
			var client struct {
				ID      string              `json:"client_id"`
				Secrets []store.Secret      `json:"secrets"`
				Ended   []store.EndedSecret `json:"ended_secrets"`
			}
			if err := cmp.Or(ctx.Err(), json.Unmarshal(doc.Bytes, &client)); err != nil {
				return nil, err
			}
			for _, secret := range client.Secrets {
				hasHint := len(secret.Hint) > len(hintPrefix) && strings.HasPrefix(secret.Hint, hintPrefix)
				if hasHint && secret.Hint != hint {
					continue
				}
				match := cluster.SecretMatch{
					Tenant:    slug,
					ClientID:  client.ID,
					ID:        secret.ID,
					State:     secret.State,
					ExpiresAt: secret.ExpiresAt,
				}
				if secret.ExpiresAt != 0 && secret.ExpiresAt <= s.Now {
					match.State = "expired"
				}
				all = append(all, candidate{match, secret.Hash, secret.Mark})
			}
			for _, ended := range client.Ended {
				addEnded(slug, client.ID, ended)
			}
		}
	}

	for _, e := range revocation.Secrets(s.Image) {
		tenantMatches := s.Tenant == "" || e.Tenant == s.Tenant
		if tenantMatches && e.At >= s.NotBefore {
			addEnded(e.Tenant, e.Client, store.EndedSecret{
				ID:      e.ID,
				Mark:    e.Mark,
				Hash:    e.Hash,
				EndedAt: e.At,
				EndedBy: e.By,
			})
		}
	}
	return all, nil
}
