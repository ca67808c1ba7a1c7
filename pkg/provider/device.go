package provider

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

const (
	// deviceTime is the lifetime of a device code and its user code.
	deviceTime = 10 * time.Minute
	// expiredDeviceTime is how long an expired device code is kept, to respond with expired_token.
	expiredDeviceTime = 5 * time.Minute

	// pollInterval is the delay that a device must leave between polls. pollTolerance allows for
	// requests that are delayed in the network.
	pollInterval  = 5 * time.Second
	pollTolerance = time.Second

	// A user code has the form BCDF-GHJK, which gives 34 bits (RFC 8628 section 6.1).
	userCodeLength = 8
)

// authorizeDevice serves the device authorization endpoint (RFC 8628 section 3.1).
func (p *Provider) authorizeDevice(w http.ResponseWriter, r *http.Request) {
	response, err := p.startDevice(w, r)
	if err != nil {
		p.writeError(w, r, err)
		return
	}
	writeJSON(w, http.StatusOK, response)
}

func (p *Provider) startDevice(w http.ResponseWriter, r *http.Request) (*deviceResponse, error) {
	ctx := r.Context()
	form, err := clientForm(r)
	if err != nil {
		return nil, err
	}
	c, err := p.authenticate(w, r, form)
	if err != nil {
		return nil, err
	}
	if !c.hasGrantType(oauth.GrantTypeDeviceCode) {
		return nil, oauth.UnauthorizedClient.Describe("the client may not use the device grant")
	}
	if err := checkStoredSize(form); err != nil {
		return nil, err
	}
	deviceCode := rand.Text() + rand.Text()
	request := &authRequest{Device: hash(deviceCode)}
	request.DeviceAddress, _, _ = net.SplitHostPort(r.RemoteAddr)
	g, err := p.newUserGrant(ctx, c, request, form)
	if err != nil {
		return nil, err
	}

	g.NeedsAssertion = c.signedAsDocument()
	request.UserCode = newUserCode()
	g.Until = time.Now().Add(deviceTime)
	unique, err := p.replace(ctx, kindUserCode, normalizeUserCode(request.UserCode), nil, g)
	if err != nil {
		return nil, err
	}
	if !unique { // this is so rare that the client's retry is enough
		return nil, because(errUnavailable, "the new user code is already in use")
	}
	g.Until = g.Until.Add(expiredDeviceTime)
	if err := p.put(ctx, kindDevice, request.Device, g); err != nil {
		return nil, err
	}

	page := p.URL(r, p.options.DevicePage)
	return &deviceResponse{
		DeviceCode:              deviceCode,
		UserCode:                request.UserCode,
		VerificationURI:         page,
		VerificationURIComplete: page + "?user_code=" + request.UserCode,
		ExpiresIn:               int(deviceTime.Seconds()),
		Interval:                int(pollInterval.Seconds()),
	}, nil
}

// deviceResponse is a successful response of the device authorization endpoint (RFC 8628 section 3.2).
type deviceResponse struct {
	DeviceCode              string `json:"device_code"`
	UserCode                string `json:"user_code"`
	VerificationURI         string `json:"verification_uri"`
	VerificationURIComplete string `json:"verification_uri_complete"`
	ExpiresIn               int    `json:"expires_in"`
	Interval                int    `json:"interval"`
}

// newUserCode returns random consonants, in two groups (RFC 8628 section 6.1).
func newUserCode() string {
	const consonants = "BCDFGHJKLMNPQRSTVWXZ"
	var code []byte
	for len(code) < userCodeLength {
		code = append(code, rand.Text()...)
		code = slices.DeleteFunc(code, func(b byte) bool { return !strings.ContainsRune(consonants, rune(b)) })
	}
	return string(code[:userCodeLength/2]) + "-" + string(code[userCodeLength/2:userCodeLength])
}

// normalizeUserCode ignores the case, spaces and punctuation of a code that a user typed.
func normalizeUserCode(code string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			return -1
		}
		return unicode.ToUpper(r)
	}, code)
}

// DeviceLogin starts a login for the code that a user entered on [Options.DevicePage]. It returns
// [ErrNoLogin] if the code is wrong, expired or used. User codes are short, so the page should limit
// the rate of wrong guesses.
//
// The login continues like any other, as in /login?id=ID. [Provider.Grant] and [Provider.Deny] then
// redirect the browser to the device page with the parameter result=granted or result=denied.
func (p *Provider) DeviceLogin(r *http.Request, userCode string) (*Login, error) {
	g, c, err := p.get(r.Context(), kindUserCode, normalizeUserCode(userCode))
	if err != nil {
		return nil, pageError(err)
	}
	id := rand.Text()
	g.Until = time.Now().Add(loginTime)
	if err := p.put(r.Context(), kindLogin, id, g); err != nil {
		return nil, err
	}
	return newLogin(id, c, g), nil
}

// DenyDevice is like [Provider.Deny] for a device login, but leaves the response to the caller, who can then
// explain the refusal. The device gets access_denied.
func (p *Provider) DenyDevice(r *http.Request, l *Login) error {
	return pageError(p.endDeviceLogin(r.Context(), l.ID, *l.grant, receipt{Declined: true}))
}

// finishDevice ends a device login and sends the browser to the device page. A nil denial grants access.
func (p *Provider) finishDevice(w http.ResponseWriter, r *http.Request, loginID string, g *grant, rc receipt, denial error) {
	if err := p.endDeviceLogin(r.Context(), loginID, *g, rc); err != nil {
		p.refuse(w, r, err)
		return
	}
	p.observe(r, denial)
	p.showDeviceResult(w, r, rc.Declined)
}

func (p *Provider) endDeviceLogin(ctx context.Context, loginID string, g grant, rc receipt) error {
	if rc.Declined {
		g.Subject = ""
	}
	if err := p.decideDevice(ctx, &g); err != nil {
		return err
	}
	// The decision is final, so it does no harm if these entries stay until they expire.
	p.remove(ctx, kindUserCode, normalizeUserCode(g.Request.UserCode))
	p.retire(ctx, loginID, rc)
	return nil
}

func (p *Provider) showDeviceResult(w http.ResponseWriter, r *http.Request, declined bool) {
	result := "granted"
	if declined {
		result = "denied"
	}
	redirect(w, r, p.URL(r, p.options.DevicePage+"?result="+result))
}

// decideDevice stores the user's decision, unless the request has expired or another decision has been made.
func (p *Provider) decideDevice(ctx context.Context, decision *grant) error {
	device, err := p.read(ctx, kindDevice, decision.Request.Device)
	if err != nil {
		return err
	}
	if device.isExpiredDevice() {
		return because(oauth.InvalidGrant, "the device code has expired")
	}
	decision.Until = device.Until
	first, err := p.replace(ctx, kindDecision, decision.Request.Device, nil, decision)
	if err != nil || first {
		return err
	}
	earlier, err := p.read(ctx, kindDecision, decision.Request.Device)
	if err != nil {
		return err
	}
	isSameSession := decision.SessionID != "" && earlier.SessionID == decision.SessionID
	isRepeated := isSameSession && earlier.Subject == decision.Subject
	if !isRepeated {
		return because(oauth.InvalidGrant, "the device login has already finished")
	}
	return nil
}

func (g *grant) isExpiredDevice() bool { return time.Until(g.Until) <= expiredDeviceTime }

// exchangeDeviceCode implements the device_code grant (RFC 8628 section 3.4).
func (p *Provider) exchangeDeviceCode(ctx context.Context, c client, form url.Values) (*tokenResponse, error) {
	code := form.Get("device_code")
	if code == "" {
		return nil, invalidRequest("device_code is missing")
	}
	id := hash(code)
	decision, err := p.deviceDecision(ctx, c, id)
	if errors.Is(err, oauth.AuthorizationPending) {
		return nil, p.pendingError(ctx, c, id)
	}
	if err != nil {
		return nil, err
	}
	// Each attempt gets its own family, so that the loser of a race cannot replace the winner's token.
	response, err := p.issueFirstTokens(ctx, c, *decision, rand.Text(), form)
	if restriction, ok := errors.AsType[*Restriction](err); ok { // added after the user's approval
		return nil, because(oauth.AccessDenied, "%w", restriction)
	}
	if err != nil {
		return nil, err
	}
	return response, p.consume(ctx, kindDevice, id)
}

// deviceDecision returns the grant that the user approved for the device code with the hash id.
func (p *Provider) deviceDecision(ctx context.Context, c client, id string) (*grant, error) {
	device, err := p.getFor(ctx, c, kindDevice, id)
	if err != nil {
		return nil, err
	}
	if device.isExpiredDevice() {
		return nil, oauth.ExpiredToken
	}
	decision, err := p.getFor(ctx, c, kindDecision, id)
	switch {
	case errors.Is(err, errLoggedOut):
		return nil, because(oauth.AccessDenied, "%w", errLoggedOut)
	case errors.Is(err, oauth.InvalidGrant):
		return nil, oauth.AuthorizationPending
	case err != nil:
		return nil, err
	case decision.Subject == "":
		return nil, oauth.AccessDenied
	}
	return decision, nil
}

// checkDeviceCode returns the reason why a request's device code cannot be redeemed, or nil. It changes nothing.
func (p *Provider) checkDeviceCode(ctx context.Context, form url.Values) error {
	id := hash(form.Get("device_code"))
	_, c, err := p.get(ctx, kindDevice, id)
	if err == nil {
		_, err = p.deviceDecision(ctx, c, id)
	}
	return err
}

// pendingError returns the error for a device whose user has not decided yet. Polls are counted per
// authentication method, because golang.org/x/oauth2 immediately repeats each one with a second method.
func (p *Provider) pendingError(ctx context.Context, c client, id string) error {
	if c.method == oauth.AuthMethodBasic {
		id += " basic"
	}
	until := time.Now().Add(pollInterval - pollTolerance)
	waited, err := p.swap(ctx, storeKey(ctx, kindPoll, id), nil, []byte(rand.Text()), until)
	switch {
	case err != nil:
		return err
	case !waited:
		return oauth.SlowDown
	}
	return oauth.AuthorizationPending
}
