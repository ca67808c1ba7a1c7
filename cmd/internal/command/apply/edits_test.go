//go:build linux || darwin

package apply_test

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// useCRLF converts the files in dir, as a checkout with core.autocrlf does.
func (j jobs) useCRLF(dir string) {
	require.NoError(j.t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			j.write(path, strings.ReplaceAll(j.read(path), "\n", "\r\n"))
		}
		return err
	}))
}

func TestExportDoesNotCountCRLFAsAnEdit(t *testing.T) {
	j := newJobs(t)
	j.must("scope create changed deleted edited same -t acme")
	j.must("export --out config")
	j.useCRLF("config")
	record := j.read("config/.cpctl-export")
	j.must("export --out config")
	assert.Equal(t, record, j.read("config/.cpctl-export"), "an export without changes rewrote the checksums")

	j.must("scope update changed -t acme --description New")
	j.must("scope delete deleted -t acme --yes")
	j.must("export --out config --prune")
	assert.Contains(t, j.read("config/acme/scopes/changed.yaml"), "New")
	assert.NoFileExists(t, "config/acme/scopes/deleted.yaml")
	assert.Contains(t, j.read("config/acme/scopes/same.yaml"), "\r\n")

	edited := j.read("config/acme/scopes/edited.yaml") + "description: Ours\r\n"
	j.write("config/acme/scopes/edited.yaml", edited)
	assert.Equal(t, 8, j.run("export --out config", nil).Code)
	j.must("export --out config --force")
	assert.Equal(t, edited, j.read("config/acme/scopes/edited.yaml.~1~"))
}

func TestImportDoesNotCountCRLFAsAnEdit(t *testing.T) {
	const dex = "issuer: https://dex.example\nstaticClients:\n- {id: wiki, name: Old, secret: a-secret-of-the-wiki, redirectURIs: [https://wiki.example/cb]}\n"
	j := newJobs(t)
	j.write("dex.yaml", dex)
	j.must("import dex.yaml -t acme --out config")
	j.useCRLF("config")

	r := j.run("import dex.yaml -t acme --out config", nil)
	assert.Contains(t, r.Err, "0 files written")
	assert.NotContains(t, r.Err, "edited")
	assert.NotContains(t, r.Err, "differs")

	j.write("dex.yaml", strings.Replace(dex, "Old", "New", 1))
	j.must("import dex.yaml -t acme --out config")
	assert.Contains(t, j.read("config/tenants/acme/clients/wiki.yaml"), "New")
}

func TestExportComparesAHandwrittenBuiltInScopeWithItsDefinition(t *testing.T) {
	const path, handwritten = "config/acme/scopes/email.yaml", "{kind: scope, tenant: acme, name: email, display_name: Work}\n"
	j := newJobs(t)
	j.write(path, handwritten)
	j.must("apply -f config")
	j.must("export --out config")
	assert.Equal(t, handwritten, j.read(path))

	j.write(path, "{kind: scope, tenant: acme, name: email, consent: implicit}\n")
	j.must("apply -f config")
	j.must("scope update email -t acme --set display_name=null")
	j.must("export --out config")

	j.must("scope update email -t acme --set claims=[]")
	assert.Equal(t, 8, j.run("export --out config", nil).Code, "the file would release the claims")
	j.must("export --out config --force")
	assert.Contains(t, j.read(path), "claims: []")
}
