package ssoprovider

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/tokens/reload"
)

// upstream is an entry of the --upstreams file: an OpenID provider that authenticates users.
type upstream struct {
	Issuer       string    `yaml:"issuer"`
	ClientID     string    `yaml:"client_id"`
	ClientSecret secretRef `yaml:"client_secret"`

	// Scopes are requested in addition to openid. The default is email, so that a lockout can name an address.
	// It has no other scope, because some SSOs reject one that their client lacks.
	Scopes []string `yaml:"scopes"`

	// DiscoveryURL replaces the standard location of the issuer's metadata.
	DiscoveryURL string `yaml:"discovery_url"`

	// Userinfo, if false, takes all claims from the ID token.
	Userinfo *bool `yaml:"userinfo"`

	// Tenants lists the slugs of the tenants that may use the upstream, or "*" for all.
	Tenants []string `yaml:"tenants"`

	// TrustEmail means that users cannot choose their address, so that it needs no email_verified.
	TrustEmail bool `yaml:"trust_email"`

	// Recheck is the age, such as "5m", from which a session's claims are renewed before a token is issued.
	Recheck string `yaml:"recheck"`

	// Parameters are added to each authorization request.
	Parameters map[string]string `yaml:"authorization_parameters"`

	name         string
	recheck      time.Duration
	backoff      backoff
	discovery    discovery
	secretInForm atomic.Bool // see exchange
	warnings     []string    // about fields that are valid, but probably not meant

	// lastConfirmation is when this replica started the recheck that succeeded last.
	lastConfirmation atomic.Pointer[time.Time]
}

// secretRef says where a secret is kept. The zero value means that there is none.
type secretRef struct{ file, env string }

// UnmarshalYAML never quotes the value, which may be the secret itself.
func (s *secretRef) UnmarshalYAML(node *yaml.Node) error {
	var ref map[string]string
	err := node.Decode(&ref)
	s.file, s.env = ref["file"], ref["env"]
	if err != nil || len(ref) != 1 || s.file+s.env == "" {
		return fmt.Errorf("line %d: client_secret must be {file: PATH} or {env: NAME}", node.Line)
	}
	return nil
}

// read returns the secret. A file is read for each login, so that a new secret needs no restart.
func (s secretRef) read() (string, error) {
	if s.file != "" {
		return ReadSecret(s.file)
	}
	secret := strings.TrimSpace(os.Getenv(s.env)) // a Kubernetes Secret often has the line end of its file
	if s.env != "" && secret == "" {
		return "", fmt.Errorf("the environment variable %s is not set", s.env)
	}
	return secret, nil
}

func (u *upstream) serves(slug string) bool {
	return slices.Contains(u.Tenants, slug) || slices.Contains(u.Tenants, "*")
}

// upstreamName matches the values that cpctl allows in login.upstream. They contain no "|", which
// separates the name from the user's ID in a subject.
var upstreamName = lazy.Regexp(`^[a-z0-9._-]{1,64}$`)

// yamlWording replaces the Go types in the YAML library's errors.
var yamlWording = strings.NewReplacer(
	"yaml: unmarshal errors:\n  ", "", "yaml: ", "",
	"not found in type ssoprovider.upstream", "is unknown; the fields are issuer, client_id, client_secret, scopes, tenants, trust_email, discovery_url, userinfo, recheck and authorization_parameters",
	"cannot unmarshal !!", "got a ", " into []string", ", want a list such as [a, b]", " into bool", ", want true or false", " into string", ", want text",
	" into map[string]string", ", want names and values such as {access_type: offline}",
	" into map[string]*ssoprovider.upstream", `, want "NAME:" followed by the upstream's fields`, " into ssoprovider.upstream", `, want "NAME:" followed by the upstream's fields`,
)

// parseUpstreams parses and validates the --upstreams file. The paths of secrets are relative to dir.
func parseUpstreams(content []byte, dir string) (map[string]*upstream, error) {
	var all map[string]*upstream
	decoder := yaml.NewDecoder(bytes.NewReader(content))
	decoder.KnownFields(true)
	if err := decoder.Decode(&all); err != nil && err != io.EOF {
		return nil, errors.New(yamlWording.Replace(err.Error()))
	}
	for {
		var more any
		if err := decoder.Decode(&more); err == io.EOF {
			break
		} else if err != nil || more != nil {
			return nil, errors.New(`the file must have one YAML document: remove the "---" between upstreams`)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(all)) {
		u := all[name]
		if u == nil {
			return nil, fmt.Errorf("upstream %q has no fields", name)
		}
		u.name = name
		if file := u.ClientSecret.file; file != "" && !filepath.IsAbs(file) {
			u.ClientSecret.file = filepath.Join(dir, file)
		}
		if err := u.validate(); err != nil {
			return nil, fmt.Errorf("upstream %q: %w", name, err)
		}
	}
	return all, nil
}

func (u *upstream) validate() error {
	hasSeparator := func(item string) bool { return item == "" || strings.ContainsAny(item, " ,") }
	switch {
	case !upstreamName().MatchString(u.name):
		return errors.New(`the name must have at most 64 lowercase letters, digits, ".", "_" and "-"`)
	case !isSecureURL(u.Issuer):
		return errors.New("issuer must be an https URL, or an http URL on a loopback address")
	case strings.Contains(u.Issuer, "/.well-known/"):
		return errors.New(`issuer must not include "/.well-known/openid-configuration"; for a document at another URL, add discovery_url`)
	case u.DiscoveryURL != "" && !isSecureURL(u.DiscoveryURL):
		return errors.New("discovery_url must be an https URL, or an http URL on a loopback address")
	case u.ClientID == "":
		return errors.New("client_id is required")
	case len(u.Tenants) == 0:
		return errors.New(`tenants must list the tenants that may use this upstream, or be ["*"]`)
	case slices.ContainsFunc(u.Tenants, hasSeparator), slices.ContainsFunc(u.Scopes, hasSeparator):
		return errors.New("each item of tenants and scopes must be one name, as in [a, b]")
	}
	if u.Scopes == nil {
		u.Scopes = []string{"email"}
	}
	if u.recheck, _ = time.ParseDuration(cmp.Or(u.Recheck, defaultRecheck)); u.recheck < time.Second {
		return fmt.Errorf("recheck is %q, but must be a duration of at least 1s, such as 90s, 5m or 24h", u.Recheck)
	}
	for _, field := range []string{"recheck", "userinfo", "trust_email", "discovery_url"} {
		if _, ok := u.Parameters[field]; ok {
			u.warnings = append(u.warnings, field+" is inside authorization_parameters, so it is only sent to the SSO: indent it like issuer")
		}
	}
	for name, value := range u.Parameters {
		isSilent := name == "prompt" && slices.Contains(strings.Fields(value), "none")
		if isSilent || slices.Contains(protocolParameters, strings.ToLower(name)) {
			return fmt.Errorf("authorization_parameters must not set %s, because the login depends on it", name)
		}
	}
	if _, err := u.ClientSecret.read(); err != nil {
		return fmt.Errorf("client_secret: %w", err)
	}
	return nil
}

const defaultRecheck = "5m"

// protocolParameters are those that an upstream's authorization_parameters cannot have.
var protocolParameters = []string{
	"client_id", "client_secret", "redirect_uri", "response_type", "response_mode", "scope", "state", "nonce",
	"code_challenge", "code_challenge_method", "max_age", "request", "request_uri",
}

// authorizationParameters merges three sets of parameters, in rising order of precedence: defaults, the upstream's
// own, and login. The values of prompt are combined.
func (u *upstream) authorizationParameters(defaults, login map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, defaults)
	maps.Copy(all, u.Parameters)
	maps.Copy(all, login)
	if prompts := strings.Fields(u.Parameters["prompt"] + " " + login["prompt"]); len(prompts) > 0 {
		all["prompt"] = strings.Join(slices.Compact(slices.Sorted(slices.Values(prompts))), " ")
	}
	return all
}

// isSecureURL reports whether requests to a URL are encrypted or stay on this machine.
func isSecureURL(address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || u.User != nil {
		return false
	}
	isLoopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	return u.Scheme == "https" || (u.Scheme == "http" && isLoopback)
}

// ReadSecret returns the content of a file without the white space around it.
func ReadSecret(path string) (string, error) {
	secret, err := WatchSecret(path)
	return secret(), err
}

// WatchSecret is like [ReadSecret], but returns a function that returns the current content.
func WatchSecret(path string) (func() string, error) {
	r, err := reload.New(func(contents [][]byte) (string, error) {
		if secret := strings.TrimSpace(string(contents[0])); secret != "" {
			return secret, nil
		}
		return "", fmt.Errorf("%s is empty", path)
	}, path)
	return r.Get, err
}
