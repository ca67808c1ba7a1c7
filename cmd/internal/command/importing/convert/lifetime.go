package convert

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/text"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// defaultSession and maxSession are the default and the maximum of a tenant's login.max_session.
	defaultSession = store.Duration(12 * time.Hour)
	maxSession     = store.Duration(2160 * time.Hour)

	// forever is the lifetime of tokens that never expire.
	forever = store.Duration(math.MaxInt64)

	// recheckAdvice accompanies every suggestion of a longer session.
	recheckAdvice = "let the SSO send refresh tokens, without which sessions still end after 12 hours"
)

// parseLifetime parses a duration such as 1h30m, "2 days" or PT5M. A number is in seconds, unless the
// field's name implies another unit. The result is negative for an unlimited lifetime.
func parseLifetime(field string, value any) (store.Duration, error) {
	s := textOf(value)
	if number := numberOf(value); number != "" {
		if strings.HasPrefix(number, "-") {
			return -1, nil
		}
		s = number + unitOf(field)
	}
	if count, inMonths := strings.CutSuffix(s, "M"); inMonths && !strings.HasPrefix(s, "P") { // Authelia
		s = count + " months"
	}
	return store.ParseDuration(cmp.Or(text.Span(s), s))
}

// unitOf returns the unit of a number in a field, or "" for seconds.
func unitOf(field string) string {
	switch name := normalize(field); {
	case strings.HasSuffix(name, "minutes"):
		return "m"
	case strings.HasSuffix(name, "timetolive"): // Spring
		return "ms"
	}
	return ""
}

// lifetimeVariable converts a lifetime that has a placeholder.
func (o *Object) lifetimeVariable(field string, value any) (string, error) {
	text, err := o.resolve(textOf(value))
	if err == nil && unitOf(field) == "m" {
		text += "m" // cpctl would read a plain number as seconds
	}
	return text, err
}

// setLifetime sets a lifetime. If the source has several for one field, the shortest is used.
func (o *Object) setLifetime(field string, n *Note, value any) {
	ttl, err := parseLifetime(n.Field, value)
	previous, _ := o.target[field].(store.Duration)
	_, previousIsVariable := o.target[field].(string)
	switch {
	case previousIsVariable || hasPlaceholder(textOf(value)):
		o.setVariableLifetime(field, n, value)
	case err != nil:
		n.set(NotImported, rules.Notice, "%v", err)
	case ttl < 0:
		o.unlimited[field] = previous == 0
		n.set(Changed, rules.Notice, "these tokens had no lifetime of their own, but now they expire")
	case ttl == 0 || ttl == previous:
		return
	case previous == 0:
		o.target[field], o.unlimited[field] = ttl, false
	case !o.format.ShortestLifetimeApplies:
		o.target[field] = min(previous, ttl)
		n.set(Changed, rules.Breaking, "some tokens lasted %s, but cpctl has only one `%s`, so all now last %s; raise it if applications rely on that",
			max(previous, ttl), field, min(previous, ttl))
	default:
		severity := rules.Notice
		if previous < ttl && !n.isSignificant() {
			severity = rules.Minor // an upper limit that is not reached
		}
		o.target[field] = min(previous, ttl)
		n.set(Changed, severity, "cpctl has only one %s, so the shortest is used, %s", field, min(previous, ttl))
	}
}

// setVariableLifetime is like [Object.setLifetime] if one of the lifetimes is a variable. They cannot
// be compared, so the first one is used.
func (o *Object) setVariableLifetime(field string, n *Note, value any) {
	text, err := o.lifetimeVariable(n.Field, value)
	switch previous := o.target[field]; {
	case err != nil:
		n.set(NotImported, rules.Decision, "%v", err)
	case previous == nil:
		o.target[field], o.unlimited[field] = text, false
	case previous != text && isOn(value):
		n.set(Changed, rules.Notice, "%s is %v, which must not exceed %s", field, previous, text)
	}
}

// markDefaulted records that lifetimes come from the other server's defaults.
func (o *Object) markDefaulted(fields []string) {
	for _, field := range fields {
		if !slices.Contains(o.defaultedLifetimes, field) {
			o.defaultedLifetimes = append(o.defaultedLifetimes, field)
		}
	}
}

// finishRefreshLifetime handles a source that has only an idle timeout, or not even that. cpctl also has an
// absolute lifetime, which must not be shorter. prefix is the path of the object that has the lifetimes.
func (o *Object) finishRefreshLifetime(prefix string) {
	const tenantTTL = "token_policy.refresh_token_ttl"
	idle, hasIdle := o.target[prefix+"refresh_token_idle_ttl"].(store.Duration)
	onlyIdle := (hasIdle || o.unlimited[prefix+"refresh_token_idle_ttl"]) && o.target[prefix+"refresh_token_ttl"] == nil
	tenantHasLimit := o.tenant.target[tenantTTL] != nil && !o.tenant.unlimited[tenantTTL]
	if !onlyIdle || tenantHasLimit {
		return
	}

	o.unlimited[prefix+"refresh_token_ttl"] = true
	if _, limit := o.lifetimes("refresh_token_ttl"); idle > limit {
		o.target[prefix+"refresh_token_ttl"] = idle
	}
}

// lifetimes returns a client's lifetime at the other server and in the manifests, including what it inherits.
// The first is zero if the source does not have it, and both are if it is a variable.
func (o *Object) lifetimes(field string) (before, after store.Duration) {
	own, inherited := o.target[field], o.tenant.target["token_policy."+field]
	value := cmp.Or(own, inherited)
	before, _ = value.(store.Duration)
	after = before
	if value == nil {
		spec, _ := fields.Lookup(kinds.Tenant, "token_policy."+field)
		after, _ = store.ParseDuration(strings.Trim(string(spec.Default), `"`)) // zero if there is no default
	}
	if o.unlimited[field] || (own == nil && o.tenant.unlimited["token_policy."+field]) {
		before = forever
	}
	return before, after
}

// noteShorterLifetimes reports the tokens of a client that expire sooner than they did. The importer never
// lengthens sessions itself, because that is a decision about the whole tenant.
func (o *Object) noteShorterLifetimes() {
	if before, after := o.lifetimes("access_token_ttl"); before == forever {
		o.note("access_token_ttl", Changed, rules.Breaking, "these tokens never expired, but now last %s; raise it, or make the application renew them", after)
	}
	if !o.logsInUsers() {
		return
	}

	// An application that refreshes does not depend on the lifetimes of its other tokens.
	candidates := []string{"access_token_ttl", "id_token_ttl"}
	if o.hasGrant(store.GrantRefreshToken) {
		candidates = []string{"refresh_token_ttl"}
	}
	for _, field := range candidates {
		switch before, after := o.lifetimes(field); {
		case after == 0:
			o.note(field, Changed, rules.Breaking, "these tokens now end with the session, after %s; if this variable is longer, raise `login.max_session`, and %s",
				defaultSession, recheckAdvice)
		case min(before, after) > defaultSession:
			o.note(field, Changed, rules.Breaking, "these tokens %s, but now end with the session, after %s; set `login.max_session: %s`, and %s",
				describeLifetime(before), defaultSession, min(after, maxSession), recheckAdvice)
			return
		}
	}
}

// describeLifetime returns a phrase such as "lasted 720h".
func describeLifetime(ttl store.Duration) string {
	if ttl == forever {
		return "had no absolute lifetime"
	}
	return "lasted " + ttl.String()
}
