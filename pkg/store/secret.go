package store

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// DefaultOverlap is how long the old secret of a client stays valid after a rotation: time
// to roll the new one out.
const DefaultOverlap = 24 * hour

// maxValidSecrets is how many secrets of a client may be good at once.
const maxValidSecrets = 2

// UsesSecret reports whether a client proves its identity with a secret.
func (c *Client) UsesSecret() bool {
	return strings.HasPrefix(c.TokenEndpointAuthMethod, "client_secret_")
}

// AddSecret makes a secret the active one of the client. The previous one stays valid for the
// overlap. A client has at most two valid secrets. If it already has one with the same hash, that
// entry is replaced: with two entries, revoking one would leave the secret valid.
func (c *Client) AddSecret(secret Secret, now Time, overlap Duration) error {
	// 1. The new secret gets the next number.
	newest := 0
	count := func(id string) {
		number, err := strconv.Atoi(strings.TrimPrefix(id, "s"))
		if err == nil {
			newest = max(newest, number)
		}
	}
	for _, old := range c.Secrets {
		count(old.ID)
	}
	for _, ended := range c.EndedSecrets {
		count(ended.ID)
	}
	secret.ID = fmt.Sprintf("s%d", newest+1)
	secret.State = SecretActive
	secret.CreatedAt = now

	// 2. The others retire.
	kept := []Secret{secret}
	for _, old := range c.Secrets {
		if old.Hash == secret.Hash {
			continue
		}
		if old.State == SecretActive {
			old.State = SecretRetiring
			old.ExpiresAt = now.Add(overlap)
		}
		if old.ExpiresAt > now { // an overlap of zero ends it now
			kept = append(kept, old)
		}
	}

	if len(kept) > maxValidSecrets {
		oldest := kept[maxValidSecrets]
		return Errorf(CodeRefused, "client %q has %d valid secrets already; the older one, %s, is good until %s", c.ClientID, maxValidSecrets, oldest.ID, oldest.ExpiresAt).
			WithHint("revoke it first: cpctl client secret revoke %s %s -t %s", c.ClientID, oldest.ID, c.Tenant)
	}
	c.Secrets = slices.Clip(kept)
	return nil
}

// RememberEnded notes the secrets that the client had before and has no longer, so that none of them
// comes back. now and by say when, and by whom, they were taken away.
func (c *Client) RememberEnded(before []Secret, now Time, by string) {
	for _, old := range before {
		same := func(s Secret) bool { return s.ID == old.ID || s.Hash == old.Hash || s.Mark != "" && s.Mark == old.Mark }
		if slices.ContainsFunc(c.Secrets, same) {
			continue
		}

		ended := EndedSecret{ID: old.ID, Mark: old.Mark, Hash: old.Hash, EndedAt: now, EndedBy: by}
		if old.expired(now) {
			ended.EndedAt, ended.EndedBy = old.ExpiresAt, ""
		}
		c.EndedSecrets = append([]EndedSecret{ended}, c.EndedSecrets[:min(len(c.EndedSecrets), maxEndedSecrets-1)]...)
	}

	// The document has to stay within its limit.
	for n := len(c.EndedSecrets); n > 0 && len(before) > 0 && len(Encode(c)) > MaxDocument-serverReserve/2; n-- {
		c.EndedSecrets = c.EndedSecrets[:n-1]
	}
}

// expired reports whether a secret was good until now or before.
func (s *Secret) expired(now Time) bool { return s.ExpiresAt != 0 && s.ExpiresAt <= now }

// CheckSecretUsable returns why the client cannot authenticate with one of its secrets at the given
// time, or nil if it can. t is the client's tenant.
func (c *Client) CheckSecretUsable(t *Tenant, s *Secret, now Time) error {
	switch {
	case s.expired(now):
		return fmt.Errorf("it expired at %s", s.ExpiresAt)
	case !c.UsesSecret():
		return errors.New("the client does not authenticate with a secret")
	case t.State == TenantSuspended:
		return errors.New("the tenant is suspended")
	case !c.Enabled:
		return ErrClientDisabled
	}
	return nil
}

// ErrClientDisabled is returned by [Client.CheckSecretUsable] if nothing but the disabled client
// keeps a secret from working.
var ErrClientDisabled = errors.New("the client is disabled")

// CheckEnded refuses a secret that was good for the client and is no longer. is tells it from others.
func (c *Client) CheckEnded(now Time, is func(Secret) bool) error {
	ended := slices.Clone(c.EndedSecrets)
	for _, s := range c.Secrets {
		if s.expired(now) {
			ended = append(ended, EndedSecret{ID: s.ID, Mark: s.Mark, Hash: s.Hash, EndedAt: s.ExpiresAt})
		}
	}

	for _, s := range ended {
		if !is(Secret{ID: s.ID, Mark: s.Mark, Hash: s.Hash}) {
			continue
		}
		how := "expired at " + s.EndedAt.String()
		if s.EndedBy != "" {
			how = fmt.Sprintf("was revoked at %s by %s", s.EndedAt, s.EndedBy)
		}
		return Invalid(documentName("client", c.Tenant, c.ClientID), []Field{{Path: "client_secret",
			Message: fmt.Sprintf("is %s, which %s; use another secret, or leave it out to keep the current one", s.ID, how)}})
	}
	return nil
}
