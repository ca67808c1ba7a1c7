//go:build integration && linux

package provider

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// These are the events during which a response may differ from the usual one. A session revocation is
// named after its person's address, and the outage of a gate after that gate.
const (
	outage            = "outage"      // requests may fail with a server error, and unfinished logins may be lost
	failover          = "failover"    // the same, except for services, and Redis may lose writes
	keyChange         = "keys"        // tokens may no longer verify
	secretChange      = "secret"      // the service's secret may or may not work
	restrictionChange = "restriction" // the old or the new restriction applies
	anyChange         = "change"      // a change has not been confirmed yet
)

// These are the causes for which a request must be refused.
const (
	revokedKey     = "a revoked key"
	revokedSecret  = "a revoked secret"
	revokedSession = "a revoked session"
	restricted     = "a restriction"
	usedCode       = "a used code"
)

// span is the time of an event. While it lasts, to is zero.
type span struct{ from, to time.Time }

// confirmed is what the cluster has confirmed with --wait-all.
type confirmed struct {
	secret                      string
	revokedSecrets, revokedKeys []string
	restriction                 string // "client" or "scope" if app or api is only for staff
}

// traffic is a service and some people who get tokens through a balancer, and check every response.
type traffic struct {
	balancer
	t       testing.TB
	sso     *fakeSSO
	people  []*employee
	gates   []*gateProcess
	rounds  []*atomic.Int64 // finished rounds of each caller
	callers sync.WaitGroup
	stopped atomic.Bool

	mu     sync.Mutex // guards the fields below
	state  confirmed  // changes only during an event
	events map[string][]*span
	checks map[string]int
	newest map[string]issuedToken // by email address, which is empty for the service

	forwarded sync.Map // the X-Auth-Scope that the API received, by the request's query
}

// employee is a person who uses one session for as long as it works.
type employee struct {
	email   string
	staff   bool
	visitor bool // logs in again in every round
	pauses  bool // is inactive during failovers, which therefore must not end the session

	*user                       // the session's browser, or nil
	started, loggedIn time.Time // the times between which the session began
	tokens            page
	issued            time.Time // no later than the tokens
	code              string    // a code that has been used
	mayBeLost         bool      // the session was used during a failover
}

// prepare must be called before the first caller starts.
func (tr *traffic) prepare(w *world) {
	tr.t, tr.sso, tr.state.secret = w.t, w.sso, w.batchSecret
	tr.events, tr.checks, tr.newest = map[string][]*span{}, map[string]int{}, map[string]issuedToken{}
}

// repeat starts a caller.
func (tr *traffic) repeat(round func()) {
	count := new(atomic.Int64)
	tr.rounds = append(tr.rounds, count)
	tr.callers.Go(func() {
		for ; !tr.stopped.Load() && !tr.t.Failed(); count.Add(1) {
			round()
		}
	})
}

// start starts the usual callers.
func (tr *traffic) start(w *world) {
	tr.prepare(w)
	tr.people = []*employee{{email: "ana@acme.test"}, {email: "bob@acme.test", staff: true, pauses: true}, {email: "eve@acme.test", visitor: true}}
	tr.repeat(tr.serviceRound)
	for _, p := range tr.people {
		tr.repeat(func() { tr.personRound(p) })
	}
	for i, g := range tr.gates {
		tr.repeat((&gateCaller{traffic: tr, gate: g, dropsScopes: i == 1, current: map[string]*heldToken{}}).round)
	}
}

// awaitRounds waits until every caller has started and finished a round. It ends a test that has failed.
func (tr *traffic) awaitRounds() {
	var targets []int64
	for _, count := range tr.rounds {
		targets = append(targets, count.Load()+2)
	}
	for i, count := range tr.rounds {
		poll.Until(tr.t, live.Patience, "the callers make progress", func() bool { return count.Load() >= targets[i] || tr.t.Failed() })
	}
	if tr.t.Failed() {
		tr.t.FailNow()
	}
}

// begin starts events after a delay, and returns the function that ends them.
func (tr *traffic) begin(delay time.Duration, events ...string) (end func()) {
	s := &span{from: time.Now().Add(delay)}
	tr.locked(func() {
		for _, event := range events {
			tr.events[event] = append(tr.events[event], s)
		}
	})
	return func() { tr.locked(func() { s.to = time.Now() }) }
}

func (tr *traffic) locked(f func()) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	f()
}

// happened reports whether one of the events was in progress at any moment since the given time.
func (tr *traffic) happened(since time.Time, events ...string) (found bool) {
	tr.locked(func() {
		for _, event := range events {
			for _, s := range tr.events[event] {
				end := cmp.Or(s.to, time.Now())
				found = found || (end.After(since) && end.After(s.from))
			}
		}
	})
	return found
}

// sessionRevoked reports whether a revocation that began after a login was confirmed before start.
func (tr *traffic) sessionRevoked(email string, loggedIn, start time.Time) (revoked bool) {
	tr.locked(func() {
		revoked = slices.ContainsFunc(tr.events[email], func(s *span) bool {
			return s.from.After(loggedIn) && !s.to.IsZero() && s.to.Before(start)
		})
	})
	return revoked
}

// now returns the time and the state. The state holds until the next event.
func (tr *traffic) now() (start time.Time, state confirmed) {
	tr.locked(func() { start, state = time.Now(), tr.state })
	return start, state
}

func (tr *traffic) count(check string) { tr.locked(func() { tr.checks[check]++ }) }

// lacking returns the checks that the callers have made fewer than n times.
func (tr *traffic) lacking(n int, checks ...string) (lacking []string) {
	tr.locked(func() {
		lacking = slices.DeleteFunc(slices.Clone(checks), func(check string) bool { return tr.checks[check] >= n })
	})
	return lacking
}

// stop stops the callers, and logs how often they made each check.
func (tr *traffic) stop() {
	tr.stopped.Store(true)
	tr.callers.Wait()
	report, _ := json.MarshalIndent(tr.checks, "", "  ")
	tr.t.Logf("checks: %s", report)
}

// expectation describes the correct responses to a request. By default, it must be granted.
type expectation struct {
	refusal   string // the cause for which it must be refused
	mayRefuse bool
	mayFail   bool // a server error is allowed
}

func (tr *traffic) check(request string, response page, granted bool, want expectation) {
	failed := response.status >= 500 || strings.Contains(response.address, "error=temporarily_unavailable")
	switch {
	case failed && want.mayFail:
		tr.count("failed during an outage")
	case failed, !granted && want.refusal == "" && !want.mayRefuse:
		text := response.text[max(0, strings.Index(response.text, "</style>")):]
		tr.t.Errorf("%s: %s got %d without a cause at %s\n%s", time.Now().Format(time.StampMilli), request, response.status, response.address, text)
	case granted && want.refusal != "":
		tr.t.Errorf("%s: %s was granted despite %s", time.Now().Format(time.StampMilli), request, want.refusal)
	case granted:
		tr.count(request + " granted")
	case want.refusal != "":
		tr.count(request + " refused for " + want.refusal)
	default:
		tr.count(request + " refused during a change")
	}
}

// verify checks the signatures in a token response with the JWKS of any replica.
func (tr *traffic) verify(tokens page, start time.Time, state confirmed) {
	response := newUser(tr.t, tr).get(issuer + "/jwks.json")
	var keys jose.JSONWebKeySet
	ok := response.status == http.StatusOK && json.Unmarshal([]byte(response.text), &keys) == nil
	tr.check("JWKS", response, ok, expectation{mayFail: tr.happened(start, outage)})
	for token := range strings.FieldsSeq(tokens.field("access_token") + " " + tokens.field("id_token")) {
		signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{jose.ES256})
		if err == nil && slices.Contains(state.revokedKeys, signed.Signatures[0].Header.KeyID) {
			tr.t.Errorf("a revoked key has signed %s", token)
		} else if err == nil && ok {
			_, err = signed.Verify(keys)
		}
		if err != nil && !tr.happened(start, keyChange) {
			tr.t.Errorf("%s does not verify: %v", token, err)
		} else if err == nil && ok {
			tr.count("token verified")
		}
	}
}

// serviceRound tries the current secret, the one that was revoked last, and any revoked one.
func (tr *traffic) serviceRound() {
	start, state := tr.now()
	try := func(secret, refusal string) {
		response := newUser(tr.t, tr).machineToken(secret)
		granted := response.status == http.StatusOK
		tr.check("service", response, granted, expectation{refusal, tr.happened(start, secretChange), tr.happened(start, outage)})
		if granted {
			tr.verify(response, start, state)
			tr.offer(response, issuedToken{issued: start, secret: secret})
		}
	}
	if n := len(state.revokedSecrets); n > 0 {
		try(state.revokedSecrets[n-1], revokedSecret)
		try(state.revokedSecrets[rand.IntN(n)], revokedSecret)
	}
	try(state.secret, "")
}

// personRound logs a person in, or uses the session in every way.
func (tr *traffic) personRound(p *employee) {
	start, state := tr.now()
	if p.pauses && tr.happened(start, failover) {
		time.Sleep(requestDelay)
		return
	}
	revoked, refused := p.user != nil && tr.sessionRevoked(p.email, p.loggedIn, start), false
	restriction := func() string {
		if p.staff || tr.happened(start, restrictionChange) {
			return ""
		}
		return state.restriction
	}
	mayBeRestricted := func() bool { return !p.staff && tr.happened(start, restrictionChange) }
	check := func(request string, response page, granted, mayRefuse bool) bool {
		p.mayBeLost = p.mayBeLost || tr.happened(start, failover)
		var want expectation
		if revoked {
			want.refusal = revokedSession
		} else if restriction() == "client" {
			want.refusal = restricted
		}
		// This comes second, because a change may begin between the two.
		want.mayRefuse = mayRefuse || p.mayBeLost || tr.lostSSOToken(p) || mayBeRestricted() || tr.happened(p.started, p.email)
		want.mayFail = tr.happened(start, outage, failover)
		tr.check(request, response, granted, want)
		refused = refused || (!granted && response.status < 500)
		return granted
	}
	checkTokens := func(request string, response page, mayRefuse bool) bool {
		if !check(request, response, response.field("access_token") != "", mayRefuse) {
			return false
		}
		if hasScope := strings.Contains(response.field("scope"), "api"); restriction() == "scope" {
			tr.check("scope", response, hasScope, expectation{refusal: restricted})
		} else if p.staff {
			tr.check("scope", response, hasScope, expectation{})
		}
		tr.verify(response, start, state)
		tr.offer(response, issuedToken{issued: start, email: p.email, staff: p.staff, started: p.started, loggedIn: p.loggedIn})
		return true
	}

	if p.user == nil || p.visitor {
		p.user, p.started, p.issued, p.code, p.mayBeLost, revoked = newUser(tr.t, tr), start, start, "", false, false
		response := p.authorize(tr.scopes())
		for trips := 0; trips < 3 && strings.HasPrefix(response.address, tr.sso.URL); trips++ { // a revocation causes another one
			response = p.get(tr.sso.authenticate(response, p.login()))
		}
		response, code := p.consent(response)
		if code != "" {
			response = p.redeem(code)
		}
		p.tokens, p.loggedIn = response, time.Now()
		if !checkTokens("login", response, tr.happened(start, outage)) {
			p.user = nil
		}
		return
	}

	response := p.post(issuer+"/userinfo", "access_token", p.tokens.field("access_token"))
	check("userinfo", response, response.status == http.StatusOK, tr.happened(p.issued, keyChange))
	refused = false // a new access token is the remedy
	if response := p.refresh(p.tokens); checkTokens("refresh", response, false) {
		p.tokens, p.issued = response, start
	}
	if p.code != "" {
		response := p.redeem(p.code)
		tr.check("code", response, response.status == http.StatusOK, expectation{refusal: usedCode, mayFail: tr.happened(start, outage, failover)})
	}

	// The browser gets another code without the SSO, and two requests race to redeem it.
	response, code := p.consent(p.authorize(tr.scopes()))
	if code != "" {
		rival := make(chan page, 1)
		go func() { rival <- p.redeem(code) }()
		response = p.redeem(code)
		if other := <-rival; other.status == http.StatusOK {
			if response.status == http.StatusOK && !tr.happened(start, failover) {
				tr.t.Errorf("concurrent requests both redeemed the code %s", code)
			}
			response = other
		}
	}
	interrupted, wasRefused := tr.happened(start, outage), refused
	if checkTokens("cookie", response, interrupted) && !tr.happened(start, failover) {
		p.code = code
	}
	if interrupted {
		refused = wasRefused
	}

	// A session is kept during a restriction, after which it must work again, and until its revocation is confirmed.
	temporary := restriction() == "client" || mayBeRestricted() || tr.happened(start, p.email)
	if revoked || (refused && !temporary) {
		p.user = nil
	}
}

// lostSSOToken reports whether a session's rotated refresh token of the SSO was lost with a provider or in a failover.
func (tr *traffic) lostSSOToken(p *employee) bool {
	reused, ok := tr.sso.reused.Load(p.email)
	return ok && reused.(time.Time).After(p.started) && tr.happened(p.started, outage, failover)
}

const personScopes = "scope=openid+api+offline_access"

// scopes returns the query with which people log in. A gate requires the scope ledger.
func (tr *traffic) scopes() string {
	if len(tr.gates) > 0 {
		return personScopes + "+ledger"
	}
	return personScopes
}

func (p *employee) login() ssoLogin {
	claims := map[string]any{"sub": p.email, "email": p.email}
	if p.staff {
		claims["groups"] = []string{"eng", "staff"}
	}
	return ssoLogin{idToken: claims, userinfo: claims}
}

// consent approves the response if it is a consent page, and returns the last response and its code, if any.
func (p *employee) consent(response page) (last page, code string) {
	if strings.Contains(response.text, "Allow access?") {
		response = p.post(response.address, "answer", "yes")
	}
	if strings.HasPrefix(response.address, appCallback) {
		code = response.parameter("code")
	}
	return response, code
}

// change is a command that withdraws or grants access.
type change struct {
	args   []string
	events []string
	apply  func(state *confirmed, stdout string) // optional
}

func rotateSecret() change {
	return change{strings.Fields("client secret rotate batch -t acme --overlap 0s --secret-out -"), []string{secretChange}, func(state *confirmed, stdout string) {
		if state.secret != "" {
			state.revokedSecrets = append(state.revokedSecrets, state.secret)
		}
		state.secret = strings.TrimSpace(stdout)
	}}
}

func revokeSessions(p *employee) change {
	return change{args: strings.Fields("session revoke -t acme --yes --claim email=" + p.email), events: []string{p.email}}
}

// restrict keeps the client app or the scope api to staff, or lifts the restriction if kind is empty.
func restrict(kind string) change {
	list := "null"
	if target := map[string]string{"client": "app", "scope": "api"}[kind]; target != "" {
		list = fmt.Sprintf(`[{%q: %q, "allow": [{"groups": "staff"}]}]`, kind, target)
	}
	args := []string{"tenant", "update", "acme", "--set", "login.restrict=" + list}
	return change{args, []string{restrictionChange}, func(state *confirmed, _ string) { state.restriction = kind }}
}
