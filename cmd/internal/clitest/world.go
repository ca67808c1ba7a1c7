package clitest

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
)

// Written returns the name and patch of each write request, excluding dry runs.
func (w *World) Written() (all []string) {
	for _, req := range w.Requests {
		if !req.DryRun {
			all = append(all, req.Name+" "+string(req.Patch))
		}
	}
	return all
}

// World is the environment in which a test runs a command line: a fake cluster,
// environment variables and standard streams.
type World struct {
	*Fake
	Env      map[string]string
	Stdin    string
	Terminal bool // whether stdin, stdout and stderr are terminals
	Columns  int  // terminal width; 0 means unknown
	OnEnroll func(context.Context, []string, pki.Token, cluster.EnrolRequest) (*cluster.Enrolment, error)
	Out      io.Writer
	Ctx      context.Context
}

// NewWorld returns a World with the tenants acme and globex. Tenant acme has two
// clients, a scope and keys.
func NewWorld() *World {
	return &World{Ctx: context.Background(), Env: map[string]string{}, Fake: &Fake{Docs: map[string]string{
		"tenant/acme":            `{"format_version":"1.0","kind":"tenant","slug":"acme","display_name":"Acme","state":"active","issuer":"","token_policy":{"access_token_ttl":"15m"},"contacts":["a@acme.example","b@acme.example"],"labels":{"env":"prod"},"revision":7,"created_at":"2026-01-01T00:00:00Z","updated_at":"2026-01-02T00:00:00Z","updated_by":"unix/0"}`,
		"tenant/globex":          `{"format_version":"1.0","kind":"tenant","slug":"globex","display_name":"","state":"suspended","issuer":"https://id.globex.example","labels":{},"revision":9,"created_at":"2026-02-10T21:00:00Z","updated_at":"2026-02-10T21:00:00Z","updated_by":"unix/0"}`,
		"client/acme/batch":      `{"format_version":"1.0","kind":"client","tenant":"acme","client_id":"batch","enabled":false,"token_endpoint_auth_method":"client_secret_basic","redirect_uris":[],"scopes":["a","b","c"],"secrets":[{"id":"s1","state":"active","hint":"...k1Aa","created_at":"2026-02-10T00:00:00Z","expires_at":null}],"revision":3,"created_at":"2026-01-01T00:00:00Z"}`,
		"client/acme/web":        `{"format_version":"1.0","kind":"client","tenant":"acme","client_id":"web","enabled":true,"token_endpoint_auth_method":"none","redirect_uris":["https://a/1","https://a/2"],"scopes":["a","b","c","d","e"],"secrets":[],"revision":4,"created_at":"2026-02-10T21:00:00Z"}`,
		"scope/acme/orders:read": `{"format_version":"1.0","kind":"scope","tenant":"acme","name":"orders:read","claims":["tier"],"system":false,"default":true,"consent":"required","created_at":"2026-02-10T21:00:00Z"}`,
		"keyset/acme":            `{"format_version":"1.0","kind":"keyset","tenant":"acme","keys":[{"kid":"k1","alg":"EdDSA","state":"active","public_jwk":{"kty":"OKP"},"private_key":{"ciphertext":"SEALED"},"created_at":"2026-02-10T21:00:00Z"},{"kid":"k0","alg":"EdDSA","state":"retiring","public_jwk":{"kty":"OKP"},"created_at":"2026-01-01T00:00:00Z","verify_until":"2026-02-12T00:00:00Z"}]}`,
		"jwks/acme":              `{"keys":[{"kty":"OKP","kid":"k1"}]}`,
	}}}
}

// Now is the fixed current time that commands see in tests.
var Now = time.Date(2026, time.February, 11, 0, 0, 0, 0, time.UTC)

type Result struct {
	Code     int
	Out, Err string
}

func (w *World) Run(args ...string) Result { return w.With(nil, args...) }

// With is like [World.Run], but lets change modify the command's environment first.
func (w *World) With(change func(*cli.Env), args ...string) Result {
	var out, err bytes.Buffer
	env := &cli.Env{
		In: strings.NewReader(w.Stdin), Out: &out, Err: &err,
		InTerminal: w.Terminal, OutTerminal: w.Terminal, Columns: func() int { return w.Columns }, ErrTerminal: w.Terminal,
		Getenv: func(name string) string {
			value, set := w.Env[name]
			if !set && name == "XDG_STATE_HOME" && w.Env["HOME"] == "" {
				return "/home/u/.local/state" // parent of the default data directory
			}
			return value
		},
		Now:   func() time.Time { return Now },
		Enrol: w.OnEnroll,
		Dial: func(o rpc.Options) cli.Cluster {
			w.Mu.Lock()
			defer w.Mu.Unlock()
			w.Dialed = append(w.Dialed, o.Servers)
			w.As, w.Hint, w.Other = o.Credentials, o.Login, o.OtherNode
			return w.Fake
		},
	}
	if w.Out != nil {
		env.Out = w.Out
	}
	if change != nil {
		change(env)
	}
	if env.System == "" && !env.Root { // keep commands away from a real node on this machine
		env.System = w.Env["HOME"] + "/no-system-node"
	}
	code := run(w.Ctx, env, args)
	return Result{code, out.String(), err.String()}
}

// Want checks the exit code, stdout and stderr.
func (r Result) Want(t *testing.T, code int, out, err string) {
	t.Helper()
	if r.Code != code {
		t.Errorf("exit code = %d, want %d", r.Code, code)
	}
	if r.Out != out {
		t.Errorf("\n--- stdout\n%s--- want\n%s", r.Out, out)
	}
	if r.Err != err {
		t.Errorf("\n--- stderr\n%s--- want\n%s", r.Err, err)
	}
}
