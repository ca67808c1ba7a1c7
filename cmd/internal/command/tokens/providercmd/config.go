package providercmd

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/envvars"
	"github.com/cpctl/cpctl/cmd/internal/settings"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/internal/tokens/ssoprovider"
)

// config holds the flags.
type config struct {
	ssoprovider.Config

	listen, http                string
	redisURL, redisPasswordFile string
	redisAllowNoAOF             bool
	stateDir                    string
	shutdownDelay               time.Duration
	logFormat                   string
	logLevel                    slog.Level
	check                       bool
}

func (c *config) define(f *pflag.FlagSet) {
	f.SortFlags = false
	f.StringVar(&c.listen, "listen", "", "serve the tenants' issuers on `HOST:PORT`")
	f.StringVar(&c.TLSCertFile, "tls-cert-file", "", "serve TLS with the certificate chain in the PEM `FILE`")
	f.StringVar(&c.TLSKeyFile, "tls-key-file", "", "read the certificate's private key from the PEM `FILE`")
	f.StringVar(&c.DataDir, "data-dir", "/var/lib/cpctl-mirror", "read the files that the mirror publishes in `DIR`")
	f.StringVar(&c.KeysDir, "keys-dir", "/run/cpctl-mirror/keys", "read the mirror's signing keys from `DIR`")
	f.StringVar(&c.UpstreamsFile, "upstreams", "", "read the SSOs through which people log in from the YAML `FILE`")
	f.BoolVar(&c.check, "check", false, "report problems and the redirect URIs to register, and exit")
	f.StringSliceVar(&c.RegisterNodes, "register-node", nil, "forward client registrations, unencrypted, to a node's --public `HOST:PORT` (repeatable)")
	f.Var((*networks)(&c.TrustedProxies), "trusted-proxy", "trust X-Forwarded-For from this address or `CIDR` (repeatable)")
	f.StringVar(&c.stateDir, "state-dir", "", "keep the sessions, tokens and secret key of one replica in `DIR` (default: in memory)")
	f.StringVar(&c.redisURL, "redis", "", "keep sessions and tokens in Redis or Valkey at `URL` instead of --state-dir")
	f.StringVar(&c.redisPasswordFile, "redis-password-file", "", "read the password for --redis from `FILE`")
	f.BoolVar(&c.redisAllowNoAOF, "redis-allow-no-aof", false, "accept a Redis without an append-only file, whose crash makes recently revoked tokens active again")
	f.StringVar(&c.SecretKeyFile, "secret-key-file", "", "read the key that all replicas share from `FILE`; required with --redis")
	f.DurationVar(&c.MaxAge, "max-age", freshness.DefaultMaxAge, "refuse requests if the mirror's files are older than `DURATION`; setting this flag also refuses requests while the age is unknown; 0 for no limit")
	f.Lookup("max-age").DefValue = "72h"
	f.IntVar(&c.LoginRate, "login-rate", 300, "let one address start `N` logins per minute; 0 for no limit")
	f.DurationVar(&c.RefreshRetryPeriod, "refresh-retry", 2*time.Minute, "accept a replaced refresh token for `DURATION` while its successor is unused; a longer time detects theft later")
	f.Var((*networks)(&c.JWKSNetworks), "allow-jwks-network", "fetch the jwks_uri of operators' clients also from the private `CIDR` (repeatable)")
	f.Var((*networks)(&c.RegisteredNetworks), "allow-registered-network", "fetch the keys and documents of self-registered clients also from the private `CIDR` (repeatable)")
	f.StringVar(&c.http, "http", "", "serve /livez, /readyz and /metrics on `HOST:PORT` (default: off)")
	f.DurationVar(&c.shutdownDelay, "shutdown-delay", 0, "after SIGTERM, fail /readyz but keep serving for `DURATION`, until a load balancer has noticed")
	f.TextVar(&c.logLevel, "log-level", slog.LevelInfo, "log messages at `LEVEL` and above: debug, info, warn or error")
	f.Lookup("log-level").DefValue = "info"
	f.StringVar(&c.logFormat, "log-format", "text", "write the log to stderr in `FORMAT`: text or json")
}

// minMaxAge allows for an election, during which the files age.
const minMaxAge = 10 * time.Second

// passwordInURL matches SCHEME://USER:PASSWORD@HOST and the parameter password, even if the URL is otherwise invalid.
var passwordInURL = regexp.MustCompile(`://.*:.*@|[?&]password=`)

// readEnvironment fills in the flags that are not on the command line.
func (c *config) readEnvironment(flags *pflag.FlagSet) (err error) {
	if passwordInURL.MatchString(c.redisURL) { // a variable may have one
		return errors.New("--redis must not contain a password, because other users can read process arguments: use --redis-password-file")
	}
	flags.VisitAll(func(f *pflag.Flag) {
		name := envvars.ProviderName(f.Name)
		value := os.Getenv(name)
		isAction := !slices.Contains(envvars.ProviderFlags, f.Name)
		if f.Changed || value == "" || isAction {
			return
		}
		if setErr := f.Value.Set(value); setErr != nil {
			err = fmt.Errorf("invalid %s=%q: %w", name, value, setErr)
		}
	})
	c.EstimateAge = !isGiven(flags, "max-age")
	return err
}

// isGiven reports whether the command line or a variable sets a flag.
func isGiven(flags *pflag.FlagSet, name string) bool {
	return flags.Changed(name) || os.Getenv(envvars.ProviderName(name)) != ""
}

// givenValues returns the input for [settings.Doubts].
func givenValues(flags *pflag.FlagSet) (values []settings.Value) {
	for _, name := range envvars.ProviderFlags {
		variable := envvars.ProviderName(name)
		if text := os.Getenv(variable); text != "" {
			values = append(values, settings.Value{Flag: flags.Lookup(name), Variable: variable, Text: text})
		}
	}
	flags.Visit(func(f *pflag.Flag) {
		values = append(values, settings.Value{Flag: f, Text: f.Value.String()})
	})
	return values
}

// logIgnoredVariables warns of variables that set a flag of cpctl, and seem to be meant for the provider's flag of
// the same name. It covers the flags whose absence would go unnoticed. The provider does not obey those variables,
// because it may share its environment with a node or a gate.
func (c *config) logIgnoredVariables(log *slog.Logger, flags *pflag.FlagSet) {
	logIfIgnored := func(flag, consequence string) {
		foreign, own := envvars.Name(flag), envvars.ProviderName(flag)
		if !isGiven(flags, flag) && os.Getenv(foreign) != "" {
			log.Warn(foreign+" does not apply to the provider, which "+consequence, "hint", "set "+own+" or --"+flag)
		}
	}
	logIfIgnored("max-age", "accepts files that are up to 72 hours old")
	if !c.check { // a check serves nothing, and in a container, it inherits the image's CPCTL_HTTP
		logIfIgnored("http", "serves no metrics")
	}
}

func (c *config) validate() error {
	for i, node := range c.RegisterNodes {
		c.RegisterNodes[i] = strings.TrimSpace(node)
		if _, port, _ := net.SplitHostPort(c.RegisterNodes[i]); port == "" || strings.Contains(node, "/") {
			return fmt.Errorf("invalid --register-node %q: want HOST:PORT", node)
		}
	}
	for flag, address := range map[string]string{"--listen": c.listen, "--http": c.http} {
		if _, _, err := net.SplitHostPort(address); address != "" && err != nil {
			return fmt.Errorf("invalid %s %q: want HOST:PORT", flag, address)
		}
	}
	switch {
	case c.listen == "" && !c.check:
		return errors.New("--listen is required")
	case (c.TLSCertFile == "") != (c.TLSKeyFile == ""):
		return errors.New("--tls-cert-file and --tls-key-file must be used together")
	case c.redisURL != "" && c.SecretKeyFile == "":
		return errors.New(`--redis requires --secret-key-file, with the same key on all replicas: create it with "openssl rand -hex 32"`)
	case c.redisURL == "" && c.redisPasswordFile != "":
		return errors.New("--redis-password-file requires --redis")
	case c.MaxAge != 0 && c.MaxAge < minMaxAge:
		return fmt.Errorf("--max-age must be at least %s, so that an election does not stop logins", minMaxAge)
	case c.shutdownDelay < 0:
		return errors.New("--shutdown-delay must not be negative")
	case c.RefreshRetryPeriod < 10*time.Second || c.RefreshRetryPeriod > 24*time.Hour:
		return errors.New("--refresh-retry must be between 10s and 24h")
	case c.LoginRate < 0:
		return errors.New("--login-rate must not be negative")
	case c.logFormat != "text" && c.logFormat != "json":
		return errors.New("--log-format must be text or json")
	}
	return nil
}

// networks is a flag for a list of IP addresses and networks.
type networks []netip.Prefix

func (n *networks) Type() string { return "networks" }

func (n *networks) String() string { return strings.Trim(fmt.Sprint(*n), "[]") }

func (n *networks) Set(list string) error {
	for _, item := range strings.Fields(strings.ReplaceAll(list, ",", " ")) {
		network, err := netip.ParsePrefix(item)
		if address, addressErr := netip.ParseAddr(item); addressErr == nil {
			network, err = address.Unmap().Prefix(address.Unmap().BitLen())
		}
		if err != nil {
			return errors.New("want an IP address or a network, such as 10.0.0.0/24")
		}
		*n = append(*n, network)
	}
	return nil
}
