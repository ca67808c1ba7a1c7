package provider

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/secrethash"
	"github.com/cpctl/cpctl/internal/base/slowhash"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
	"github.com/cpctl/cpctl/pkg/reader"
)

// maxCheckWait is how long a request waits for its turn to compute a slow hash.
const maxCheckWait = 10 * time.Second

// slowSecrets guards the secrets that were chosen or imported. They may be guessable, and have slow hashes.
type slowSecrets struct {
	// hashes limits the checks, each of which can need 19 MiB or more, to half of the cores, or to fewer under a
	// memory limit. Large hashes have a line of their own, and run one at a time. Tenants take turns.
	hashes *slowhash.Queue

	// guesses limits the different wrong secrets that one network can try for one client. A repeated secret
	// counts once, so that a job with an outdated secret does not lock out the others at its address.
	guesses limit.Buckets
	counted limit.Once

	// wrong has the secrets that recently failed, and need not be hashed again.
	wrong limit.Once
}

func newSlowSecrets() *slowSecrets {
	return &slowSecrets{
		hashes:  slowhash.New(hashCores()),
		guesses: limit.Buckets{Rate: limit.Rate{AtOnce: 10, PerSecond: 10.0 / 60}, Max: 50_000},
	}
}

// hashCores returns the number of cores that small hashes may occupy.
func hashCores() int { return max(1, runtime.GOMAXPROCS(0)/2) }

var (
	errWrongSecret = because(oauth.InvalidClient, "the secret is wrong, expired or revoked")

	// errTooManyGuesses is not invalid_client, because a caller with the right secret may share the address.
	errTooManyGuesses = oauth.SlowDown.Describe("too many wrong secrets for this client came from this address")
)

// checkSecret returns the client's secret that matches one of the candidates. A generated secret is never
// limited, and only a check that needs a slow hash has to wait.
func (p *Provider) checkSecret(ctx context.Context, c client, candidates []string) (*reader.Secret, error) {
	match, decided := matchFast(c.Client, candidates)
	switch {
	case decided && match == nil:
		return nil, errWrongSecret
	case decided && secrethash.IsFast(match.Hash):
		return match, nil
	}

	// The limit also applies to a remembered secret. Otherwise the response would tell a right guess from a wrong one.
	caller, now := c.UID+" "+callOf(ctx).network().String(), time.Now()
	if p.slow.guesses.Full(caller, now) {
		return nil, errTooManyGuesses
	}
	if decided {
		return match, nil
	}
	guess := p.derive(fmt.Sprintf("guess %s %q", string(c.Raw), candidates))
	// A guess counts before it is checked, so that concurrent ones cannot exceed the limit.
	first, _ := p.slow.counted.First(caller+" "+guess, "")
	if first {
		p.slow.guesses.Add(caller, 1, now)
	}
	match, err := p.checkSlowHash(ctx, c, candidates, guess)
	if first && err == nil {
		p.slow.guesses.Add(caller, -1, time.Now())
	}
	return match, err
}

// checkSlowHash is the part of checkSecret that waits. guess identifies the candidates and the client's
// current settings, so a failure is forgotten when the client gets a new secret.
func (p *Provider) checkSlowHash(ctx context.Context, c client, candidates []string, guess string) (*reader.Secret, error) {
	if p.slow.wrong.Seen(guess) {
		return nil, errWrongSecret
	}
	waiting, cancel := context.WithTimeout(ctx, maxCheckWait)
	defer cancel()
	var match *reader.Secret
	var matchErr error
	check := func() { match, matchErr = p.matchSlow(ctx, c, candidates, guess) }
	if err := p.slow.hashes.Run(waiting, c.tenant.UID, largestHash(c.Secrets), check); err != nil {
		return nil, because(errUnavailable, "too many secrets with slow hashes are being checked, or the caller left")
	}
	return match, matchErr
}

// largestHash returns the hash that needs the most memory to verify, or "" if none needs a noticeable amount.
func largestHash(secrets []reader.Secret) (hash string) {
	for _, s := range secrets {
		if secrethash.Memory(s.Hash) > secrethash.Memory(hash) {
			hash = s.Hash
		}
	}
	return hash
}

// matchSlow is the part of checkSlowHash that runs when it is the request's turn.
func (p *Provider) matchSlow(ctx context.Context, c client, candidates []string, guess string) (*reader.Secret, error) {
	// During the wait, the secret may have been revoked, or another request may have checked it.
	current, err := p.client(ctx, c.ClientID)
	if err != nil {
		return nil, err
	}
	if current.UID != c.UID || p.slow.wrong.Seen(guess) {
		return nil, errWrongSecret
	}
	if match, _ := matchFast(current.Client, candidates); match != nil {
		return match, nil
	}
	for i, secret := range candidates {
		if i > 0 {
			slowhash.Reclaim(largestHash(current.Secrets))
		}
		if match := current.MatchSecret([]byte(secret), time.Now()); match != nil {
			return match, nil
		}
	}
	p.slow.wrong.First(guess, "")
	return nil, errWrongSecret
}

// matchFast is [reader.Client.MatchSecretFast] for several candidates.
func matchFast(c *reader.Client, candidates []string) (_ *reader.Secret, decided bool) {
	decided = true
	for _, secret := range candidates {
		match, ok := c.MatchSecretFast([]byte(secret), time.Now())
		if match != nil {
			return match, true
		}
		decided = decided && ok
	}
	return nil, decided
}
