//go:build integration

package sequence

import (
	"errors"
	"slices"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/pki"
)

// A mirrorToken is a token for the mirrors or gates of one tenant.
type mirrorToken struct {
	tenant, tenantUID string
	id, file          string // id is a shell variable
	token             pki.Token
	credentials       pki.Credentials // issued while the token was valid
	revoked           bool
}

var mirrorSteps = []step{
	{"mirror token create", weights{mirrors: 3}, func(w *world) bool { return w.createMirrorToken() != nil }},
	{"mirror token revoke", weights{mirrors: 2}, func(w *world) bool {
		if len(w.mirrorTokens) == 0 && w.createMirrorToken() == nil {
			return false
		}
		t := pickRecent(w, w.mirrorTokens)
		ok := w.write("token revoke %s --yes", t.id).ok()
		t.revoked = t.revoked || ok
		return ok
	}},
	// checkMirrorTokens leaves disconnected mirrors behind. Dismissing them must not affect the tokens.
	{"mirror dismiss", weights{mirrors: 1}, func(w *world) bool { return w.read("cluster dismiss --all").ok() }},
}

func (w *world) createMirrorToken() *mirrorToken {
	if !w.needTenant() {
		return nil
	}
	t := &mirrorToken{tenant: w.tenant, tenantUID: w.now.tenants[w.tenant].UID, file: w.newFile("token")}
	role := []string{"mirror", "gate"}[len(w.mirrorTokens)%2]
	r := w.write("token create --role %s --name login -t %s --out %s -o json", role, t.tenant, t.file)
	if !r.ok() {
		return nil
	}
	t.id = w.bind("TOKENID", decode[struct{ ID string }](w, r).ID, "jq -r .id %s", w.capture("created"))

	var err error
	t.token, err = pki.ParseToken([]byte(w.readFile(t.file)))
	w.must(err)
	t.credentials, err = mirrorwire.Admit(w.t.Context(), network.Dialer{}, w.addresses[w.node], t.token, nil)
	w.must(err)
	w.mirrorTokens = append(w.mirrorTokens, t)
	return t
}

// checkMirrorTokens connects to the current node with each of the newest mirror tokens. A
// revoked token must be reported as revoked. Any other must give access to exactly the tenant
// that it was created for.
func (w *world) checkMirrorTokens() {
	const newest = 4
	for _, t := range w.mirrorTokens[max(len(w.mirrorTokens)-newest, 0):] {
		var tenants []string
		stream, err := mirrorwire.Dial(w.t.Context(), network.Dialer{}, w.addresses[w.node], t.credentials, mirrorwire.Hello{Instance: "test"})
		if err == nil {
			tenants = stream.Welcome.Tenants
			stream.Close()
		}
		goodbye, rejected := errors.AsType[*mirrorwire.Goodbye](err)
		if !rejected {
			w.must(err)
		}

		var want []string
		if w.now.tenants[t.tenant].UID == t.tenantUID {
			want = []string{t.tenant}
		}
		switch {
		case rejected && goodbye.Reason == mirrorwire.Behind: // the node may lag on a busy machine
		case t.revoked != (rejected && goodbye.Reason == mirrorwire.Revoked):
			w.violate(revokedMirrorToken, "mirror token %s has revoked=%t, but a stream gives: %v", t.file, t.revoked, err)
		case !t.revoked && (rejected || !slices.Equal(tenants, want)):
			w.violate(mirrorBinding, "mirror token %s gives the tenants %q (error: %v), want %q", t.file, tenants, err, want)
		}
	}
}
