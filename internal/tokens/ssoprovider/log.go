package ssoprovider

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/provider"
)

// maxReason limits the length of a logged reason, part of which can come from the caller.
const maxReason = 500

// wrongPathRate limits each tenant's lines about paths that its issuer lacks, which scanners request by the
// thousand. The burst and the rate add up to at most 20 lines in any minute.
var wrongPathRate = limit.Rate{AtOnce: 10, PerSecond: 10.0 / 60}

// logEvent logs a login, a token or a refusal.
func (p *Provider) logEvent(r *http.Request, e provider.Event) {
	address, _, _ := net.SplitHostPort(r.RemoteAddr)
	level, message := slog.LevelInfo, "refused a request"
	switch {
	case e.Error == "temporarily_unavailable":
		level, message = slog.LevelError, "a request failed"
	case e.Endpoint == "": // no tenant matched, as with a proxy's health checks
		if first, _ := p.repeats.First(fmt.Sprintf("%.255s", r.Host), ""); !first && !p.config.LogRepeats {
			return
		}
		e.Reason = fmt.Sprintf("no tenant's issuer matches %.255s%.100s", r.Host, phrase.Path(r.URL.Path))
	case e.Error == "not_found":
		if !p.mayLogWrongPath(e) {
			return
		}
	case e.Error == "slow_down":
		if first, _ := p.repeats.First("address "+address, ""); !first {
			return
		}
	case e.Error == "authorization_pending":
		level = slog.LevelDebug
	case e.Error != "":
	case e.Endpoint == "login":
		message = "a user authenticated"
	case e.Endpoint == "authorize":
		message = "a user logged in to a client"
	case e.Endpoint == "end_session":
		message = "a user logged out"
	case e.GrantType == loginrules.GrantExchange:
		message = "exchanged a token"
	default:
		level, message = slog.LevelDebug, "issued a token"
	}
	if !slog.Default().Enabled(r.Context(), level) {
		return
	}

	var attributes []slog.Attr
	for _, field := range [][2]string{
		{"tenant", e.Tenant}, {"endpoint", e.Endpoint}, {"grant_type", e.GrantType}, {"client", e.Client}, {"subject", e.Subject},
		{"email", e.Email}, {"session", e.SessionID}, {"scopes", e.Scopes}, {"audience", e.Audience}, {"removed", e.Removed},
		{"subject_token_id", e.SubjectTokenID}, {"token_id", e.TokenID},
		{"address", address}, {"error", e.Error}, {"reason", fmt.Sprintf("%.*s", maxReason, e.Reason)},
	} {
		if field[1] != "" {
			attributes = append(attributes, slog.String(field[0], field[1]))
		}
	}
	slog.LogAttrs(r.Context(), level, message, attributes...)
}

// mayLogWrongPath reports whether to log a request for a path that a tenant's issuer lacks. It remembers only the
// paths that it lets through, so that a scanner cannot push other refusals out of p.repeats.
func (p *Provider) mayLogWrongPath(e provider.Event) bool {
	key := "path " + e.Tenant + " " + e.Reason
	if p.repeats.Seen(key) && !p.config.LogRepeats {
		return false
	}
	if ok, _ := p.wrongPaths.Take(e.Tenant, 1, time.Now()); !ok {
		return false
	}
	p.repeats.First(key, "")
	return true
}
