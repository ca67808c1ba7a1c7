package ssoprovider

import (
	"cmp"
	"context"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/server"
	"github.com/cpctl/cpctl/pkg/reader"
)

const (
	// attemptTime is how long a user may take at the upstream.
	attemptTime = 15 * time.Minute
	// maxCookies limits the cookies for unfinished logins in one browser, which would otherwise fill its headers.
	maxCookies = 30
	// defaultMaxSession applies if a tenant's login has no max_session.
	defaultMaxSession = 12 * time.Hour
)

// sso logs users in through their tenant's upstream.
type sso struct {
	store     swappingStore
	files     *reader.Cache
	upstreams func() map[string]*upstream
	identify  func(http.ResponseWriter, *http.Request, *provider.Login) claims.Set // see [Config.Identify]

	aead     cipher.AEAD // encrypts an [upstreamGrant]
	metrics  *metrics.Set
	rechecks sync.WaitGroup
}

type swappingStore interface {
	provider.Store
	provider.Swapper
}

// attempt is a login that is waiting for the upstream. It is stored as login:HASH. Once the upstream has
// responded, login:HASH-used takes its place, and has only the value of Login.
type attempt struct {
	Login         string `json:"login"`
	Upstream      string `json:"upstream"`
	Issuer        string `json:"issuer"`
	Nonce         string `json:"nonce"`
	Verifier      string `json:"verifier"`
	NeedsAuthTime bool   `json:"needs_auth_time,omitempty"`
	SelectAccount bool   `json:"select_account,omitempty"`

	// Revocations has a [shortID] for each of the tenant's session revocations when the browser left.
	Revocations []uint32 `json:"revocations,omitempty"`
}

// shortID abbreviates the random ID of a revocation, because anyone can start attempts.
func shortID(id string) uint32 { return crc32.ChecksumIEEE([]byte(id)) }

// missedRevocation reports whether a user's sessions were revoked during the attempt. The upstream may
// have responded before that, from a session that has been ended there too.
func (a attempt) missedRevocation(login *reader.Login, user loginrules.User) bool {
	isNew := func(id string) bool { return !slices.Contains(a.Revocations, shortID(id)) }
	return slices.ContainsFunc(loginrules.MatchingRevocations(login, user), isNew)
}

// attemptKey includes the value of the browser's cookie, so that no other browser can finish the attempt.
// Its prefix lets [provider.Memory] evict it like other unfinished logins.
func attemptKey(t *reader.Tenant, state, cookie string) string {
	return fmt.Sprintf("login:%x", sha256.Sum256(fmt.Appendf(nil, "%q", []string{t.UID, state, cookie})))
}

// newState returns a state of the form COOKIE.RANDOM.CLIENT. The client's ID lets the error page link to the
// application after the attempt has expired. A state of version 0.5.0 has only the first part.
func newState(cookieID string, login *provider.Login) string {
	var client []byte
	if !login.Client.Registered && login.UserCode == "" {
		client = []byte(login.Client.ClientID)
	}
	return cookieID + "." + rand.Text() + "." + base64.RawURLEncoding.EncodeToString(client)
}

func parseState(state string) (cookieID, clientID string) {
	cookieID, rest, _ := strings.Cut(state, ".")
	_, encoded, _ := strings.Cut(rest, ".")
	client, _ := base64.RawURLEncoding.DecodeString(encoded)
	return cookieID, string(client)
}

// attemptCookie returns a cookie that binds attempts to a browser, without a value.
func attemptCookie(t *reader.Tenant, id string) *http.Cookie {
	cookie := &http.Cookie{Name: "sso-" + id, Path: "/", MaxAge: int(attemptTime.Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if strings.HasPrefix(strings.ToLower(t.Issuer), "https:") {
		cookie.Name, cookie.Secure = "__Host-"+cookie.Name, true // the prefix keeps other subdomains from setting it
	}
	return cookie
}

// cookieIDLength is enough to keep the cookies of one browser apart.
const cookieIDLength = 8

// browserCookie returns the cookie for a new attempt. Attempts share the browser's newest cookie. A new one
// gets a random name, because restored tabs start at the same time and would overwrite each other's.
func browserCookie(w http.ResponseWriter, r *http.Request, t *reader.Tenant) (id string, cookie *http.Cookie) {
	id, value := rand.Text()[:cookieIDLength], rand.Text()
	var existing []string
	for _, c := range r.Cookies() { // browsers send the oldest first
		suffix, ok := strings.CutPrefix(c.Name, attemptCookie(t, "").Name)
		if ok && len(suffix) == cookieIDLength && !strings.Contains(suffix, ".") && len(c.Value) == len(value) {
			existing, id, value = append(existing, suffix), suffix, c.Value
		}
	}
	for _, old := range existing[:max(0, len(existing)-maxCookies)] {
		expired := attemptCookie(t, old)
		expired.MaxAge = -1
		http.SetCookie(w, expired)
	}
	cookie = attemptCookie(t, id)
	cookie.Value = value
	return id, cookie
}

func callbackURL(t *reader.Tenant) string { return strings.TrimSuffix(t.Issuer, "/") + "/callback" }

func maxSession(t *reader.Tenant) time.Duration {
	return cmp.Or(t.Login.MaxSession.Std(), defaultMaxSession)
}

var errNoLoginField = &server.Refusal{
	Message: "Login is not enabled here. Please contact the application's administrator.",
	Reason:  `the tenant has no "login" field, so it serves only machines`,
}

// upstreamOf returns the upstream that a tenant has chosen, if this machine's configuration allows that.
func (s *sso) upstreamOf(t *reader.Tenant) (*upstream, error) {
	if t.Login == nil {
		return nil, errNoLoginField
	}
	switch u := s.upstreams()[t.Login.Upstream]; {
	case s.identify != nil:
		return &upstream{name: t.Login.Upstream, recheck: maxSession(t)}, nil
	case u == nil:
		return nil, permanentf("login.upstream is %q, but --upstreams has no such entry", t.Login.Upstream)
	case !u.serves(t.Slug):
		return nil, permanentf("upstream %q does not list %s in its tenants", u.name, t.Slug)
	default:
		return u, nil
	}
}

// authenticate sends the browser to the upstream. It implements [server.Options.Authenticate].
func (s *sso) authenticate(w http.ResponseWriter, r *http.Request, login *provider.Login) (*server.Session, error) {
	t := login.Tenant
	u, err := s.upstreamOf(t)
	if err != nil {
		return nil, err
	}
	if err := loginrules.CheckUpstream(login.Client, u.name); err != nil {
		return nil, &server.Refusal{Message: errNoLoginField.Message, Reason: err.Error()}
	}
	if s.identify != nil {
		user := s.identify(w, r, login)
		if user == nil {
			return nil, nil
		}
		session := newSession(t, user)
		return session, s.admit(r.Context(), t, u, session, user, upstreamGrant{})
	}
	config, _, err := u.client(callbackURL(t))
	if err != nil {
		return nil, err
	}

	a := attempt{Login: login.ID, Upstream: u.name, Issuer: u.Issuer, Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier()}
	for _, revocation := range t.Login.Revocations {
		a.Revocations = append(a.Revocations, shortID(revocation.ID))
	}
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(a.Verifier), oauth2.SetAuthURLParam("nonce", a.Nonce)}
	forwarded := forwardedParameters(login)
	for name, value := range u.authorizationParameters(keycloakParameters(login), forwarded) {
		options = append(options, oauth2.SetAuthURLParam(name, value))
	}
	a.NeedsAuthTime, a.SelectAccount = forwarded["max_age"] != "", forwarded["prompt"] == "select_account"

	cookieID, cookie := browserCookie(w, r, t)
	state := newState(cookieID, login)
	if err := s.put(r.Context(), attemptKey(t, state, cookie.Value), a, time.Now().Add(attemptTime)); err != nil {
		return nil, err
	}
	s.countAttempt(u)
	http.SetCookie(w, cookie)
	w.Header().Set("Cache-Control", "no-store")
	http.Redirect(w, r, config.AuthCodeURL(state, options...), http.StatusSeeOther)
	return nil, nil
}

// forwardedParameters returns the parts of a client's request that only the upstream can satisfy.
func forwardedParameters(login *provider.Login) map[string]string {
	parameters := map[string]string{}
	switch {
	case login.MaxAge != nil: // Vault rejects 0
		parameters["max_age"] = strconv.FormatUint(uint64(max(*login.MaxAge, 1)), 10)
	case login.Client.RequireAuthTime: // any max_age obliges the upstream to send auth_time
		parameters["max_age"] = strconv.Itoa(int(maxSession(login.Tenant).Seconds()))
	}
	selectAccount := slices.Contains(login.Prompt, "select_account")
	switch {
	case slices.Contains(login.Prompt, "login"), login.MaxAge != nil && *login.MaxAge == 0:
		parameters["prompt"] = "login"
	case selectAccount:
		parameters["prompt"] = "select_account"
	}
	if login.LoginHint != "" && !selectAccount { // Entra ID rejects the two together
		parameters["login_hint"] = login.LoginHint
	}
	if len(login.ACRValues) > 0 {
		parameters["acr_values"] = strings.Join(login.ACRValues, " ")
	}
	return parameters
}

// keycloakParameters returns the parts of a client's request that are forwarded only in Keycloak mode. If the
// upstream has its own claims parameter, an essential acr still reaches it as acr_values.
func keycloakParameters(login *provider.Login) map[string]string {
	parameters := map[string]string{}
	maps.Copy(parameters, login.KeycloakParameters)
	if login.ACREssential {
		values, _ := json.Marshal(login.ACRValues)
		parameters["claims"] = `{"id_token":{"acr":{"essential":true,"values":` + string(values) + `}}}`
	}
	return parameters
}

// Errors after which the login continues on the login page.
var (
	errRepeated        = errors.New("the browser has already sent a response with this state")
	errNoSelectAccount = errors.New("the upstream rejected prompt=select_account")
	errRevoked         = errors.New("the user's sessions were revoked during the login")
)

// callback receives the user back from the upstream. It implements [server.Options.HandleCallback].
func (s *sso) callback(r *http.Request, t *reader.Tenant) (server.CallbackResult, error) {
	query := r.URL.Query()
	a, err := s.takeAttempt(r, t, query.Get("state"))
	result := server.CallbackResult{LoginID: a.Login}
	_, result.Client = parseState(query.Get("state"))
	if err == nil {
		result.Session, err = s.finishAttempt(r.Context(), t, a, query)
	}
	result.ForceLogin = errors.Is(err, errNoSelectAccount) // this sends prompt=login, so it cannot happen twice
	if result.Restart = result.ForceLogin || errors.Is(err, errRepeated) || errors.Is(err, errRevoked); result.Restart {
		return result, nil
	}
	return result, err
}

// finishAttempt turns the upstream's response into a session, which is nil if the user canceled.
func (s *sso) finishAttempt(ctx context.Context, t *reader.Tenant, a attempt, query url.Values) (*server.Session, error) {
	// 1. Check that the response is from the attempt's upstream.
	u, err := s.upstreamOf(t)
	if err != nil {
		return nil, err
	}
	if u.name != a.Upstream || u.Issuer != a.Issuer {
		return nil, fmt.Errorf("%w: the tenant's upstream has changed", provider.ErrNoLogin)
	}
	config, m, err := u.client(callbackURL(t))
	if err != nil {
		return nil, err
	}
	if (m.SendsIssuer || query.Has("iss")) && query.Get("iss") != u.Issuer { // RFC 9207 section 2.4
		return nil, upstreamFailed(fmt.Errorf("the iss parameter is %q, want %q", query.Get("iss"), u.Issuer))
	}
	switch code := query.Get("error"); {
	case code == "access_denied":
		slog.Info("the upstream denied a login", "tenant", t.Slug, "reason", fmt.Sprintf("%.*s", maxReason, query.Get("error_description")))
		return nil, nil
	case code != "" && a.SelectAccount:
		return nil, errNoSelectAccount
	case code == "invalid_scope", code == "unauthorized_client", code == "unsupported_response_type":
		return nil, &server.Refusal{ // not a failure of the server, because anyone can send these parameters
			Message: "The login at your company's SSO failed, because it is not set up correctly. Please contact the application's administrator.",
			Reason:  fmt.Sprintf("the upstream responded with %s: %s", code, query.Get("error_description")),
		}
	case code != "":
		return nil, upstreamFailed(fmt.Errorf("the upstream responded with %s: %s", code, query.Get("error_description")))
	case query.Get("code") == "":
		return nil, upstreamFailed(errors.New("the upstream's response has no code"))
	}

	// 2. Find out who the user is.
	tokens, err := u.exchange(ctx, config, query.Get("code"), a.Verifier)
	if e, ok := errors.AsType[*tokenError](err); ok && e.blamesCode() {
		err = upstreamFailed(err) // anyone can send an invalid code, so this is not a failure of the server
	}
	if err != nil {
		return nil, err
	}
	answers, err := m.userClaims(ctx, u.ClientID, a.Nonce, tokens)
	if err != nil {
		return nil, err
	}
	user := mergeClaims(answers.IDToken.Set, answers.Userinfo.Set)
	session := newSession(t, user)
	if a.missedRevocation(t.Login, loginrules.User{Claims: user}) {
		slog.Info("sending a user to the upstream again", "tenant", t.Slug, "subject", session.Subject, "reason", errRevoked)
		return nil, errRevoked
	}
	if a.NeedsAuthTime && session.AuthTime.IsZero() {
		return nil, &server.Refusal{
			Message: "This application needs to know when you logged in, but your SSO does not say. Please contact the application's administrator.",
			Reason:  "the client asked for a recent login, but the upstream sent no auth_time",
		}
	}

	return session, s.admit(ctx, t, u, session, user, upstreamGrant{tokens.RefreshToken, u.secretInForm.Load(), answers})
}

// blamesCode reports whether a token request may have failed only because its code was unknown or malformed.
func (e *tokenError) blamesCode() bool {
	malformed := e.status == http.StatusBadRequest || e.status == http.StatusRequestEntityTooLarge
	return e.code == "invalid_grant" || (malformed && !e.rejectsClient())
}

func upstreamFailed(reason error) error {
	return &server.Refusal{Message: "The login at your company's SSO failed. Please go back to the application and try again.", Reason: reason.Error()}
}

// takeAttempt returns the attempt with the given state, which works only once. After a double click or the back
// button, it returns errRepeated and the attempt's login. A third request gets [provider.ErrNoLogin], to prevent a loop.
func (s *sso) takeAttempt(r *http.Request, t *reader.Tenant, state string) (a attempt, err error) {
	cookieID, _ := parseState(state)
	cookie, err := r.Cookie(attemptCookie(t, cookieID).Name)
	if err != nil {
		return a, fmt.Errorf("%w: the browser has no cookie for this state", provider.ErrNoLogin)
	}
	ctx, key := r.Context(), attemptKey(t, state, cookie.Value)
	stored, err := s.store.Get(ctx, key)
	if err == nil && json.Unmarshal(stored, &a) == nil {
		// The marker comes first, so that the loser of a race finds it.
		if err = s.store.Put(ctx, key+"-used", []byte(a.Login), time.Now().Add(attemptTime)); err == nil {
			stored, err = s.store.Take(ctx, key)
		}
	}
	if stored != nil || err != nil {
		return a, err
	}
	login, err := s.store.Take(ctx, key+"-used")
	if login != nil {
		return attempt{Login: string(login)}, errRepeated
	}
	return attempt{}, cmp.Or(err, fmt.Errorf("%w: the state is unknown or has been used", provider.ErrNoLogin))
}

func (s *sso) put(ctx context.Context, key string, value any, until time.Time) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.store.Put(ctx, key, encoded, until)
}
