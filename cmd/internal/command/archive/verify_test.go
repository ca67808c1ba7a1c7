//go:build linux

package archive

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestVerifyAndOfflineRestoreRejectAClientThatIsNotJSON(t *testing.T) {
	path := store.ClientPath("acme", "web")
	for description, wantCode := range map[string]int{`"x"`: 0, `x`: 11} {
		tx := store.NewImage().Begin()
		tenantErr := tx.Load(store.TenantPath("acme"), []byte(`{"slug": "acme"}`))
		clientErr := tx.Load(path, []byte("{\n  \"tenant\": \"acme\",\n  \"client_id\": \"web\",\n  \"description\": "+description+"\n}\n"))
		img, _ := tx.Freeze(1, 1)
		var archive bytes.Buffer
		if err := errors.Join(tenantErr, clientErr, snapshot.Write(&archive, img, "c1")); err != nil {
			t.Fatal(err)
		}
		file := clitest.SaveFile(t, "edited.tgz", archive.String())

		for _, args := range [][]string{
			{"snapshot", "verify", file},
			{"restore", file, "--offline", "--require-authentic=false", "--dry-run", "--name", "n1", "--data-dir", t.TempDir() + "/n1"},
		} {
			r := clitest.NewWorld().Run(args...)
			if r.Code != wantCode || strings.Contains(r.Err, path) != (wantCode != 0) {
				t.Errorf("%s with the description %s: exit %d, want %d; stderr %q", args[0], description, r.Code, wantCode, r.Err)
			}
		}
	}
}
