//go:build linux || darwin

package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	root := t.TempDir()
	var out strings.Builder
	if err := run(root, &out); err != nil {
		t.Fatal(err)
	}
	const want = `tenant/acme created
scope/acme/orders created
client/acme/batch created
keyset/acme rotated
member a accepts the secret: true
member b accepts the secret: true
member c accepts the secret: true
member d accepts the secret: true
data/.applied
data/keys/acme/jwks.json
data/keys/acme/keyset.json
data/tenants/acme/clients/batch.json
data/tenants/acme/scopes/address.json
data/tenants/acme/scopes/email.json
data/tenants/acme/scopes/offline_access.json
data/tenants/acme/scopes/openid.json
data/tenants/acme/scopes/orders.json
data/tenants/acme/scopes/phone.json
data/tenants/acme/scopes/profile.json
data/tenants/acme/tenant.json
`
	if out.String() != want {
		t.Errorf("output:\n%s\nwant:\n%s", &out, want)
	}
	if found, _ := filepath.Glob(filepath.Join(root, "d", "snapshots", "*", "state.bin")); len(found) == 0 {
		t.Error("the new member has not received a snapshot")
	}
}
