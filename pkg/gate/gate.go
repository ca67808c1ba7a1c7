package gate

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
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

// isRefusal reports whether err is a decision against a token, and not a failure to decide.
func isRefusal(err error) bool { return errors.Is(err, ErrInvalid) || errors.Is(err, ErrScope) }

// Options describes the API that a [Gate] protects.
type Options struct {
	// Tenant is the slug of the tenant that issues the tokens.
	Tenant string

	// Resource is the API's public URL, which a token's audience must contain.
	Resource string

	// Scopes lists the scopes that every token needs.
	Scopes []string

	// OptionalScopes lists further scopes that clients are told to request, in the challenge and the metadata.
	// A token without them is admitted, so the API must read [Token.Scope].
	OptionalScopes []string

	// DropLostScopes admits a token that has lost scopes or roles since it was issued, if Scopes is not empty and all
	// of them remain. [Token.Scope] then lacks the lost scopes and those that depend on them. Set it only if
	// nothing behind the gate reads the token itself.
	DropLostScopes bool

	// StrictExpiry refuses a token at its expiry instead of five seconds later. Set it if the API passes the
	// token on to a server that would refuse it.
	StrictExpiry bool

	// StreamGrace is how long a request in progress may outlive its token. The default is five minutes, which
	// is also the maximum for WebSockets and unfinished uploads. A person who has been removed at the SSO keeps
	// receiving a response for that long, unless their sessions are revoked.
	StreamGrace time.Duration

	// CORSOrigins lists the origins whose pages may send credentials, spelled as in the Origin header.
	CORSOrigins []string

	// CacheSize limits the memory of the remembered tokens, in bytes. The default is 24 MiB, which is enough
	// for about 12,000 tokens of 1 KB.
	CacheSize int

	// Cache, if not nil, takes precedence over CacheSize, and lets several gates share one limit.
	Cache *Cache
}

// Token is an access token that a gate has accepted. Callers share it, and must not modify it.
type Token struct {
	// Subject is the person, or for a service, the client that obtained the original token.
	Subject, ClientID string
	IsService         bool

	// EarlierClients is a space-separated list of the clients whose tokens were exchanged for this one (RFC 8693),
	// starting with the original's. It is empty for a token that does not come from an exchange.
	EarlierClients string

	// ID is the claim jti.
	ID string

	// Scope is a space-separated list.
	Scope string

	// Email is empty unless one of the scopes has that claim, and the address is verified.
	Email string

	Expiry time.Time

	// lostRoles lists the indexes of the token's roles that its service no longer has, separated by spaces.
	// With a slice, callers could not compare Tokens.
	lostRoles string
}

// A Gate protects one API. It is safe for concurrent use.
type Gate struct {
	options  Options
	files    *reader.Cache
	metadata *url.URL // of the resource's metadata
	scopes   []string // the required and the optional ones
	keys     atomic.Pointer[keySet]
	tenant   atomic.Pointer[hashedTenant]
	settled  atomic.Uint64 // revision of the files when they were last seen between updates
	leeway   time.Duration // how long after its expiry a token is admitted
	requests requests
	logged   limit.Once
}

// New returns a gate that reads a mirror's or a node's files. Several gates can share the files.
func New(files *reader.Cache, o Options) (*Gate, error) {
	resource, ok := parseResource(o.Resource)
	if !ok {
		return nil, fmt.Errorf("the resource %q is not an http or https URL without a query and a fragment", o.Resource)
	}
	if o.Tenant == "" {
		return nil, errors.New("the tenant is missing")
	}
	var scopes []string
	for _, scope := range slices.Concat(o.Scopes, o.OptionalScopes) {
		if !isQuotableWord(scope) {
			return nil, fmt.Errorf("%q is not the name of one scope", scope)
		}
		if !slices.Contains(scopes, scope) {
			scopes = append(scopes, scope)
		}
	}
	if o.StreamGrace < 0 {
		return nil, errors.New("the grace period for streams is negative")
	}
	o.StreamGrace = cmp.Or(o.StreamGrace, defaultGrace)
	if o.Cache == nil {
		o.Cache = NewCache(o.CacheSize)
	}
	metadata := &url.URL{
		Scheme: resource.Scheme,
		Host:   resource.Host,
		Path:   metadataPath + strings.TrimSuffix(resource.Path, "/"),
	}
	g := &Gate{options: o, files: files, metadata: metadata, scopes: scopes}
	if !o.StrictExpiry {
		g.leeway = expiryLeeway
	}
	return g, nil
}

// parseResource parses an http or https URL without a user, a query and a fragment.
func parseResource(text string) (resource *url.URL, ok bool) {
	if !isQuotableWord(text) || strings.ContainsAny(text, "?#") {
		return nil, false
	}
	resource, err := url.Parse(text)
	if err != nil {
		return nil, false
	}
	isWeb := resource.Scheme == "https" || resource.Scheme == "http"
	hasPlainHost := resource.Host != "" && resource.User == nil
	return resource, isWeb && hasPlainHost
}

// isQuotableWord reports whether text is one word that a quoted string in a header can hold without escapes.
func isQuotableWord(text string) bool {
	for _, r := range text {
		isVisibleASCII := r > ' ' && r <= '~'
		needsEscape := r == '"' || r == '\\'
		if !isVisibleASCII || needsEscape {
			return false
		}
	}
	return text != ""
}

const (
	// clockSkew is how far the provider's clock may be ahead.
	clockSkew = time.Minute
	// expiryLeeway covers clients that use a token until the end of its expires_in. They count from the arrival
	// of the response, and exp is rounded down. Some react to a 401 with a new login instead of a refresh.
	expiryLeeway = 5 * time.Second
)

// Check returns a token if it is valid for the API, and its access has not been revoked. The text of an
// error is meant for the operator, and not for the caller.
func (g *Gate) Check(token string) (*Token, error) {
	v, err := g.check(token, nil, g.leeway)
	if err != nil {
		return nil, err
	}
	return v.granted, nil
}

// check is like Check, but accepts a token for the given time after its expiry. It starts from an earlier
// verdict, which may be nil. If the signature is valid, it returns a verdict even with an error.
func (g *Gate) check(token string, earlier *verdict, grace time.Duration) (*verdict, error) {
	if len(token) > maxTokenSize {
		return nil, errTooLarge
	}
	v, err := g.currentVerdict(token, earlier)
	if err != nil {
		return nil, err
	}
	switch now := time.Now(); {
	case now.Sub(v.Expiry) >= grace:
		return v, errExpired
	case v.notBefore.Sub(now) > clockSkew:
		return v, errTooEarly
	}
	return v, v.err
}

var (
	errExpired  = invalid("it has expired")
	errTooEarly = invalid("it is not valid yet; check the clocks of this machine and the provider")
)
