package ssoprovider

import (
	"cmp"
	"time"
)

// recheckState is where a session stands with its upstream. It is derived from the account's timestamps and never
// stored, so that it follows the clock and the settings, and replicas of different versions can share an account.
type recheckState int

const (
	stateTokenless   recheckState = iota // the session has no refresh token, and ends after the upstream's tokenlessTime
	stateCurrent                         // its login or last successful recheck is younger than the upstream's recheck
	stateDue                             // that is older, and no recheck has failed
	stateInGrace                         // rechecks fail, but the session still gets tokens on its old claims
	stateUnconfirmed                     // the grace is over, so it gets none until a recheck succeeds
	stateRefused                         // like stateUnconfirmed, and the upstream has kept refusing it for refusalTime
)

const (
	// graceTime is how long a session gets tokens after its first failed recheck.
	graceTime = time.Hour
	// minTokenlessTime is the least of [upstream.tokenlessTime].
	minTokenlessTime = 12 * time.Hour
	// refusalTime is how long an upstream must keep refusing a session before that can end it.
	refusalTime = time.Minute
)

// tokenlessTime returns how long a session lasts whose claims cannot be renewed.
func (u *upstream) tokenlessTime() time.Duration { return max(minTokenlessTime, u.recheck) }

// recheckState returns the session's state for a client whose access tokens have the given lifetime.
func (a *account) recheckState(interval, tokenLifetime time.Duration) recheckState {
	confirmed := cmp.Or(a.Checked, a.Started)
	// An active client returns within interval plus tokenLifetime, so it gets the whole grace. Someone who
	// was removed at the upstream cannot save the grace for later by staying away.
	graceOver := time.Since(a.Failed) >= graceTime || time.Since(confirmed)-interval >= tokenLifetime+graceTime
	switch {
	case a.Grant == nil:
		return stateTokenless
	case !olderThan(confirmed, interval):
		return stateCurrent
	case a.Failed.IsZero():
		return stateDue
	case !graceOver:
		return stateInGrace
	case a.Refused.IsZero() || a.Tried.Sub(a.Refused) < refusalTime:
		return stateUnconfirmed
	default:
		return stateRefused
	}
}

func (a *account) recordSuccess() {
	now := time.Now()
	a.Checked, a.Tried = now, now
	a.Failed, a.Refused, a.Tokenless = time.Time{}, time.Time{}, time.Time{}
}

// wasRenewed reports whether a recheck has renewed the claims that the rules name.
func (a *account) wasRenewed() bool { return !a.Checked.IsZero() && a.Tokenless.IsZero() }

// recordUnrenewed records a recheck that the upstream accepted without renewing the claims. They are as old as the
// session, so its tokenlessTime counts from the login.
func (a *account) recordUnrenewed() {
	a.recordSuccess()
	a.Tokenless = a.Started
}

// recordFailure records a failed recheck. Any failure other than a refusal ends a series of refusals.
func (a *account) recordFailure(isRefusal bool) {
	now := time.Now()
	a.Tried, a.Failed, a.Refused = now, cmp.Or(a.Failed, now), cmp.Or(a.Refused, now)
	if !isRefusal {
		a.Refused = time.Time{}
	}
}

// olderThan also reports a time that is far in the future, so that a replica's wrong clock postpones nothing.
func olderThan(t time.Time, age time.Duration) bool { return time.Since(t).Abs() >= age }
