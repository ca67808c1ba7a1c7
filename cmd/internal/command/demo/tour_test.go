//go:build linux

package demo

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

func TestCompareFilesNamesADifference(t *testing.T) {
	const client = "tenants/acme/clients/web.json"
	for _, c := range []struct {
		name   string
		change func(third fstest.MapFS)
		want   string // the error
	}{
		{"same files", func(fstest.MapFS) {}, ""},
		{"other content", func(f fstest.MapFS) { f[client].Data = []byte("old") }, "n1 and n3 differ in the file " + client},
		{"missing file", func(f fstest.MapFS) { delete(f, client) }, "n1 and n3 differ in the file " + client},
		{"extra empty file", func(f fstest.MapFS) { f["extra"] = &fstest.MapFile{} }, "n1 and n3 differ in the file extra"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var nodes []*demoNode
			for _, name := range []string{"n1", "n2", "n3"} {
				files := fstest.MapFS{".applied": {Data: []byte(name)}, client: {Data: []byte("new")}}
				if name == "n3" {
					c.change(files)
				}
				n := &demoNode{name: name, dir: t.TempDir()}
				require.NoError(t, os.CopyFS(filepath.Join(n.dir, "data"), files))
				nodes = append(nodes, n)
			}

			count, err := compareFiles(nodes)
			if c.want != "" {
				require.EqualError(t, err, c.want)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, 1, count)
		})
	}
}

func TestRestoredTenantNeedsItsClientsAndItsKey(t *testing.T) {
	before := tenantContents{clients: []string{"batch", "web"}, activeKey: "k1"}
	assert.NoError(t, before.checkRestored(before))
	assert.ErrorContains(t, tenantContents{[]string{"web"}, "k1"}.checkRestored(before), "clients")
	assert.ErrorContains(t, tenantContents{before.clients, "k2"}.checkRestored(before), "signing key")

	withoutKey := tenantContents{clients: before.clients}
	assert.ErrorContains(t, withoutKey.checkRestored(withoutKey), "signing key")
}

func TestQuoteFailsIfTheLineIsMissing(t *testing.T) {
	d := &demo{env: &cli.Env{Out: io.Discard}}
	out := printed{stdout: "tenant/acme unchanged\n"}
	assert.NoError(t, d.quote(out, "tenant/acme"))
	assert.Error(t, d.quote(out, "tenant/acme deleted"))
}
