package ssoprovider

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/server"
	"github.com/cpctl/cpctl/pkg/reader"
)

// account is what an upstream has said about the user of a session.
type account struct {
	Upstream string      `json:"upstream"`
	Issuer   string      `json:"issuer"`
	Claims   exactClaims `json:"claims"`
	Started  time.Time   `json:"started"`
	Expires  time.Time   `json:"expires"`

	// Revocations has the IDs of the session revocations that matched the user before the session started.
	Revocations []string `json:"revocations,omitempty"`

	// Grant is the encrypted [upstreamGrant]. It and the remaining fields are only for rechecks.
	Grant []byte `json:"grant,omitempty"`

	// Former has the previous value of each claim that has changed. Revocations match these too, so that
	// a replica that has not yet received one cannot undo it with a recheck.
	Former exactClaims `json:"former,omitzero"`

	Checked time.Time `json:"checked,omitzero"` // when the last recheck succeeded, even if it renewed no claims
	Tried   time.Time `json:"tried,omitzero"`   // when the last recheck succeeded or failed
	Failed  time.Time `json:"failed,omitzero"`  // when the first recheck since Checked failed

	// Tokenless is the start of the upstream's tokenlessTime. It is set if the session has no usable Grant, or if the
	// upstream accepts the Grant but has never renewed the claims.
	Tokenless time.Time `json:"tokenless,omitzero"`

	// Refused is the time since which every recheck has been a refusal; see [isRefusal]. Version 0.7.0 drops it
	// when it saves an account, which only starts the series again.
	Refused time.Time `json:"refused,omitzero"`
}

func (a *account) replaceClaims(user claims.Set) {
	former := claims.Set{}
	maps.Copy(former, a.Former.Set)
	for name, value := range a.Claims.Set {
		if !reflect.DeepEqual(value, user[name]) {
			former[name] = value
		}
	}
	a.Claims.Set, a.Former.Set = user, former
}

// revokedBy returns a revocation that ends the session, or nil.
func (a *account) revokedBy(login *reader.Login) *reader.SessionRevocation {
	revocation := loginrules.RevokedBy(login, loginrules.User{Claims: a.Claims.Set}, a.Revocations)
	if revocation != nil || len(login.Revocations) == 0 || len(a.Former.Set) == 0 {
		return revocation
	}
	former := maps.Clone(a.Claims.Set)
	maps.Copy(former, a.Former.Set)
	return loginrules.RevokedBy(login, loginrules.User{Claims: former}, a.Revocations)
}

func accountKey(t *reader.Tenant, sessionID string) string {
	return fmt.Sprintf("account:%x", sha256.Sum256([]byte(t.UID+" "+sessionID)))
}

// readAccount returns an account and its stored form. The error is errRefused if there is none.
func (s *sso) readAccount(ctx context.Context, key string) (a account, stored []byte, err error) {
	if stored, err = s.store.Get(ctx, key); err == nil && json.Unmarshal(stored, &a) != nil {
		err = fmt.Errorf("%w: the session has ended at the upstream, or is older than login.max_session", errRefused)
	}
	return a, stored, err
}

// updateAccount changes an account atomically. It may call change several times.
func (s *sso) updateAccount(ctx context.Context, key string, change func(*account)) (account, error) {
	for {
		a, stored, err := s.readAccount(ctx, key)
		if err != nil {
			return a, err
		}
		change(&a)
		encoded, err := json.Marshal(a)
		if err != nil || bytes.Equal(encoded, stored) {
			return a, err
		}
		if swapped, err := s.store.CompareAndSwap(ctx, key, stored, encoded, a.Expires); swapped || err != nil {
			return a, err
		}
	}
}

// admit saves the claims for a new session, but only those of an allowed user, so that others cannot fill the store.
func (s *sso) admit(ctx context.Context, t *reader.Tenant, u *upstream, session *server.Session, user claims.Set, grant upstreamGrant) error {
	person := loginrules.User{Claims: user, TrustEmail: u.TrustEmail}
	if err := checkRules(t.Login, person); err != nil {
		return fmt.Errorf("user %s (%s): %w", session.Subject, session.Name, err)
	}
	if name := person.MissingClaim(t.Login.Deny); name != "" {
		slog.Warn("a rule of login.deny cannot match, because the upstream did not send its claim", "tenant", t.Slug, "subject", session.Subject, "claim", name)
	}
	saved := account{
		Upstream: u.name, Issuer: u.Issuer, Claims: exactClaims{user}, Started: time.Now(), Expires: session.Expires,
		Revocations: loginrules.MatchingRevocations(t.Login, person),
	}
	key := accountKey(t, session.ID)
	if grant.RefreshToken != "" {
		saved.Grant = grant.seal(s.aead, key)
	}
	return s.put(ctx, key, saved, saved.Expires)
}

func newSession(t *reader.Tenant, user claims.Set) *server.Session {
	now := time.Now()
	session := &server.Session{
		ID: rand.Text(), Subject: t.Login.Subject(user.Text("sub")), Expires: now.Add(maxSession(t)),
		Name: cmp.Or(user.Text("email"), user.Text("preferred_username"), user.Text("name")),
	}
	methods := slices.DeleteFunc(claims.Texts(user["amr"]), func(m string) bool { return m == "" || strings.ContainsFunc(m, unicode.IsSpace) })
	session.ACR, session.AMR = user.Text("acr"), strings.Join(methods, " ")
	if seconds, err := strconv.ParseFloat(user.Text("auth_time"), 64); err == nil && seconds > 0 {
		session.AuthTime = time.Unix(int64(min(seconds, float64(now.Unix()))), 0)
	}
	return session
}

// errRefused is [provider.ErrNoUser] with a text that fits a user whom the tenant does not allow.
var errRefused error = refused{}

type refused struct{}

func (refused) Error() string { return "not allowed" }
func (refused) Unwrap() error { return provider.ErrNoUser }

// claims returns a session's claims, after any recheck that is due, if the tenant's current settings still
// allow it. It implements [provider.Options.SessionClaims].
func (s *sso) claims(ctx context.Context, session provider.Session) (_ map[string]any, until time.Time, _ error) {
	t := session.Tenant
	if t.Login == nil {
		return nil, until, fmt.Errorf("%w: %w", errRefused, errNoLoginField)
	}
	key := accountKey(t, session.ID)
	a, _, err := s.readAccount(ctx, key)
	if err != nil {
		return nil, until, err
	}
	lifetime := min(maxSession(t), a.Expires.Sub(a.Started)) // max_session may have been lowered since the login
	if until = a.Started.Add(lifetime); !time.Now().Before(until) {
		return nil, until, fmt.Errorf("%w: the session is older than login.max_session", errRefused)
	}
	u, err := s.upstreamOf(t)
	if err != nil {
		return nil, until, err // a mistake in --upstreams must not revoke tokens
	}
	if u.name == a.Upstream && u.Issuer != a.Issuer {
		if _, err := u.discover(); err != nil {
			return nil, until, err // the new issuer may be a typo
		}
	}
	if u.name != a.Upstream || u.Issuer != a.Issuer {
		return nil, until, fmt.Errorf("%w: the tenant's upstream has changed", errRefused)
	}
	if session.Subject != t.Login.Subject(a.Claims.Text("sub")) {
		return nil, until, fmt.Errorf("%w: the tenant's login.subject_prefix has changed", errRefused)
	}
	if err := loginrules.CheckSubject(s.files, t, session.Client, session.Subject); errors.Is(err, loginrules.ErrSubjectTaken) {
		return nil, until, fmt.Errorf("%w: %w", errRefused, err)
	} else if err != nil {
		return nil, until, err
	}
	if err := loginrules.CheckUpstream(session.Client, u.name); err != nil {
		return nil, until, fmt.Errorf("%w: %w", errRefused, err)
	}

	// A revoked session is never rechecked, so its claims keep matching the revocation.
	revocation := a.revokedBy(t.Login)
	if revocation == nil {
		tried := a.Tried
		if a, err = s.keepCurrent(ctx, session, u, key, a); err != nil {
			return nil, until, err
		}
		if !a.Tried.Equal(tried) {
			revocation = a.revokedBy(t.Login)
		}
		if end := a.Tokenless.Add(u.tokenlessTime()); !a.Tokenless.IsZero() && end.Before(until) {
			if until = end; !time.Now().Before(until) {
				return nil, until, fmt.Errorf("%w: no recheck can renew the session's claims, and its %s are over", errRefused, u.tokenlessTime())
			}
		}
	}
	user := loginrules.User{Claims: a.Claims.Set, TrustEmail: u.TrustEmail}
	if revocation != nil {
		slog.InfoContext(ctx, "refused a revoked session", "tenant", t.Slug, "client", session.Client.ClientID, "subject", session.Subject,
			"email", user.Claims.Text("email"), "session", session.ID, "revocation", revocation.ID)
		return nil, until, fmt.Errorf("%w: the session has been revoked", errRefused)
	}
	if err := checkRules(t.Login, user); err != nil {
		return nil, until, err
	}

	if user.Claims["email"] != nil {
		user.Claims["email_verified"] = user.EmailVerified()
	}
	return user.Claims, until, nil
}

// checkRules returns nil if a tenant lets a user log in.
func checkRules(login *reader.Login, user loginrules.User) error {
	switch refusal := loginrules.Decide(login, user, loginrules.Request{}).Refusal; {
	case refusal == nil:
		return nil
	case refusal.Kind == loginrules.KindUnsupported:
		return refusal // an outdated provider must not revoke tokens
	default:
		return fmt.Errorf("%w: %w", errRefused, refusal)
	}
}

// restrict applies a tenant's restrictions to a user whom [sso.claims] has accepted. It implements
// [provider.Options.Restrict].
func (p *Provider) restrict(_ context.Context, session provider.Session, user map[string]any, requested provider.Access) (provider.Access, error) {
	t := session.Tenant
	if len(t.Login.Restrict) == 0 {
		return requested, nil
	}
	var readErr error
	request := loginrules.Request{
		Client: session.Client.ClientID, Scopes: requested.Scopes, Audience: requested.Audience, Resources: t.Resources,
		DependsOn: loginrules.Dependencies(p.cache, t, &readErr),
	}
	if requested.Named {
		request.Named = requested.Audience
	}

	switch d := loginrules.Decide(t.Login, loginrules.User{Claims: user}, request); {
	case readErr != nil:
		return provider.Access{}, readErr
	case d.Refusal == nil:
		granted := provider.Access{Scopes: d.Scopes, Audience: d.Audience}
		for _, dropped := range d.Dropped {
			granted.Removed = append(granted.Removed, fmt.Sprintf("%s: %.*s", dropped.Target, maxReason, dropped.Reason))
		}
		return granted, nil
	case d.Refusal.Kind == loginrules.KindClient:
		return provider.Access{}, &provider.Restriction{Reason: d.Refusal.Reason}
	default:
		return provider.Access{}, &provider.Restriction{Resource: d.Refusal.Target, Reason: d.Refusal.Reason}
	}
}
