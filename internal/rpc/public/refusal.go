package public

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// refusal is an error response as defined in RFC 7591 section 3.2.2.
type refusal struct {
	Code        string `json:"error"`
	Description string `json:"error_description"`

	status    int
	retry     time.Duration // Retry-After; 0 if retrying cannot help
	challenge string        // WWW-Authenticate
}

func (f *refusal) Error() string { return f.Description }

// maxDescription limits the length of error_description, which may quote the request.
const maxDescription = 400

// refusalOf converts err to a public error response. It hides details about the cluster and
// messages that are meant for operators.
func refusalOf(err error) *refusal {
	var known *refusal
	var e *store.Error
	switch {
	case errors.As(err, &known):
		return known
	case !errors.As(err, &e):
		return unavailable()
	}

	switch e.Code {
	case store.CodeInvalid:
		return invalidFields(e)
	case store.CodeRefused: // the history budget, or a quota that a concurrent registration has used up
		f := tooMany(time.Hour)
		f.Description = "this tenant accepts no more changes to registered clients for now"
		return f
	case store.CodeDenied, store.CodeNotFound: // the token was revoked or the object deleted after authentication
		return unauthorized("ended")
	}
	return unavailable()
}

// invalidFields returns an error response that lists the invalid fields of a request.
func invalidFields(e *store.Error) *refusal {
	f := invalid(e.Message)
	var problems []string
	for _, field := range e.Fields {
		if strings.HasPrefix(field.Path, "redirect_uris") {
			f.Code = "invalid_redirect_uri"
		}
		problems = append(problems, requestFieldName(field.Path)+": "+field.Message)
	}
	if len(problems) > 0 {
		f.Description = strings.Join(problems, "; ")
	}
	return f
}

func newRefusal(status int, code, why string) *refusal {
	return &refusal{Code: code, Description: why, status: status}
}

func notFound(why string) *refusal { return newRefusal(http.StatusNotFound, "not_found", why) }

func invalid(why string) *refusal {
	return newRefusal(http.StatusBadRequest, "invalid_client_metadata", why)
}

// unauthorized returns the response to an invalid token. If token is empty, the challenge carries
// no error code (RFC 6750 section 3.1).
func unauthorized(token string) *refusal {
	f := newRefusal(http.StatusUnauthorized, "invalid_token", "the token is not valid for this request")
	f.challenge = `Bearer error="invalid_token"`
	if token == "" {
		f.Code, f.Description = "invalid_request", "a bearer token is required"
		f.challenge = "Bearer"
	}
	return f
}

// quotaExceeded returns the response for a tenant that has reached its quota of registered clients.
func quotaExceeded() *refusal {
	f := tooMany(time.Hour)
	f.Description = "this tenant has reached its limit of registered clients"
	return f
}

func tooMany(retry time.Duration) *refusal {
	f := newRefusal(http.StatusTooManyRequests, "temporarily_unavailable", "too many requests")
	f.retry = retry
	return f
}

func unavailable() *refusal {
	f := newRefusal(http.StatusServiceUnavailable, "temporarily_unavailable", "the service is temporarily unavailable")
	f.retry = 2 * time.Second
	return f
}

// tooManyPause delays 429 responses, so that a flood of requests cannot keep the node busy
// rejecting them.
const tooManyPause = time.Second

// refuse writes an error response.
func refuse(w http.ResponseWriter, f *refusal) {
	if f.status == http.StatusTooManyRequests {
		time.Sleep(tooManyPause)
	}
	if f.retry > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(int(f.retry.Seconds())))
	}
	if f.challenge != "" {
		w.Header().Set("WWW-Authenticate", f.challenge)
	}
	f.Description = sanitizeDescription(f.Description)
	f.Description = f.Description[:min(len(f.Description), maxDescription)]
	writeJSON(w, f.status, f)
}

// refuseMethod writes a 405 response.
func refuseMethod(w http.ResponseWriter, allowed string) {
	w.Header().Set("Allow", allowed)
	refuse(w, newRefusal(http.StatusMethodNotAllowed, "invalid_request", "the method must be "+allowed))
}

// bearer returns the request's bearer token, or "" if it has none.
func bearer(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}

// decodeToken returns the secret in a token.
func decodeToken(text string) ([]byte, error) { return base64.RawURLEncoding.DecodeString(text) }

// sanitizeDescription replaces the characters that error_description must not contain (RFC 6749
// section 5.2).
func sanitizeDescription(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '"':
			return '\''
		case r < ' ' || r > '~' || r == '\\':
			return '?'
		}
		return r
	}, text)
}

// writeJSON writes a JSON response that must not be cached.
func writeJSON(w http.ResponseWriter, status int, answer any) {
	b, err := json.Marshal(answer)
	if err != nil {
		panic(err) // cannot happen: responses contain only strings, numbers and valid JSON
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	w.Write(append(b, '\n')) // fails only if the caller has disconnected
}
