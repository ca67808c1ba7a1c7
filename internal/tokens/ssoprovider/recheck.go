package ssoprovider

import (
	"cmp"
	"context"
	"crypto/cipher"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

// A recheck renews a session's claims with the upstream's refresh token, when a request needs them for a
// new token. That refresh token may work only once, which determines the design:
//
//   - The session's account has its only copy, and a lock in the store lets one caller at a time use it.
//   - A recheck outlives the request that started it, so that a slow upstream's new token is still saved.
//   - The account is only ever changed with a compare-and-swap, which cannot bring back a session that has ended.

const (
	// retryDelay is the pause after a session's failed recheck, and between the rechecks at an upstream that hangs.
	retryDelay = 10 * time.Second

	// maxRecheckWait is how long a request waits for a recheck, and pollInterval is the delay between
	// its checks for the result of another caller's.
	maxRecheckWait = 5 * time.Second
	pollInterval   = 25 * time.Millisecond

	// lockTime frees the lock of a replica that has died. It covers the discovery, refreshTime and saveTime.
	lockTime    = 50 * time.Second
	refreshTime = 20 * time.Second
	saveTime    = 10 * time.Second
)

// upstreamGrant is what a recheck needs. An account stores it as JSON, encrypted with AES-256-GCM under a
// key that is derived from the secret key. The account's store key is the additional data.
type upstreamGrant struct {
	RefreshToken string  `json:"refresh_token"`
	SecretInForm bool    `json:"secret_in_form,omitempty"` // see [upstream.exchange]
	Sources      sources `json:"sources"`
}

// seal encrypts g for the account with the given store key.
func (g upstreamGrant) seal(aead cipher.AEAD, key string) []byte {
	encoded, _ := json.Marshal(g) // its claims were decoded from JSON
	return aead.Seal(nil, nil, encoded, []byte(key))
}

// openGrant fails if the account has no grant, or the secret key has changed.
func openGrant(aead cipher.AEAD, key string, a account) (g upstreamGrant, ok bool) {
	encoded, err := aead.Open(nil, nil, a.Grant, []byte(key))
	return g, err == nil && json.Unmarshal(encoded, &g) == nil
}

// recheck is one session's recheck.
type recheck struct {
	*sso
	upstream *upstream
	tenant   *reader.Tenant
	lifetime time.Duration // of the client's access tokens
	key      string        // of the account
	tried    time.Time     // the account's Tried when the recheck was found to be due
	log      *slog.Logger
}

// keepCurrent returns a session's account after any recheck that is due. If the session is about to get
// a token, and its rechecks have failed for too long, the error is [provider.ErrUnconfirmed].
func (s *sso) keepCurrent(ctx context.Context, session provider.Session, u *upstream, key string, a account) (_ account, err error) {
	lifetime, _, _ := session.Client.Lifetimes(session.Tenant)
	state := a.recheckState(u.recheck, lifetime)
	if state == stateCurrent || (state != stateTokenless && !session.Issuing) {
		return a, nil
	}
	r := recheck{s, u, session.Tenant, lifetime, key, a.Tried, slog.With("tenant", session.Tenant.Slug, "subject", session.Subject, "session", session.ID)}
	if _, ok := openGrant(s.aead, key, a); !ok {
		return r.limitTokenless(ctx, a)
	}
	if olderThan(a.Tried, min(u.recheck, retryDelay)) {
		if a, err = r.await(ctx); err != nil {
			return a, err
		}
	}
	switch a.recheckState(u.recheck, lifetime) {
	case stateUnconfirmed, stateRefused:
		return a, fmt.Errorf("%w: its rechecks at upstream %q have failed since %s", provider.ErrUnconfirmed, u.name, a.Failed.UTC().Format(time.RFC3339))
	default:
		return a, nil
	}
}

func (r recheck) count(result string) {
	r.metrics.GetOrCreateCounter(fmt.Sprintf("cpctl_provider_rechecks_total{upstream=%q,result=%q}", r.upstream.name, result)).Inc()
}

// limitTokenless starts the tokenlessTime of a session that has no usable refresh token.
func (r recheck) limitTokenless(ctx context.Context, a account) (account, error) {
	if !a.Tokenless.IsZero() {
		return a, nil
	}
	reason := "the session has no refresh token from the upstream"
	if a.Grant != nil {
		reason = "its refresh token was encrypted with another secret key"
	}
	r.log.Info("a session cannot be rechecked, so its time is limited", "limit", r.upstream.tokenlessTime(), "reason", reason)
	r.count("no_token")
	return r.updateAccount(ctx, r.key, func(a *account) { a.Tokenless = cmp.Or(a.Tokenless, time.Now()) })
}

// await returns the account once some caller's recheck has a result. Without one, it records a failure.
func (r recheck) await(ctx context.Context) (account, error) {
	if r.upstream.backoff.admit() {
		done := make(chan error, 1)
		r.rechecks.Go(func() { done <- r.runOnce(context.WithoutCancel(ctx)) })
		select {
		case err := <-done:
			if err != nil {
				return account{}, err
			}
		case <-time.After(maxRecheckWait):
		case <-ctx.Done():
			return account{}, ctx.Err()
		}
	} else {
		r.count("skipped")
	}
	var firstFailure bool
	a, err := r.updateAccount(ctx, r.key, func(a *account) {
		noResult := a.Tried.Equal(r.tried)
		firstFailure = noResult && a.Failed.IsZero()
		if noResult {
			a.recordFailure(false)
		}
	})
	if firstFailure && err == nil {
		r.log.Warn("a recheck had no result in time", "upstream", r.upstream.name)
	}
	return a, err
}

// runOnce runs the recheck, unless another caller does. Its errors are those of the store.
func (r recheck) runOnce(ctx context.Context) error {
	lock, holder := "recheck:"+r.key, []byte(rand.Text())
	for start := time.Now(); time.Since(start) < maxRecheckWait; time.Sleep(pollInterval) {
		locked, err := r.store.CompareAndSwap(ctx, lock, nil, holder, time.Now().Add(lockTime))
		if locked || err != nil { // the write may have succeeded despite the error
			defer r.store.CompareAndSwap(ctx, lock, holder, holder, time.Now().Add(-time.Minute))
		}
		if err != nil {
			return err
		}
		a, _, err := r.readAccount(ctx, r.key)
		if err != nil || !a.Tried.Equal(r.tried) {
			return err
		}
		if locked {
			return r.run(ctx, a)
		}
	}
	return nil
}

// run asks the upstream, and saves the result. The caller holds the lock.
func (r recheck) run(ctx context.Context, a account) error {
	grant, _ := openGrant(r.aead, r.key, a)
	used := grant.RefreshToken
	started, lastConfirmation := time.Now(), r.upstream.lastConfirmation.Load()
	stop := r.upstream.backoff.watch(r.key)
	fresh, failure := r.ask(ctx, &grant)
	if isRefusal(failure) && r.refusesOnlyThis(a, lastConfirmation) {
		failure = fmt.Errorf("%w: it keeps refusing this one, but confirms others: %w", errSessionEnded, failure)
	}
	ended := errors.Is(failure, errSessionEnded)
	stop(failure == nil || ended)

	if ended {
		if current, _, err := r.readAccount(ctx, r.key); err != nil || r.hasNewerToken(current, used, grant) {
			return err
		}
		r.log.Info("the upstream ended a session", "email", a.Claims.Text("email"), "reason", fmt.Sprintf("%.*s", maxReason, failure))
		r.count("ended")
		_, err := r.store.Take(ctx, r.key)
		return err
	}
	user := a.Claims.Set
	if fresh.IDToken.Set != nil || fresh.Userinfo.Set != nil {
		var unconfirmed string
		user, unconfirmed = grant.Sources.update(fresh, user, r.tenant.Login)
		if unconfirmed != "" {
			failure = fmt.Errorf("a rule names the claim %q, which was not renewed: %w", unconfirmed, failure)
		} else if !errors.Is(failure, errUserinfoRefused) {
			if errors.Is(failure, errInvalidIDToken) {
				r.log.Warn("a recheck used only userinfo", "upstream", r.upstream.name, "error", fmt.Sprintf("%.*s", maxReason, failure))
			}
			failure = nil
		}
	}
	record := (*account).recordSuccess
	switch {
	case failure == nil:
		r.count("ok")
		r.upstream.lastConfirmation.Store(&started)
	case errors.Is(failure, errNotRenewed) && !a.wasRenewed():
		if a.Tokenless.IsZero() {
			r.log.Info("a session's claims are not renewed, so its time is limited", "limit", r.upstream.tokenlessTime(),
				"reason", fmt.Sprintf("%.*s", maxReason, failure))
		}
		r.count("not_renewed")
		record = (*account).recordUnrenewed
	default:
		r.log.Warn("a recheck failed", "upstream", r.upstream.name, "error", fmt.Sprintf("%.*s", maxReason, failure))
		r.count("failed")
		record = func(a *account) { a.recordFailure(isRefusal(failure)) }
	}
	return r.save(ctx, used, grant, func(a *account) {
		a.replaceClaims(user)
		record(a)
	})
}

// refusesOnlyThis reports whether one more refusal ends the session. Some upstreams refuse a dead refresh token
// with an error that a wrong setting also causes, so another session must have been confirmed since the previous refusal.
func (r recheck) refusesOnlyThis(a account, lastConfirmation *time.Time) bool {
	othersWork := lastConfirmation != nil && lastConfirmation.After(a.Tried)
	a.recordFailure(true)
	return othersWork && a.recheckState(r.upstream.recheck, r.lifetime) == stateRefused
}

// ask returns the claims of the sources that answered, and an error if one did not.
func (r recheck) ask(ctx context.Context, grant *upstreamGrant) (sources, error) {
	config, m, err := r.upstream.client("")
	if err != nil {
		return sources{}, err
	}
	previous := grant.RefreshToken
	tokens, err := grant.refresh(ctx, config)
	if err != nil {
		return sources{}, err
	}
	if grant.RefreshToken != previous {
		if err := r.save(ctx, previous, *grant, func(*account) {}); err != nil {
			return sources{}, err
		}
	}
	return m.renewedClaims(ctx, config.ClientID, tokens, grant.Sources)
}

// save stores a grant together with other changes. It outlasts a brief failure of the store, because
// the upstream may no longer accept the token that was used.
func (r recheck) save(ctx context.Context, used string, grant upstreamGrant, change func(*account)) error {
	sealed := grant.seal(r.aead, r.key)
	for start := time.Now(); ; time.Sleep(10 * pollInterval) {
		_, err := r.updateAccount(ctx, r.key, func(a *account) {
			if !r.hasNewerToken(*a, used, grant) {
				a.Grant = sealed
				change(a)
			}
		})
		if err == nil || errors.Is(err, errRefused) || time.Since(start) > saveTime {
			return err
		}
	}
}

// hasNewerToken reports whether another recheck has replaced the token that this one used, in which case this one
// must change nothing. That happens if the lock was lost in a failover, or expired while this process was paused.
func (r recheck) hasNewerToken(a account, used string, grant upstreamGrant) bool {
	stored, _ := openGrant(r.aead, r.key, a)
	return stored.RefreshToken != used && stored.RefreshToken != grant.RefreshToken
}

// backoff keeps an upstream that hangs from delaying more than one request per retryDelay. Neither a quick
// error nor a single slow session counts, because it may concern one user.
type backoff struct {
	mu    sync.Mutex
	slow  string    // the first session that was slow since the upstream last responded
	next  time.Time // of the next recheck; zero while the upstream responds
	probe time.Time // when the last recheck was admitted during the backoff
}

const (
	// slowTime is when a recheck counts as slow, which is before its request stops waiting.
	slowTime = maxRecheckWait - time.Second
	// probeTime is how long other requests wait for a recheck that may show that the upstream has recovered.
	probeTime = time.Second
)

// admit reports whether a recheck may start.
func (b *backoff) admit() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for time.Now().Before(b.next) {
		if time.Since(b.probe) > probeTime {
			return false
		}
		b.mu.Unlock()
		time.Sleep(pollInterval)
		b.mu.Lock()
	}
	if !b.next.IsZero() {
		b.next, b.probe = time.Now().Add(retryDelay), time.Now()
	}
	return true
}

// watch times a session's recheck. The caller passes to stop whether the upstream has confirmed or ended the session.
func (b *backoff) watch(session string) (stop func(decided bool)) {
	timer := time.AfterFunc(slowTime, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.slow = cmp.Or(b.slow, session); b.slow != session {
			b.next = time.Now().Add(retryDelay)
		}
	})
	return func(decided bool) {
		if inTime := timer.Stop(); inTime || decided {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.slow, b.next = "", time.Time{}
		}
	}
}
