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
