package ssoprovider

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffAdmitsOneRecheckUntilTheUpstreamResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b backoff
		want := func(admitted bool, wait time.Duration) {
			t.Helper()
			start := time.Now()
			if got := b.admit(); got != admitted || time.Since(start).Round(time.Second) != wait {
				t.Fatalf("got %t after %s, want %t after %s", got, time.Since(start), admitted, wait)
			}
		}
		timeOut := func(session string) (stop func(decided bool)) {
			defer time.Sleep(maxRecheckWait + time.Millisecond)
			return b.watch(session)
		}
		timeOut("ana")(false)
		timeOut("ana")(false)
		want(true, 0)

		stop := timeOut("ben")
		want(false, 0)
		stop(true) // a late response
		want(true, 0)

		timeOut("ben")(false)
		timeOut("ana")(false)
		want(false, 0)

		time.Sleep(retryDelay)
		want(true, 0)
		want(false, probeTime)
		want(false, 0)

		// Requests that arrive together with a successful probe are rechecked too.
		time.Sleep(time.Hour)
		want(true, 0)
		stop = b.watch("eve")
		time.AfterFunc(100*time.Millisecond, func() { stop(false) })
		want(true, 0)
		want(true, 0)
	})
}

func TestRecheckStateFollowsTheTimestamps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := account{Started: time.Now()}
		want := func(after time.Duration, state recheckState) {
			t.Helper()
			time.Sleep(after)
			if got := a.recheckState(5*time.Minute, 15*time.Minute); got != state {
				t.Fatalf("got state %d, want %d for %+v", got, state, a)
			}
		}
		want(0, stateTokenless)
		a.Grant = []byte("sealed")
		want(5*time.Minute-1, stateCurrent)
		want(1, stateDue)

		// The grace counts from the first failure.
		a.recordFailure(true)
		want(30*time.Minute, stateInGrace)
		a.recordFailure(true)
		want(30*time.Minute-1, stateInGrace)
		want(1, stateRefused)

		// Another kind of failure starts the series of refusals again, and waiting does not extend it.
		a.recordFailure(false)
		a.recordFailure(true)
		want(time.Minute-1, stateUnconfirmed)
		a.recordFailure(true)
		want(1, stateUnconfirmed)
		a.recordFailure(true)
		want(0, stateRefused)

		// A late first failure gets only the rest of the grace.
		a.recordSuccess()
		want(0, stateCurrent)
		want(70*time.Minute, stateDue)
		a.recordFailure(true)
		want(10*time.Minute-1, stateInGrace)
		want(1, stateUnconfirmed)
	})
}

func TestCheckExplainsMissingRefreshTokens(t *testing.T) {
	offline := &metadata{Scopes: []any{"openid", "offline_access"}, GrantTypes: []any{"authorization_code", "refresh_token"}}
	for i, c := range []struct {
		u     *upstream
		m     *metadata
		warns bool
	}{
		{&upstream{}, &metadata{}, false},
		{&upstream{}, &metadata{GrantTypes: []any{"authorization_code"}}, true},
		{&upstream{}, offline, true},
		{&upstream{Scopes: []string{"offline_access"}}, offline, false},
		{&upstream{Issuer: googleIssuer, Parameters: map[string]string{"access_type": "offline"}}, &metadata{}, true},
		{&upstream{Issuer: googleIssuer, Parameters: map[string]string{"access_type": "offline", "prompt": "consent"}}, &metadata{}, false},
		{&upstream{Issuer: googleIssuer, Parameters: map[string]string{"access_type": "offline", "prompt": "consent"}, Scopes: []string{"offline_access"}}, &metadata{}, true},
	} {
		if reason := c.u.whyNoRefreshToken(c.m); (reason != "") != c.warns {
			t.Errorf("case %d: got %q", i, reason)
		}
	}
}
