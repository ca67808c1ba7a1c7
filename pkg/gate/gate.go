package gate

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
)

// An error of [Gate.Check] that wraps neither of these means that the gate cannot decide.
var (
	ErrInvalid = errors.New("the token is invalid")
	ErrScope   = errors.New("the token lacks a scope")
)

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// Options describes the API that a [Gate] protects.
type Options struct {
	// Tenant is the slug of the tenant that issues the tokens.
	Tenant string

	// Resource is the API's public URL, which a token's audience must contain.
	Resource string

	// Scopes lists the scopes that every token needs.
	Scopes []string

	// CacheSize limits the memory of the remembered tokens, in bytes. The default is 24 MiB, which is enough
	// for 12,000 tokens of 1 KB.
	CacheSize int
}

// Token is an access token that a gate has accepted. Callers share it, and must not modify it.
type Token struct {
	// Subject is the person, or for a service, the client.
	Subject, ClientID string
	IsService         bool

	// Scope is a space-separated list.
	Scope string

	// Email is empty unless one of the scopes has that claim, and the address is verified.
	Email string

	Expiry time.Time
}

// A Gate protects one API. It is safe for concurrent use.
type Gate struct {
	options  Options
	files    *reader.Cache
	metadata *url.URL // of the resource's metadata
	keys     atomic.Pointer[keySet]
	requests requests
	logged   limit.Once

	mu       sync.RWMutex
	verdicts map[string]*verdict // by token
	size     int                 // total footprint of those tokens
}

// verdict is the result for a token whose signature is valid, apart from its times.
type verdict struct {
	*signedToken
	version reader.Marker // of the files for which the result holds
	err     error
}

// New returns a gate that reads a mirror's or a node's files. Several gates can share the cache.
func New(files *reader.Cache, o Options) (*Gate, error) {
	resource, err := url.Parse(o.Resource)
	isSafe := func(text string) bool { // for a quoted string in a header
		return text != "" && !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '\\' })
	}
	isWebURL := err == nil && (resource.Scheme == "https" || resource.Scheme == "http") && resource.Host != "" && resource.User == nil
	if !isWebURL || !isSafe(o.Resource) || strings.ContainsAny(o.Resource, "?#") {
		return nil, fmt.Errorf("the resource %q is not an http or https URL without a query and a fragment", o.Resource)
	}
	if o.Tenant == "" {
		return nil, errors.New("the tenant is missing")
	}
	for _, scope := range o.Scopes {
		if !isSafe(scope) {
			return nil, fmt.Errorf("%q is not the name of one scope", scope)
		}
	}
	o.CacheSize = cmp.Or(o.CacheSize, 24<<20)
	metadata := &url.URL{Scheme: resource.Scheme, Host: resource.Host, Path: metadataPath + strings.TrimSuffix(resource.Path, "/")}
	return &Gate{options: o, files: files, metadata: metadata, verdicts: map[string]*verdict{}}, nil
}

// clockSkew is how far the provider's clock may be ahead.
const clockSkew = time.Minute

// Check returns a token if it is valid for the API, and the provider would still issue it. The text of an
// error is meant for the operator, and not for the caller.
func (g *Gate) Check(token string) (*Token, error) {
	t, err := g.check(token, 0)
	if err != nil {
		return nil, err
	}
	return &t.Token, nil
}

// check is like Check, but accepts a token for some time after its expiry. If the signature is valid, it
// returns the token even with an error.
func (g *Gate) check(token string, grace time.Duration) (*signedToken, error) {
	if len(token) > maxTokenSize {
		return nil, errTooLarge
	}
	version, err := g.files.Marker()
	if err != nil {
		return nil, err
	}
	g.mu.RLock()
	v := g.verdicts[token]
	g.mu.RUnlock()
	if v == nil || v.version != version || !version.Settled {
		if v, err = g.judge(token, v, version); err != nil {
			return nil, err
		}
	}

	switch now := time.Now(); {
	case now.Sub(v.Expiry) >= grace:
		return v.signedToken, errExpired
	case v.notBefore.Sub(now) > clockSkew:
		return v.signedToken, errTooEarly
	}
	return v.signedToken, v.err
}

var (
	errExpired  = invalid("it has expired")
	errTooEarly = invalid("it is not valid yet; check the clocks of this machine and the provider")
)

// judge returns and remembers the verdict for the given version of the files. The previous one may be nil.
func (g *Gate) judge(token string, previous *verdict, version reader.Marker) (*verdict, error) {
	keys, err := g.currentKeys()
	if err != nil {
		return nil, err
	}
	v := &verdict{version: version}
	if previous != nil && previous.verifiedBy == keys {
		v.signedToken = previous.signedToken
	} else if v.signedToken, err = keys.verify(token); err != nil {
		return nil, err
	}

	v.err = g.decide(v.signedToken)
	if errors.Is(v.err, ErrInvalid) && v.stamp.Revision > version.Revision {
		// A 401 would make the client discard a token that this gate may soon accept.
		v.err = fmt.Errorf("the token is newer than this gate's files, according to which %s", v.err.Error())
	}
	if v.err == nil || errors.Is(v.err, ErrInvalid) || errors.Is(v.err, ErrScope) {
		g.remember(token, v)
	}
	return v, nil
}

// footprint estimates the memory of a remembered token: its text, the claims that are kept, and the fixed structures.
func footprint(token string) int { return len(token) + len(token)/2 + 512 }

// remember stores a verdict, and evicts arbitrary ones if the cache is full.
func (g *Gate) remember(token string, v *verdict) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.verdicts[token] == nil {
		g.size += footprint(token)
	}
	g.verdicts[strings.Clone(token)] = v // the token may be part of a much longer string
	if g.size <= g.options.CacheSize {
		return
	}
	for evicted := range g.verdicts {
		delete(g.verdicts, evicted)
		if g.size -= footprint(evicted); g.size <= g.options.CacheSize {
			break
		}
	}
}

// decide compares a token with the current files. It reads no clock.
func (g *Gate) decide(token *signedToken) error {
	t, err := g.files.Tenant(g.options.Tenant)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(token.audience, func(uri string) bool { return loginrules.SameAudience(uri, g.options.Resource) })
	switch {
	case t.State != "active":
		return invalid("the tenant is suspended")
	case token.issuer != t.Issuer:
		return invalid("its issuer is %q, but the tenant's is %q", token.issuer, t.Issuer)
	case i < 0:
		return invalid("its audience is %.200q; add the resource to the client's audience, or to the tenant's resources", token.audience)
	}

	c, err := g.client(t, token)
	if err != nil {
		return err
	}
	allowed, err := g.allowedScopes(t, c, token.IsService)
	if err != nil {
		return err
	}
	scopes := strings.Fields(token.Scope)
	switch lost := missing(scopes, allowed); {
	case !c.Enabled:
		return invalid("the client is disabled")
	case c.UID != token.stamp.ClientUID:
		return invalid("the client has been deleted and created again")
	case !slices.Contains(loginrules.Resources(t, c), token.audience[i]):
		return invalid("the client may no longer use this resource")
	case lost != "":
		return invalid("the client may no longer have the scope %s", lost)
	case loginrules.SecretRevoked(c, token.stamp.Secret):
		return invalid("the secret that obtained it has been revoked")
	}
	if !token.IsService {
		request := loginrules.Request{Client: c.ClientID, Scopes: scopes, Named: token.audience[i : i+1], Resources: t.Resources}
		if err := g.decidePerson(t, c, token, request); err != nil {
			return err
		}
	}
	if scope := missing(g.options.Scopes, scopes); scope != "" {
		return fmt.Errorf("%w: %s", ErrScope, scope)
	}
	return nil
}

func (g *Gate) allowedScopes(t *reader.Tenant, c *reader.Client, isService bool) (_ []string, readErr error) {
	if isService {
		return c.EffectiveScopes(t), nil
	}
	scopes := c.LoginScopes(t, func(name string) bool {
		_, err := g.files.Scope(t.Slug, name)
		if err != nil && !errors.Is(err, reader.ErrNotFound) {
			readErr = err
		}
		return err == nil
	})
	return scopes, readErr
}

// missing returns the first of the wanted items that a list lacks, or "".
func missing(wanted, list []string) string {
	for _, item := range wanted {
		if !slices.Contains(list, item) {
			return item
		}
	}
	return ""
}

// client returns a token's client. One that comes from a metadata document has only what the tenant gives it.
func (g *Gate) client(t *reader.Tenant, token *signedToken) (*reader.Client, error) {
	c, err := g.files.Client(t.Slug, token.ClientID)
	if !errors.Is(err, reader.ErrNotFound) {
		return c, err
	}
	document, err := url.Parse(token.ClientID)
	switch {
	case err != nil || document.Scheme != "https":
		return nil, invalid("the client has been deleted")
	case !loginrules.TrustsHost(t, document.Hostname()):
		return nil, invalid("the client's host is no longer in the tenant's client_metadata_hosts")
	}
	return &reader.Client{ClientID: token.ClientID, UID: token.stamp.ClientUID, Enabled: true, Registered: true, Scopes: t.RegistrationScopes}, nil
}

func (g *Gate) decidePerson(t *reader.Tenant, c *reader.Client, token *signedToken, request loginrules.Request) error {
	if t.Login == nil {
		return invalid("the tenant no longer has a login")
	}
	readErr := loginrules.CheckSubject(g.files, t, c, token.Subject)
	if errors.Is(readErr, loginrules.ErrSubjectTaken) {
		return invalid("%v", readErr)
	}
	request.DependsOn = loginrules.Dependencies(g.files, t, &readErr)
	err := cmp.Or(loginrules.CheckUpstream(c, t.Login.Upstream), token.stamp.CheckPerson(t, token.id, request))
	switch refusal, _ := errors.AsType[*loginrules.Refusal](err); {
	case readErr != nil:
		return readErr
	case err == nil, refusal != nil && refusal.Kind == loginrules.KindUnsupported:
		return err
	}
	return invalid("%v", err)
}
