//go:build linux || darwin

package reader_test

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// openSettings calls use with each secret in the settings of a tenant. clusterKey is the
// content of cluster.key in the node's data directory.
func openSettings(t *reader.Tenant, clusterKey []byte, use func(path []string, secret []byte)) error {
	ring, err := pki.ParseKeyring(clusterKey)
	if err != nil {
		return err
	}
	for _, s := range store.SettingSecrets(t.Raw) {
		label := append([]string{"cpctl setting", t.Slug, ""}, s.Path...) // for a client's settings, use its ID instead of ""
		secret, err := ring.Open(s.Value, label...)
		if err != nil {
			return err
		}
		use(s.Path, secret)
	}
	return nil
}

// A server that has the cluster key can decrypt the secrets in a tenant's settings.
func Example_openSettings() {
	dir, files, _, stop := exampleMember(&mutation.Request{
		Op: mutation.OpTenantCreate, Name: "acme",
		Patch: []byte(`{"settings": {"smtp": {"user": "mailer", "password": {"sealed": "hunter2"}}}}`),
	})
	defer stop()

	tenant, err := files.Tenant("acme")
	if err != nil {
		log.Fatal(err)
	}
	clusterKey, err := os.ReadFile(filepath.Join(dir, "cluster.key"))
	if err != nil {
		log.Fatal(err)
	}
	err = openSettings(tenant, clusterKey, func(path []string, secret []byte) {
		fmt.Printf("%s: %s\n", strings.Join(path, "."), secret)
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: smtp.password: hunter2
}
