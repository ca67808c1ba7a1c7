package ssoprovider

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/internal/tokens/cafile"
	"github.com/cpctl/cpctl/pkg/reader"
)

// staleAge is the age of the files from which --check reports that the mirror is cut off.
const staleAge = time.Minute

// heartbeatWait is how long --check waits for the first heartbeat of a new mirror.
const heartbeatWait = 5 * time.Second

// registerNodeWait is how long a check waits for a connection to a --register-node, and then for its response.
const registerNodeWait = 2 * time.Second

// report collects the lines that --check prints about one subject.
type report struct{ notes, warnings, problems []string }

func (r *report) notef(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

func (r *report) warnf(format string, args ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
}

func (r *report) problemf(format string, args ...any) {
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}

// Check writes a report about the provider, its upstreams and its tenants, and returns the number of problems.
func (p *Provider) Check(ctx context.Context, out io.Writer) (problems int, err error) {
	slugs, err := p.files.Tenants()
	if err != nil {
		return 0, fmt.Errorf("cannot read the mirror's files in --data-dir: %w", err)
	}
	write := func(subject string, r report) {
		result := "ok"
		if len(r.problems) > 0 {
			result = "has problems"
		}
		fmt.Fprintf(out, "%s: %s\n", subject, result)
		for _, note := range r.notes {
			fmt.Fprintf(out, "  %s\n", note)
		}
		for _, warning := range r.warnings {
			fmt.Fprintf(out, "  warning: %s\n", warning)
		}
		for _, problem := range r.problems {
			fmt.Fprintf(out, "  problem: %s\n", problem)
		}
		problems += len(r.problems)
	}

	general := p.checkProvider(ctx, slugs)
	if err := p.waitForAge(ctx); err != nil { // LogProblems omits this, so that it need not wait
		general.problemf("the mirror has not reached the cluster: %v", err)
	}
	write("provider", general)
	upstreams := p.sso.upstreams()
	for _, name := range slices.Sorted(maps.Keys(upstreams)) {
		write("upstream "+name, p.checkUpstream(ctx, upstreams[name], slugs))
	}
	for _, slug := range slugs {
		t, r := p.checkTenant(slug)
		if t != nil {
			p.checkClients(t, &r)
		}
		write("tenant "+slug, r)
	}
	return problems, nil
}

// waitForAge returns an error if the age of the files stays unknown. A mirror reports that it is ready shortly before
// its first heartbeat, which sets the age.
func (p *Provider) waitForAge(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, heartbeatWait)
	defer cancel()
	for {
		if _, err := p.files.Age(); err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// LogProblems logs the problems that can be found without asking an upstream or reading every client.
func (p *Provider) LogProblems(ctx context.Context) {
	logWarnings(p.sso.upstreams())
	slugs, err := p.files.Tenants()
	if err != nil {
		return // requests log this
	}
	general := p.checkProvider(ctx, slugs)
	for _, problem := range append(general.problems, general.warnings...) {
		slog.Warn("the provider has a problem", "problem", problem)
	}
	for _, slug := range slugs {
		_, r := p.checkTenant(slug)
		for _, problem := range r.problems {
			slog.Warn("a tenant has a problem", "tenant", slug, "problem", problem)
		}
	}
}

func logWarnings(upstreams map[string]*upstream) {
	for name, u := range upstreams {
		for _, warning := range u.warnings {
			slog.Warn("an upstream has a problem", "upstream", name, "problem", warning)
		}
	}
}

func (p *Provider) checkProvider(ctx context.Context, slugs []string) (r report) {
	if len(slugs) == 0 {
		r.problemf("the mirror has no tenants: create one, and list it in the mirror's token")
	}
	if age, err := p.files.Age(); err == nil && age > staleAge {
		r.problemf("the mirror's files may lack the changes of the last %s: check that it runs and reaches the cluster", age.Round(time.Second))
	}
	if p.config.Redis != nil {
		p.checkRedis(ctx, &r)
	}
	if err := p.config.StateError; err != nil {
		r.problemf("--state-dir: %v", err)
	}
	for _, node := range p.config.RegisterNodes {
		checkRegisterNode(node, &r)
	}
	if err := cafile.Check(); err != nil {
		r.warnf("%v", err)
	}
	if p.certificate != nil && time.Now().After(p.certificate.Get().Leaf.NotAfter) {
		r.problemf("the certificate in --tls-cert-file has expired")
	}
	return r
}

// checkRegisterNode checks that address is a node's --public address. Only a failed dial is a problem, because
// a busy node may respond late.
func checkRegisterNode(address string, r *report) {
	conn, err := net.DialTimeout("tcp", address, registerNodeWait)
	if err != nil {
		r.problemf("cannot reach a --register-node: %v", err)
		return
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(registerNodeWait))

	// The public port reports even its errors as JSON, unlike a node's other ports.
	fmt.Fprintf(conn, "GET /register HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", address)
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxRegistration)), nil)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		r.warnf("--register-node %s did not respond within %s: check that it is a node's --public address",
			address, registerNodeWait)
	case err != nil || !strings.Contains(response.Header.Get("Content-Type"), "json"):
		r.warnf("--register-node %s does not respond like a node's --public address, so registrations will fail",
			address)
	}
}

// checkUpstream lists the redirect URIs of an upstream's tenants, and tests its discovery, its keys and the client secret.
func (p *Provider) checkUpstream(ctx context.Context, u *upstream, slugs []string) (r report) {
	r.warnings = slices.Clone(u.warnings)
	var callback string
	for _, slug := range slugs {
		if t, err := p.cache.Tenant(slug); err == nil && u.serves(slug) && t.Issuer != "" {
			callback = callbackURL(t)
			r.notef("redirect URI to register at %s: %s", u.Issuer, callback)
		}
	}
	for _, slug := range u.Tenants {
		if slug != "*" && !slices.Contains(slugs, slug) {
			r.notef("it lists the tenant %s, which the mirror does not have", slug)
		}
	}
	config, m, err := u.client(callback)
	if err != nil {
		r.problemf("%v", err)
		return r
	}
	if _, err := m.fetchKeys(ctx); err != nil {
		r.problemf("%v", err)
	}

	if reason := u.whyNoRefreshToken(m); reason != "" {
		r.warnf("rechecks may not work, so sessions would last up to %.0f hours without one, and then end: %s", u.tokenlessTime().Hours(), reason)
	}
	for _, scope := range u.Scopes {
		// This is only a warning, because an upstream need not list all its scopes.
		if m.Scopes != nil && !slices.Contains(claims.Texts(m.Scopes), scope) {
			r.warnf("logins may fail, because the upstream's scopes_supported do not include %s; if they do fail, remove it from scopes", scope)
		}
	}

	// Most token endpoints authenticate the client before they reject a code that they never issued.
	_, err = u.exchange(ctx, config, rand.Text(), oauth2.GenerateVerifier())
	e, responded := errors.AsType[*tokenError](err)
	if rejectedOnlyTheCode := responded && e.code != "" && e.status < 500 && !e.rejectsClient(); !rejectedOnlyTheCode {
		r.problemf("cannot confirm client_id and client_secret: %v", err)
	}
	return r
}

const googleIssuer = "https://accounts.google.com"

// whyNoRefreshToken returns a reason to expect that logins bring no lasting refresh token, or "".
func (u *upstream) whyNoRefreshToken(m *metadata) string {
	const offline = "offline_access"
	switch {
	case m.GrantTypes != nil && !slices.Contains(claims.Texts(m.GrantTypes), "refresh_token"):
		return "the upstream's grant_types_supported do not include refresh_token"
	case u.Issuer == googleIssuer && (u.Parameters["access_type"] != "offline" || !strings.Contains(u.Parameters["prompt"], "consent")):
		return "Google needs authorization_parameters: {access_type: offline, prompt: consent}"
	case u.Issuer == googleIssuer && slices.Contains(u.Scopes, offline):
		return "remove offline_access from scopes, because Google rejects it"
	case slices.Contains(claims.Texts(m.Scopes), offline) && !slices.Contains(u.Scopes, offline):
		return "add offline_access to scopes"
	}
	return ""
}

// checkTenant returns a nil tenant if nothing more can be checked.
func (p *Provider) checkTenant(slug string) (t *reader.Tenant, r report) {
	t, err := p.cache.Tenant(slug)
	if err != nil {
		r.problemf("%v", err)
		return nil, r
	}
	if t.State != "active" {
		r.notef("it is %s, so it issues no tokens", t.State)
		return nil, r
	}

	if issuer, err := url.Parse(t.Issuer); err != nil || t.Issuer == "" {
		r.problemf("it has no issuer: cpctl tenant update %s --set issuer=URL", slug)
	} else {
		r.notef("token endpoint: %s/oauth/token", strings.TrimSuffix(t.Issuer, "/"))
		if other, _, err := p.cache.Issuer(issuer.Host, issuer.Path); err == nil && other != slug {
			r.problemf("its issuer leads to tenant %s: cpctl tenant update %s --set issuer=URL", other, slug)
		}
		if p.certificate != nil && p.certificate.Get().Leaf.VerifyHostname(issuer.Hostname()) != nil && len(p.config.TrustedProxies) == 0 {
			r.problemf("the certificate in --tls-cert-file is not valid for %s", issuer.Hostname())
		}
	}
	if err := p.checkSigningKey(slug); err != nil {
		r.problemf("it cannot sign tokens: %v", err)
	}

	r.warnings = append(r.warnings, loginrules.TenantSettingMistakes(t.Settings)...)

	switch u, err := p.sso.upstreamOf(t); {
	case t.Login == nil:
		r.notef(`it serves only machines, because it has no "login" field`)
	case err != nil:
		r.problemf("people cannot log in: %v", err)
	case loginrules.Unsupported(t.Login) != "":
		r.problemf("people cannot log in, because its login requires %q: upgrade cpctl-provider", loginrules.Unsupported(t.Login))
	default:
		r.notef("people log in through upstream %s", u.name)
		if u.Issuer == googleIssuer && slices.ContainsFunc(t.Login.Allow, allowsAnyGoogleAccount) {
			r.problemf("anyone can create a Google account, so each rule of login.allow needs the claim hd, email or sub")
		}
	}
	if allowsRegistration := t.Registration == "open" || t.Registration == "token"; allowsRegistration && len(p.config.RegisterNodes) == 0 {
		if len(p.config.TrustedProxies) > 0 {
			r.notef("the proxy must send /register to the nodes")
		} else {
			r.problemf("it allows registration, but the provider has no --register-node")
		}
	}
	return t, r
}

func allowsAnyGoogleAccount(rule map[string]string) bool {
	return rule["hd"]+rule["email"]+rule["sub"] == ""
}

// checkClients reports the clients that the provider rejects or that have invalid settings. It skips disabled and
// self-registered clients.
func (p *Provider) checkClients(t *reader.Tenant, r *report) {
	ids, err := p.files.Clients(t.Slug)
	if err != nil {
		r.problemf("%v", err)
	}
	keys, _ := p.cache.Keys(t.Slug) // checkTenant reports missing keys
	plan := loginrules.KeyPlanOf(t, keys)
	hasScope := func(name string) bool {
		_, err := p.cache.Scope(t.Slug, name)
		return err == nil
	}
	for _, id := range ids {
		c, err := p.files.Client(t.Slug, id)
		if err != nil {
			r.problemf("%v", err)
			continue
		}
		if !c.Enabled || c.Registered {
			continue
		}
		for _, mistake := range loginrules.ClientSettingMistakes(c.Settings, hasScope) {
			r.warnf("client %q: %s", id, mistake)
		}
		if alg := c.IDTokenSignedResponseAlg; alg != "" {
			const remedy = "cpctl tenant update %s --add more_key_algs=%s"
			switch gap := plan.Gap(alg); {
			case strings.HasPrefix(alg, "HS"), alg == "none":
				r.problemf("client %q needs %s for its ID tokens, which the provider does not support", id, alg)
			case gap == 0:
				r.problemf("client %q needs %s for its ID tokens, and the tenant has no such key: "+remedy, id, alg, t.Slug, alg)
			case gap > 0:
				r.warnf("client %q needs %s for its ID tokens, and a later rotation retires the last such key: "+remedy, id, alg, t.Slug, alg)
			}
		}
		if t.Login != nil && loginrules.CheckUpstream(c, t.Login.Upstream) != nil {
			r.problemf("nobody can log in to client %q, because its identity_providers do not include %q", id, t.Login.Upstream)
		}
		for _, field := range loginrules.UnsupportedFields(c) {
			r.problemf("client %q is rejected, because the provider does not support its %s", id, field)
		}
	}
}

func (p *Provider) checkSigningKey(slug string) error {
	_, err := p.cache.SigningKey(slug, filepath.Join(p.config.KeysDir, slug+".jwk"))
	return err
}

// checkSigning returns an error if there are tenants, but the provider can sign for none of them. That
// happens with a wrong --keys-dir, and after a reboot until the mirror reaches the cluster. One tenant
// without a key is no reason to take a replica out of service.
func (p *Provider) checkSigning() error {
	if slug := p.signer.Load(); slug != nil && p.checkSigningKey(*slug) == nil {
		return nil // anyone can request /readyz, so do not list all tenants
	}
	slugs, err := p.files.Tenants()
	for _, slug := range slugs {
		if err = p.checkSigningKey(slug); err == nil {
			p.signer.Store(&slug)
			break
		}
	}
	return err
}
