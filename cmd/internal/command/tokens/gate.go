package tokens

import (
	"fmt"
	"maps"
	"math"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/daemon"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/internal/tokens/cafile"
	"github.com/cpctl/cpctl/internal/tokens/gateserver"
	"github.com/cpctl/cpctl/internal/tokens/reload"
	"github.com/cpctl/cpctl/pkg/gate"
)

const (
	// defaultStreamGrace is the default of [gate.Options.StreamGrace].
	defaultStreamGrace = 5 * time.Minute
	// minGateMaxAge allows for an election, during which the files age.
	minGateMaxAge = 10 * time.Second
)

// gateOptions holds the flags of "cpctl gate".
type gateOptions struct {
	mirrorOptions
	resource, apisFile, to    string
	scopes, optionalScopes    []string
	corsOrigins               []string
	streamGrace               time.Duration
	passToken, accessLog      bool
	listen, certFile, keyFile string
	maxAge, shutdownDelay     time.Duration
	estimateAge               bool // --max-age has its default
	check                     bool
}

// NewGate returns the command "cpctl gate". The function version returns the cpctl version that the
// gate reports.
func NewGate(env *cli.Env, version func() string) *cobra.Command {
	var f gateOptions
	f.config.Gate = true
	c := &cobra.Command{
		Use: "gate", Short: "Protect an API, and refuse tokens as soon as you revoke their access", Args: cli.ExactArgs(),
		Long: `Protect an API, and refuse tokens as soon as you revoke their access.

A gate admits a request if its access token is valid for --resource, has every --scope, and passes
the tenant's current rules and revocations. The tenant needs gated=true. The gate follows the
cluster as a mirror does, so --wait-all confirms that it enforces a change. It does not see a
logout or a client's call to /revoke: those tokens work until they expire.

With --to, the gate is a reverse proxy, and also closes the event streams and WebSockets of
revoked tokens. Without it, the gate answers a proxy's subrequests at /check. The API receives the
headers X-Auth-Subject, X-Auth-Type, X-Auth-Client, X-Auth-Scope and X-Auth-Email. It must be
reachable only through the gate, for example on a Unix socket. For gRPC, use --to h2c://HOST:PORT.

For several APIs, --apis names a file that maps each NAME to the fields tenant, resource, scopes,
optional_scopes, listen, to, pass_token, stream_grace and cors_origins. They work like the flags,
and an entry inherits nothing. Entries without listen are checked at /check/NAME on --listen. The
file has at most 1 MiB, and is read at startup. The TLS flags apply to all listeners.

Before a restart, run the gate's command line with --check added, as the gate's user. This validates
the flags, --apis, the TLS files and the token file, and does not disturb a running gate. It does
not contact the cluster, or test whether the addresses are available.

Many MCP clients never reopen a stream, so give an MCP server --stream-grace 12h. If you remove
someone at your SSO, their new requests fail once their token has expired. Their open streams
still receive notifications for those 12 hours, unless you run "cpctl session revoke".

The gate keeps a copy of the state in --data-dir (by default, a node's data directory with "-gate"
appended). It uses that copy while the cluster is unreachable. At startup, it first waits five
seconds for the cluster. If the gate token expires, or the gate restarts with an unusable token
file, the gate responds with 503 until that file has a valid token.

By default, the gate also responds with 503 once its copy is 72 hours old. Setting --max-age
yourself has two more effects. The gate also responds with 503 if the age of its copy is unknown, as
after a reboot. And --wait-all waits for a lost gate only until that age is reached.

The gate logs to stderr, and prints one line to stdout when it is ready. With --access-log, it also
prints a line of JSON for each request. The line has the following fields, where they apply: time,
event, resource, subject, client, earlier_clients, token_id, address, forwarded_for, method, path,
status, duration_ms and reason. The event is "request" when a response has ended, "stream" when an
event stream or a WebSocket begins, or "subrequest", which has only the caller and the verdict. The
field address shows where the connection came from. Behind a proxy, use forwarded_for, which is the
last item of X-Forwarded-For.

After Ctrl-C or SIGTERM, MCP's notification streams end cleanly, other GET event streams are
aborted, and the remaining requests have ten seconds to finish. --wait-all then fails until the
gate returns or is dismissed. With --withdraw-on-stop, the gate deletes its copy of the state, and
--wait-all does not wait for it. The gate then needs the cluster for its next start. A second signal
stops the gate at once, without withdrawing.`,
		Example: `  cpctl token create --role gate --name ledger -t acme --out gate.token
  cpctl gate --server 10.0.0.1:7700 --token-file gate.token -t acme --listen :8081 --resource https://ledger.acme.example --to http://127.0.0.1:3000
  cpctl gate --server 10.0.0.1:7700 --token-file gate.token --listen 127.0.0.1:8081 --apis apis.yaml
  cpctl gate --server 10.0.0.1:7700 --token-file gate.token --listen 127.0.0.1:8081 --apis apis.yaml --check`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.estimateAge = !cmd.Flags().Changed("max-age") && os.Getenv("CPCTL_MAX_AGE") == ""
			if f.check {
				return f.execute(cmd, env, version(), f.runCheck)
			}
			return f.execute(cmd, env, version(), f.run)
		},
	}
	fs := c.Flags()
	f.addFlags(fs)
	fs.DurationVar(&f.maxAge, "max-age", freshness.DefaultMaxAge, "refuse all requests if the state is older than `DURATION`; 0 for no limit")
	fs.Lookup("max-age").DefValue = "72h"
	fs.BoolVar(&f.config.WithdrawOnStop, "withdraw-on-stop", false, "delete the copy of the state when stopping, so that --wait-all does not wait for this gate")
	fs.StringVar(&f.resource, "resource", "", "accept tokens for the API's public `URL`")
	fs.StringArrayVar(&f.scopes, "scope", nil, "require `SCOPE` (repeatable)")
	fs.StringArrayVar(&f.optionalScopes, "optional-scope", nil, "tell clients to request `SCOPE` too, but admit tokens without it (repeatable)")
	fs.StringVar(&f.apisFile, "apis", "", "read the settings of several APIs from the YAML `FILE`")
	fs.StringVar(&f.to, "to", "", "forward admitted requests to the API at `URL` (http, https or h2c) or unix:PATH (default: answer subrequests)")
	fs.BoolVar(&f.passToken, "pass-token", false, "forward the Authorization header to the API too")
	fs.DurationVar(&f.streamGrace, "stream-grace", defaultStreamGrace, "let a response continue for `DURATION` after its token has expired; WebSockets and uploads get at most 5m")
	fs.StringArrayVar(&f.corsOrigins, "cors-origin", nil, "let pages at `ORIGIN` send requests with credentials (repeatable)")
	fs.StringVar(&f.listen, "listen", "", "accept requests on `HOST:PORT`")
	fs.StringVar(&f.certFile, "tls-cert-file", "", "serve TLS with the certificate chain in the PEM `FILE`; it is reloaded when it changes")
	fs.StringVar(&f.keyFile, "tls-key-file", "", "read the certificate's private key from the PEM `FILE`")
	fs.DurationVar(&f.shutdownDelay, "shutdown-delay", 0, "after SIGTERM, fail /readyz but keep serving for `DURATION`, until a load balancer has noticed")
	fs.BoolVar(&f.accessLog, "access-log", false, "write a line of JSON to stdout for each request")
	fs.BoolVar(&f.check, "check", false, "validate the settings and the token file, and exit")

	cli.AddFlagGroup(c, "API Flags", "resource", "scope", "optional-scope", "apis", "to", "pass-token", "stream-grace", "cors-origin")
	cli.AddFlagGroup(c, "Listener Flags", "listen", "tls-cert-file", "tls-key-file", "shutdown-delay")
	cli.AddFlagGroup(c, "Cluster Flags", "token-file", "trust", "ca-fingerprint", "name", "max-age", "permanent", "withdraw-on-stop")
	cli.AddFlagGroup(c, "Monitoring and Logging Flags", "access-log", "http", "log-level", "log-format")
	return c
}

// serverConfig validates the flags that a mirror does not have, and reads the files that they name.
// It returns the warnings, because the log is not open yet.
func (f *gateOptions) serverConfig(env *cli.Env) (c gateserver.Config, warnings []string, err error) {
	scopes, blank := gateserver.SplitScopes(f.scopes)
	optionalScopes, blankOptional := gateserver.SplitScopes(f.optionalScopes)
	api := gateserver.API{
		Options: gate.Options{
			Tenant: env.GivenFlag("tenant").Value, Resource: f.resource, Scopes: scopes, OptionalScopes: optionalScopes, StreamGrace: f.streamGrace,
		},
		PassToken: f.passToken,
	}
	var missing cli.Missing
	if f.apisFile == "" && f.listen == "" {
		missing.Add("--listen is required", "pass the address for requests: --listen 127.0.0.1:8081")
	}
	if f.apisFile == "" && api.Tenant == "" {
		missing.Add("--tenant is required", "pass the tenant that issues the tokens: -t TENANT")
	}
	if f.apisFile == "" && api.Resource == "" {
		missing.Add("--resource is required", "pass the URL under which clients reach the API, or for several APIs, --apis FILE")
	}
	if err := missing.Err(); err != nil {
		return c, nil, err
	}
	hint := func(withoutAPIs string) string {
		if f.apisFile != "" {
			return "with --apis, set it in the API's entry"
		}
		return withoutAPIs
	}
	hasFlagOfOneAPI := env.Flags.TenantGiven || f.resource != "" || f.scopes != nil || f.optionalScopes != nil || f.to != "" || f.corsOrigins != nil
	switch {
	case f.apisFile != "" && hasFlagOfOneAPI:
		return c, nil, cli.Usagef("--apis cannot be combined with --tenant, --resource, --scope, --optional-scope, --to or --cors-origin").WithHint("set them in each API's entry")
	case f.passToken && f.to == "":
		return c, nil, cli.Usagef("--pass-token requires --to").WithHint("%s", hint("with subrequests, the proxy decides which headers the API receives"))
	case f.streamGrace <= 0:
		return c, nil, cli.Usagef("--stream-grace must be positive")
	case f.streamGrace != defaultStreamGrace && f.to == "":
		return c, nil, cli.Usagef("--stream-grace requires --to").WithHint("%s", hint("with subrequests, the gate does not see streams"))
	case (f.certFile == "") != (f.keyFile == ""):
		return c, nil, cli.Usagef("--tls-cert-file and --tls-key-file must be used together")
	case f.maxAge != 0 && f.maxAge < minGateMaxAge:
		return c, nil, cli.Usagef("--max-age must be at least %s, so that an election does not stop the API", minGateMaxAge)
	case blank && !slices.Contains(scopes, ""): // gate.New reports an empty scope
		return c, nil, cli.Usagef("--scope has a blank item").WithHint("fill it in, or remove its comma")
	case isBlank("CPCTL_SCOPE") && f.scopes == nil && f.apisFile == "":
		return c, nil, cli.Usagef("CPCTL_SCOPE is blank").WithHint("fill it in, or to require no scope, remove it")
	case f.shutdownDelay < 0:
		return c, nil, cli.Usagef("--shutdown-delay must not be negative")
	}

	if api.CORSOrigins, err = gateserver.ParseCORSOrigins(f.corsOrigins); err != nil {
		return c, nil, cli.Usagef("invalid --cors-origin: %v", err)
	}
	if f.to != "" {
		if api.To, api.Socket, err = gateserver.ParseTarget(f.to); err != nil {
			return c, nil, cli.Usagef("invalid --to: %v", err)
		}
	}
	c.APIs = map[string]gateserver.API{"": api}
	if isBlank("CPCTL_OPTIONAL_SCOPE") && f.optionalScopes == nil && f.apisFile == "" {
		warnings = append(warnings, "CPCTL_OPTIONAL_SCOPE is blank, so the gate advertises no optional scope; fill it in or remove it")
	}
	if isBlank("CPCTL_MAX_AGE") && f.estimateAge {
		warnings = append(warnings, "CPCTL_MAX_AGE is blank, so the default of 72h applies; fill it in or remove it")
	}
	if blankOptional {
		warnings = append(warnings, "--optional-scope has a blank item, which has no effect")
	}
	if f.apisFile != "" {
		content, err := reload.ReadText(f.apisFile)
		if err != nil {
			return c, nil, cli.Usagef("--apis: %v", err)
		}
		var fileWarnings []string
		if c.APIs, fileWarnings, err = gateserver.ParseAPIs(content); err != nil {
			return c, nil, cli.Usagef("--apis %s: %v", f.apisFile, err)
		}
		warnings = append(warnings, fileWarnings...)
		if name, shared := sharesListener(c.APIs); shared && f.listen == "" {
			return c, nil, cli.Usagef("--listen is required, because the API %q has no field listen", name).WithHint("pass the address for subrequests: --listen 127.0.0.1:8081")
		} else if !shared && f.listen != "" {
			warnings = append(warnings, "--listen is ignored, because every API has the field listen")
		}
	} else if _, err := gate.New(nil, api.Options); err != nil {
		return c, nil, cli.Usagef("%v", err)
	}
	if forwardsOverTLS(c.APIs) {
		if err := cafile.Check(); err != nil {
			warnings = append(warnings, err.Error())
		}
	}
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil {
		return c, nil, fmt.Errorf("cannot read the limit of open files: %w", err)
	}
	c.MaxFiles = int(min(files.Cur, math.MaxInt32))
	if f.certFile != "" {
		if c.Certificate, err = reload.Certificate(f.certFile, f.keyFile); err != nil {
			return c, nil, cli.Usagef("--tls-cert-file and --tls-key-file: %v", err)
		}
		if leaf := c.Certificate.Get().Leaf; leaf != nil && env.CurrentTime().After(leaf.NotAfter) {
			expiry := leaf.NotAfter.UTC().Format(time.RFC3339)
			warnings = append(warnings, "the certificate in --tls-cert-file expired on "+expiry+"; renew it")
		}
	}
	return c, warnings, daemon.CheckAddress("--listen", f.listen)
}

// forwardsOverTLS reports whether the gate verifies the certificate of an API.
func forwardsOverTLS(apis map[string]gateserver.API) bool {
	for _, api := range apis {
		if api.To != nil && api.To.Scheme == "https" {
			return true
		}
	}
	return false
}

// isBlank reports whether a variable is set but empty, as a template's unset variable leaves it.
func isBlank(name string) bool {
	value, set := os.LookupEnv(name)
	return set && value == ""
}

// sharesListener returns the first API that is served on --listen, if there is one.
func sharesListener(apis map[string]gateserver.API) (name string, found bool) {
	for _, name := range slices.Sorted(maps.Keys(apis)) {
		if apis[name].Listen == "" {
			return name, true
		}
	}
	return "", false
}

// gateListeners maps the names that [gateserver.Server.Serve] takes to listeners.
type gateListeners map[string]net.Listener

// listenAddresses returns the APIs' own addresses by name, and under the empty name, --listen if an API needs it.
func (f *gateOptions) listenAddresses(apis map[string]gateserver.API) map[string]string {
	addresses := map[string]string{}
	for name, api := range apis {
		if api.Listen == "" {
			addresses[""] = f.listen
		} else {
			addresses[name] = api.Listen
		}
	}
	return addresses
}

func (f *gateOptions) openListeners(apis map[string]gateserver.API) (gateListeners, error) {
	listeners, addresses := gateListeners{}, f.listenAddresses(apis)
	for _, name := range slices.Sorted(maps.Keys(addresses)) {
		l, err := net.Listen("tcp", addresses[name])
		if err != nil {
			listeners.close()
			return nil, listenerError(name, err)
		}
		listeners[name] = l
	}
	return listeners, nil
}

// listenerLabel names a listener in a message.
func listenerLabel(name string) string {
	if name == "" {
		return "--listen"
	}
	return fmt.Sprintf("API %q", name)
}

func listenerError(name string, err error) error {
	return fmt.Errorf("%s: %w", listenerLabel(name), err)
}

func (ls gateListeners) close() {
	for _, l := range ls {
		l.Close()
	}
}

// readyLine has the URL of --listen, and NAME=URL for each API with its own listener.
func (ls gateListeners) readyLine(scheme string) string {
	line := "ready:"
	for _, name := range slices.Sorted(maps.Keys(ls)) {
		line += " " + strings.TrimPrefix(name+"=", "=") + scheme + "://" + ls[name].Addr().String()
	}
	return line
}
