package gate

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"
)

const metadataPath = "/.well-known/oauth-protected-resource"

type tokenKey struct{}

// From returns the token of a request that [Gate.Wrap] has admitted, or nil.
func From(ctx context.Context) *Token {
	t, _ := ctx.Value(tokenKey{}).(*Token)
	return t
}

// Wrap returns a handler that calls [Gate.ServePublic] and [Gate.Authorize], and passes admitted requests to next.
//
// A request in progress, such as an event stream or a WebSocket, is aborted if its token is revoked, and five
// minutes after the token has expired. Its context is then canceled, and its connection fails. A request is in
// progress until next returns, so next must not leave a hijacked connection to another goroutine.
func (g *Gate) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if g.ServePublic(w, r) {
			return
		}
		token, err := g.Authorize(w, r)
		if err != nil {
			return
		}
		ctx, cancel := context.WithCancel(context.WithValue(r.Context(), tokenKey{}, token))
		defer cancel()
		open := &request{w: w, cancel: cancel}
		open.token, _ = bearerToken(r)
		g.track(open)
		defer g.untrack(open, r)

		// A sweep that ran after the first check has not seen the request.
		if _, err := g.Authorize(w, r); err == nil {
			next.ServeHTTP(w, r.WithContext(ctx))
		}
	})
}

var (
	errNoToken   = invalid("the request has no bearer token")
	errTwoTokens = invalid("the request has several Authorization headers")
)

func bearerToken(r *http.Request) (string, error) {
	values := r.Header["Authorization"]
	if len(values) > 1 { // the API might read another one than the gate
		return "", errTwoTokens
	}
	if len(values) == 1 {
		if scheme, token, _ := strings.Cut(values[0], " "); strings.EqualFold(scheme, "Bearer") {
			return strings.TrimLeft(token, " "), nil
		}
	}
	return "", errNoToken
}

// Authorize checks the bearer token of a request. If it returns an error, it has logged the reason and
// responded: with 401 for [ErrInvalid], with 403 for [ErrScope], and otherwise with 503.
func (g *Gate) Authorize(w http.ResponseWriter, r *http.Request) (*Token, error) {
	var token *signedToken
	text, err := bearerToken(r)
	if err == nil {
		if token, err = g.check(text, 0); err == nil {
			return &token.Token, nil
		}
	}

	// A refusal reveals nothing, so scripts of every origin may read it.
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", "*")
	h.Set("Access-Control-Expose-Headers", "WWW-Authenticate")
	h.Set("Cache-Control", "no-store")
	switch {
	case err == errNoToken: // which is how a client finds the metadata, so it is not logged
		g.challenge(w, http.StatusUnauthorized, "")
		return nil, err
	case errors.Is(err, ErrInvalid):
		g.challenge(w, http.StatusUnauthorized, "invalid_token")
	case errors.Is(err, ErrScope):
		g.challenge(w, http.StatusForbidden, "insufficient_scope")
	default:
		h.Set("Retry-After", "1")
		http.Error(w, "The token cannot be checked. Please try again later.", http.StatusServiceUnavailable)
	}
	g.log("refused a request", token, err)
	return nil, err
}

// challenge responds as RFC 6750 section 3 and RFC 9728 section 5.1 describe.
func (g *Gate) challenge(w http.ResponseWriter, status int, code string) {
	text := "Bearer "
	if code != "" {
		text += `error="` + code + `", `
	}
	if len(g.options.Scopes) > 0 {
		text += `scope="` + strings.Join(g.options.Scopes, " ") + `", `
	}
	w.Header().Set("WWW-Authenticate", text+`resource_metadata="`+g.metadata.String()+`"`)
	http.Error(w, http.StatusText(status), status)
}

// log logs each reason once a minute, and for signed tokens, once for each subject. The token may be nil.
func (g *Gate) log(message string, token *signedToken, err error) {
	level, key := slog.LevelInfo, message+err.Error()
	attributes := []any{"tenant", g.options.Tenant, "resource", g.options.Resource, "reason", err.Error()}
	if !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrScope) {
		level = slog.LevelWarn
	}
	if token != nil {
		key += token.Subject
		attributes = append(attributes, "client", token.ClientID, "subject", token.Subject)
	}
	if first, repeats := g.logged.First(key, ""); first && repeats > 0 {
		slog.Log(context.Background(), level, message, append(attributes, "repeats", repeats)...)
	} else if first {
		slog.Log(context.Background(), level, message, attributes...)
	}
}

// ServePublic responds to a request for the resource's metadata (RFC 9728) and to a CORS preflight, and reports
// whether r was one of these. Every origin is allowed, because browsers never add a bearer token by themselves.
func (g *Gate) ServePublic(w http.ResponseWriter, r *http.Request) bool {
	switch h := w.Header(); {
	case r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "":
		h.Set("Access-Control-Allow-Origin", "*")
		h.Set("Access-Control-Allow-Methods", "*")
		h.Set("Access-Control-Allow-Headers", "Authorization, *") // the wildcard does not cover Authorization
		h.Set("Access-Control-Max-Age", "7200")
		w.WriteHeader(http.StatusNoContent)
	case r.URL.Path == g.metadata.Path:
		h.Set("Access-Control-Allow-Origin", "*")
		g.serveMetadata(w)
	default:
		return false
	}
	return true
}

func (g *Gate) serveMetadata(w http.ResponseWriter) {
	t, err := g.files.Tenant(g.options.Tenant)
	if err == nil && t.Issuer == "" {
		err = errors.New("the tenant has no issuer")
	}
	if err != nil {
		g.log("cannot serve the metadata", nil, err)
		http.Error(w, "The metadata is unavailable. Please try again later.", http.StatusServiceUnavailable)
		return
	}
	document := map[string]any{"resource": g.options.Resource, "authorization_servers": []string{t.Issuer}, "bearer_methods_supported": []string{"header"}}
	if len(g.options.Scopes) > 0 {
		document["scopes_supported"] = g.options.Scopes
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(document)
}
