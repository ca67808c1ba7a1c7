package trusts

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/certs"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/coretest"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/issuer"
)

var root = access.Local("0")

// world is a single-node cluster with the tenant acme, and an issuer.
type world struct {
	*coretest.Leader
	t       *testing.T
	service *Service
	issuer  *issuer.Issuer
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{Leader: coretest.NewLeader(t), t: t, issuer: issuer.New(t)}
	w.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	w.service = New(certs.NewIssuer(certs.Options{
		Node: w.Leader, Identity: w.Identity, Log: slog.New(slog.DiscardHandler),
		Clock: w.Clock, ClockOffset: func() time.Duration { return 0 },
		ClusterKeys: func() pki.Keyring { return w.Keys },
		RaiseLevel: func(ctx context.Context, to uint32, _ string) error {
			_, err := core.Record(ctx, w.Leader, core.System, mutation.SysLevel, mutation.Raise{Level: to})
			return err
		},
	}, nil))
	return w
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// trust returns a valid trust for operators of acme, whose JWTs have the audience "cpctl" and the
// subject "test".
func (w *world) trust(name string) mutation.Trust {
	token, err := pki.NewToken()
	check(w.t, err)
	return mutation.Trust{ID: token.ID, Name: name, Issuer: w.issuer.URL, IssuerCA: string(w.issuer.CAPEM), Audience: "cpctl",
		Claims: []mutation.Claim{{Name: "sub", Value: "test"}}, Role: "operator", Tenant: "acme"}
}

func (w *world) create(t mutation.Trust) *mutation.Trust {
	w.t.Helper()
	created, err := w.service.Create(w.t.Context(), t, root)
	check(w.t, err)
	return &created.Trust.Trust
}

// jwt returns a JWT for w.trust with some claims changed.
func (w *world) jwt(changed map[string]any) string {
	all := map[string]any{"aud": "cpctl"}
	for name, value := range changed {
		all[name] = value
	}
	return w.issuer.Sign(all)
}

func (w *world) csr() []byte {
	csr, _, err := pki.NewCSR("test")
	check(w.t, err)
	return csr
}

func (w *world) login(trust, jwt string, csr []byte) (pki.Credentials, error) {
	answer, err := w.service.Login(w.t.Context(), cluster.LoginRequest{Trust: trust, JWT: jwt, CSR: csr})
	if err != nil {
		return pki.Credentials{}, err
	}
	return pki.Credentials{CertPEM: answer.Enrolment.CertPEM}, nil
}

// actor logs in with a new JWT and returns the caller.
func (w *world) actor(trust string) access.Actor {
	w.t.Helper()
	credentials, err := w.login(trust, w.jwt(nil), w.csr())
	check(w.t, err)
	id, err := credentials.Identity()
	check(w.t, err)
	return id.Actor("10.0.0.9:4711")
}

func (w *world) logins() int { return len(slices.Collect(w.Image().Scan(applier.LoginsPrefix))) }

// failedCheck returns the name of the check that denied a login, and otherwise describes err.
func failedCheck(err error) string {
	if e, ok := errors.AsType[*store.Error](err); ok && e.Code == store.CodeDenied && len(e.Fields) == 1 {
		return e.Fields[0].Path
	} else if err != nil {
		return "error: " + err.Error()
	}
	return "accepted"
}
