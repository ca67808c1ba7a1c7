package lookalike

import (
	"strings"
	"testing"
)

func TestFindReportsWhatSealedInFindsOutsideSecrets(t *testing.T) {
	const value = `{"ciphertext": "c", "enc": "e", "key_id": "k", "nonce": "n"}`
	for _, c := range []struct{ path, doc, want string }{
		{"tenants/a/clients/c.json", `{"jwks": {"keys": [{}, {"private_key": VALUE}]}}`, "jwks.keys[1].private_key"},
		{"tenants/a/clients/c.json", `{"jwks": {"keys": [{"settings": {"sealed": VALUE}}]}}`, "jwks.keys[0].settings.sealed"},
		{"tenants/a/tenant.json", `{"server_metadata": {"private_key": VALUE}}`, "server_metadata.private_key"},
		{"tenants/a/tenant.json", `{"server_metadata": {"other": VALUE, "private_key": [VALUE]}}`, ""},
		{"tenants/a/tenant.json", `{"server_metadata": {"other": VALUE, "sealed": {"sealed": VALUE}}}`, "server_metadata.sealed.sealed"},
		{"tenants/a/tenant.json", `{"settings": {"smtp": {"password": {"sealed": VALUE}}}}`, ""},
		{"keys/a/keyset.json", `{"keys": [{"private_key": VALUE}]}`, ""},
		{"system/cluster.json", `{"sealed": VALUE}`, ""},
	} {
		got := ""
		for _, l := range Find(c.path, []byte(strings.ReplaceAll(c.doc, "VALUE", value))) {
			got += l.Path
		}
		if got != c.want {
			t.Errorf("Find(%s) = %q, want %q", c.doc, got, c.want)
		}
	}
}
