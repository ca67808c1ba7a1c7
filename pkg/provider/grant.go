package provider

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"time"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

// grant records the access that a client requested and a user granted. It is the value stored for
// each login, code and token. Stored grants outlive upgrades, so a new field must work when it is absent.
type grant struct {
	Client    string   `json:"client"`
	UID       string   `json:"uid"` // the client's UID, so that a recreated client cannot use old grants
	Subject   string   `json:"subject,omitempty"`
	Scopes    []string `json:"scopes"`
	Resources []string `json:"resources,omitempty"` // empty for the client's whole audience

	// NarrowedBy is what first set Resources: byRequest or byRestriction. Versions before 1.0.0 do not record it.
	NarrowedBy string `json:"narrowed_by,omitempty"`

	// RoleAudience has the APIs that are in an access token's audience only because of its roles.
	RoleAudience []string `json:"role_aud,omitempty"`

	// SecretRef identifies the secret that obtained a service's token or an exchanged one.
	SecretRef string `json:"secret_ref,omitempty"`

	// NeedsAssertion means that a client with a metadata document obtained the grant with an assertion.
	NeedsAssertion bool `json:"needs_assertion,omitempty"`

	// Requested is the scope parameter of the login, which can have more than Scopes.
	Requested string `json:"requested,omitempty"`

	AuthTime  time.Time `json:"auth_time,omitzero"`
	ACR       string    `json:"acr,omitempty"`
	AMR       []string  `json:"amr,omitempty"`
	SessionID string    `json:"sid,omitempty"`

	// Family is the same for all tokens that come from one login, so that they can be revoked together.
	// It is the hash of the part of the refresh token before the dot.
	Family string `json:"family,omitempty"`

	Request *authRequest `json:"request,omitempty"` // cleared once tokens are issued
	Secret  string       `json:"secret,omitempty"`  // hash of the newest refresh token
	LastUse time.Time    `json:"last_use,omitzero"` // of the refresh token
	Rotated time.Time    `json:"rotated,omitzero"`  // when Secret was last replaced
	Until   time.Time    `json:"until"`

	// Received means that the newest refresh token has been used, so the previous one can no longer be retried.
	Received bool `json:"received,omitempty"`

	// LastLogout is set if the grant ends at a logout. It identifies the previous ones; see [Provider.bindToLogout].
	LastLogout *logouts `json:"last_logout,omitempty"`

	stored []byte // the value from which the grant was loaded
	code   string // the authorization code that is being redeemed

	// The remaining fields are for an exchanged token, which is never stored.
	earlier  []loginrules.Step // the tokens from which it comes, starting with the original
	revision uint64            // of the newest of their clients
	previous *loginrules.Stamp // of the token that is being exchanged; may be nil
}

// Values of grant.NarrowedBy.
const (
	byRequest     = "request"
	byRestriction = "restriction"
)

// authRequest has the parameters of an authorization request that are needed later.
type authRequest struct {
	RedirectURI   string             `json:"redirect_uri"`
	ResponseMode  oauth.ResponseMode `json:"response_mode,omitempty"`
	State         string             `json:"state,omitempty"`
	Nonce         string             `json:"nonce,omitempty"`
	CodeChallenge string             `json:"code_challenge,omitempty"`

	Prompt      []string `json:"prompt,omitempty"`
	MaxAge      *uint    `json:"max_age,omitempty"`
	LoginHint   string   `json:"login_hint,omitempty"`
	HintSubject string   `json:"hint_subject,omitempty"`
	ACRValues   []string `json:"acr_values,omitempty"`
	UILocales   []string `json:"ui_locales,omitempty"`

	// These are set only in Keycloak mode. See [Login].
	ACREssential bool              `json:"acr_essential,omitempty"`
	Keycloak     map[string]string `json:"keycloak,omitempty"`

	// DefaultRedirect means that the request had no redirect_uri, so RedirectURI is the client's only one.
	DefaultRedirect bool `json:"default_redirect,omitempty"`

	// Offline means that the client gets a refresh token without the offline_access scope.
	Offline bool `json:"offline,omitempty"`

	// These are set for the device grant. Device is the hash of the device code.
	Device        string `json:"device,omitempty"`
	UserCode      string `json:"user_code,omitempty"`
	DeviceAddress string `json:"device_address,omitempty"`
}

// Kinds of entries in the [Store].
const (
	kindLogin    = "login"
	kindCode     = "code"
	kindUsedCode = "used" // a redeemed code, kept to detect its reuse
	kindAccess   = "access"
	kindRefresh  = "refresh"

	kindDevice   = "device"   // a device authorization request
	kindUserCode = "usercode" // the same request, by its user code
	kindDecision = "decision" // the user's response to it, without a subject if the user declined

	// The values of these kinds are not grants.
	kindRevoked   = "revoked"   // marks a revoked family, or a revoked token that is not stored
	kindAssertion = "assertion" // marks a used client assertion
	kindPoll      = "poll"      // marks a device that has just polled
	kindBound     = "bound"     // marks a tenant that has grants that end at a logout
	kindLogout    = "logout"    // a logout that is waiting for confirmation

	// These record logouts in Keycloak mode, by subject and by session ID.
	kindUserLogout    = "userlogout"
	kindSessionLogout = "sessionlogout"
)

// kindNames describes the kinds of grants, for the reason of an [Event].
var kindNames = map[string]string{
	kindLogin:    "login",
	kindCode:     "authorization code",
	kindUsedCode: "authorization code",
	kindAccess:   "access token",
	kindRefresh:  "refresh token",
	kindDevice:   "device code",
	kindUserCode: "user code",
	kindDecision: "device code",
}

// storeKey returns the [Store] key of an entry. The key depends on the tenant's UID, so a tenant
// that is deleted and recreated cannot see the old entries.
func storeKey(ctx context.Context, kind, id string) string {
	return kind + ":" + hash(tenantOf(ctx).UID+" "+id)
}

func hash(s string) string {
	sum := sha256.Sum256([]byte(s))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// isMachine reports whether an access token, or the original of an exchanged one, was issued to a client on its
// own behalf. The subject alone does not tell, because a user may have the same name as a client.
func (g *grant) isMachine() bool {
	client := g.Client
	if g.isExchanged() {
		client = g.earlier[0].Client
	}
	return g.Family == "" && g.Subject == client
}

func (g *grant) isExchanged() bool { return len(g.earlier) > 0 }

func (p *Provider) put(ctx context.Context, kind, id string, g *grant) error {
	return p.putJSON(ctx, kind, id, g, g.Until)
}

func (p *Provider) putJSON(ctx context.Context, kind, id string, value any, until time.Time) error {
	text, err := json.Marshal(value)
	if err == nil {
		err = p.options.Store.Put(ctx, storeKey(ctx, kind, id), text, until)
	}
	if err != nil {
		return unavailable(ctx, err)
	}
	return nil
}

// replace stores g if the entry still has the value old. A nil old means that there must be no entry.
func (p *Provider) replace(ctx context.Context, kind, id string, old []byte, g *grant) (bool, error) {
	text, err := json.Marshal(g)
	if err != nil {
		return false, unavailable(ctx, err)
	}
	return p.swap(ctx, storeKey(ctx, kind, id), old, text, g.Until)
}

// remove deletes an entry and reports whether it existed. Only one of several concurrent callers gets true.
func (p *Provider) remove(ctx context.Context, kind, id string) (bool, error) {
	text, err := p.options.Store.Take(ctx, storeKey(ctx, kind, id))
	if err != nil {
		return false, unavailable(ctx, err)
	}
	return text != nil, nil
}

// consume deletes an entry, and returns invalid_grant if another request has already done so.
func (p *Provider) consume(ctx context.Context, kind, id string) error {
	existed, err := p.remove(ctx, kind, id)
	if err == nil && !existed {
		return because(oauth.InvalidGrant, "a concurrent request has used the %s", kindNames[kind])
	}
	return err
}

// read returns a stored grant. The error is invalid_grant if there is none or it has expired.
func (p *Provider) read(ctx context.Context, kind, id string) (*grant, error) {
	text, err := p.options.Store.Get(ctx, storeKey(ctx, kind, id))
	if err != nil {
		return nil, unavailable(ctx, err)
	}
	g := &grant{stored: text}
	exists := text != nil && json.Unmarshal(text, g) == nil
	if !exists || !time.Now().Before(g.Until) {
		return nil, because(oauth.InvalidGrant, "the %s is unknown, expired, used or revoked", kindNames[kind])
	}
	return g, nil
}

// get returns a stored grant and its client. The error is invalid_client if the client is unusable.
func (p *Provider) get(ctx context.Context, kind, id string) (*grant, client, error) {
	g, err := p.read(ctx, kind, id)
	if err != nil {
		return nil, client{}, err
	}
	c, err := p.client(ctx, g.Client)
	if err != nil {
		return nil, client{}, err
	}
	return g, c, p.validate(ctx, c, g)
}

// getFor returns a stored grant that belongs to c.
func (p *Provider) getFor(ctx context.Context, c client, kind, id string) (*grant, error) {
	g, err := p.read(ctx, kind, id)
	if err != nil {
		return nil, err
	}
	return g, p.validate(ctx, c, g)
}

var errForeignGrant = because(oauth.InvalidGrant, "the code or token belongs to another client")

func (c client) owns(g *grant) bool { return g.Client == c.ClientID && g.UID == c.UID }

// validate checks that a grant belongs to c and has not been revoked. It removes the scopes and
// resources that the client is no longer allowed.
func (p *Provider) validate(ctx context.Context, c client, g *grant) error {
	if c.owns(g) {
		note(ctx, Event{Subject: g.Subject, SessionID: g.SessionID})
	}
	if err := c.narrow(g); err != nil {
		return err
	}
	if g.LastLogout != nil && !loginrules.KeycloakMode(c.tenant) {
		return because(oauth.InvalidGrant, "the login was in Keycloak mode, which is now off")
	}
	return p.checkNotEnded(ctx, g)
}

// checkNotEnded is the part of [Provider.validate] that no change of the client or tenant can undo.
func (p *Provider) checkNotEnded(ctx context.Context, g *grant) error {
	if err := p.checkNotLoggedOut(ctx, g); err != nil {
		return err
	}
	if g.Family == "" {
		return nil
	}
	return p.checkNotRevoked(ctx, g.Family)
}

// narrow is the part of [Provider.validate] that compares a grant with the client's current settings.
func (c client) narrow(g *grant) error {
	if !c.owns(g) {
		return errForeignGrant
	}
	if g.isMachine() {
		c = c.asService()
	}
	g.Scopes = c.allowed(g.Scopes)
	if g.isMachine() && !g.isExchanged() {
		if err := c.withholdScopes(g); err != nil {
			return err
		}
	}
	if len(g.Resources) > 0 {
		// An empty list would widen the grant to the client's whole audience.
		if g.Resources = intersect(g.Resources, c.resources()); len(g.Resources) == 0 {
			return oauth.InvalidGrant.Describe("the client may no longer use the grant's resource")
		}
	}
	return nil
}

// checkNotRevoked returns invalid_grant if a family, or the stateless token with that ID, has been revoked.
func (p *Provider) checkNotRevoked(ctx context.Context, id string) error {
	revoked, err := p.options.Store.Get(ctx, storeKey(ctx, kindRevoked, id))
	if err != nil {
		return unavailable(ctx, err)
	}
	if revoked != nil {
		return because(oauth.InvalidGrant, "the token has been revoked")
	}
	return nil
}

// revokeFamily revokes the refresh token and all access tokens that come from one login. It leaves a
// marker that outlives them, so that a concurrent refresh cannot restore the family.
func (p *Provider) revokeFamily(ctx context.Context, c client, familyID string) error {
	access, _, refresh := c.Lifetimes(c.tenant)
	until := time.Now().Add(refresh + cmp.Or(c.tenant.TokenPolicy.MaxAccessTokenTTL.Std(), access))
	if err := p.putJSON(ctx, kindRevoked, hash(familyID), true, until); err != nil {
		return err
	}
	_, err := p.remove(ctx, kindRefresh, familyID)
	return err
}

// rejectFamily revokes a family whose code or refresh token must not be used, and returns invalid_grant.
func (p *Provider) rejectFamily(ctx context.Context, c client, familyID, reason string) error {
	if err := p.revokeFamily(ctx, c, familyID); err != nil {
		return err
	}
	return because(oauth.InvalidGrant, "%s; the login's tokens are now revoked", reason)
}
