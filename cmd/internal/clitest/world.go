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

// Written are the names and patches of what was sent to be made, without what
// was only checked.
func (w *World) Written() (all []string) {
	for _, req := range w.Requests {
		if !req.DryRun {
			all = append(all, req.Name+" "+string(req.Patch))
		}
	}
	return all
}

// World is where a command line is tried out.
type World struct {
	*Fake
	Env      map[string]string
	Stdin    string
	Terminal bool // all three streams are
	Columns  int  // of that terminal; 0: not known
	OnEnroll func(context.Context, []string, pki.Token, cluster.EnrolRequest) (*cluster.Enrolment, error)
	Out      io.Writer
	Ctx      context.Context
}

// NewWorld has a tenant acme with a client, a scope and keys.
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

// Noon is the now of all tests.
var Noon = time.Date(2026, time.February, 11, 0, 0, 0, 0, time.UTC)

type Result struct {
	Code     int
	Out, Err string
}

func (w *World) Run(args ...string) Result { return w.With(nil, args...) }

// With is run in a world that change has changed.
func (w *World) With(change func(*cli.Env), args ...string) Result {
	var out, err bytes.Buffer
	env := &cli.Env{
		In: strings.NewReader(w.Stdin), Out: &out, Err: &err,
		InTerminal: w.Terminal, OutTerminal: w.Terminal, Columns: func() int { return w.Columns }, ErrTerminal: w.Terminal,
		Getenv: func(name string) string {
			value, set := w.Env[name]
			if !set && name == "XDG_STATE_HOME" && w.Env["HOME"] == "" {
				return "/home/u/.local/state" // where the local node is
			}
			return value
		},
		Now:   func() time.Time { return Noon },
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
	code := run(w.Ctx, env, args)
	return Result{code, out.String(), err.String()}
}

// Want compares all three at once: what a script and a person see.
func (r Result) Want(t *testing.T, code int, out, err string) {
	t.Helper()
	if r.Code != code || r.Out != out || r.Err != err {
		t.Errorf("got exit %d\n--- stdout\n%s--- stderr\n%s--- want exit %d\n--- stdout\n%s--- stderr\n%s", r.Code, r.Out, r.Err, code, out, err)
	}
}
