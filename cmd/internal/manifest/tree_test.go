package manifest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
)

// put writes a manifest to its object's file unless the file is already equivalent,
// and reports whether it wrote.
func put(tree *Tree, ref store.Ref, manifest string, same func(there []byte) bool) (changed bool, err error) {
	change, err := tree.Compare(ref, []byte(manifest), same)
	if err != nil || change == nil {
		return false, err
	}
	return true, tree.Write(change)
}

func never([]byte) bool { return false }

func TestExportTreeLeavesAnEquivalentFileUnchanged(t *testing.T) {
	const other = "client_name: Shop\nkind: client # ours\n"
	dir := files(t, map[string]string{"tenants/acme/clients/web.yaml": other})
	path := filepath.Join(dir, "tenants/acme/clients/web.yaml")
	ref := store.Ref{Kind: "client", Tenant: "acme", Name: "web"}
	const manifest = `{"kind":"client","client_name":"Shop"}`

	for _, c := range []struct {
		same    bool
		changed bool
		want    string
	}{
		{true, false, other},
		{false, true, "kind: client\nclient_name: Shop\n"},
		{false, false, "kind: client\nclient_name: Shop\n"}, // identical bytes are not passed to the callback
	} {
		var asked string
		changed, err := put(&Tree{Dir: dir}, ref, manifest, func(there []byte) bool {
			asked = string(there)
			return c.same
		})
		got, readErr := os.ReadFile(path)
		assert.NoError(t, err)
		assert.NoError(t, readErr)
		assert.Equal(t, c.changed, changed, "changed")
		assert.Equal(t, c.want, string(got))
		if c.same || c.changed {
			assert.Equal(t, `{"client_name":"Shop","kind":"client"}`, asked, "the document that was compared")
		}
	}
}

func TestExportTreeKeepsTheSecretReferenceInAFile(t *testing.T) {
	ref := store.Ref{Kind: "client", Tenant: "acme", Name: "web"}
	for method, want := range map[string]string{
		"client_secret_post": "token_endpoint_auth_method: client_secret_post\nclient_secret:\n  file: \"../web.secret\"\n",
		"none":               "token_endpoint_auth_method: none\n",
	} {
		dir := files(t, map[string]string{"tenants/acme/clients/web.yaml": "client_secret: {file: ../web.secret}\n"})
		_, err := put(&Tree{Dir: dir}, ref, `{"token_endpoint_auth_method":"`+method+`"}`, never)
		got, readErr := os.ReadFile(dir + "/tenants/acme/clients/web.yaml")
		assert.NoError(t, err, method)
		assert.NoError(t, readErr, method)
		assert.Equal(t, want, string(got), method)
	}
}

func TestOnlyObjectManifestsCountAsStrayFiles(t *testing.T) {
	dir := files(t, map[string]string{
		"tenants/acme/tenant.yaml": "", "tenants/acme/clients/web.yaml": "", "tenants/acme/clients/%57eb.yaml": "", "tenants/acme/scopes/a%3Ab.yaml": "",
		"tenants/acme/notes.yaml": "", "tenants/acme/clients/web.json": "", "README.md": "", "web.yaml": "", "tenants/acme/clients/.web.yaml": "", "tenants/acme/clients/Web.yaml": "",
	})
	tree := Tree{Dir: dir}
	strays, err := tree.Strays(func(ref store.Ref) bool { return ref.Kind == "tenant" })
	want := []string{"clients/%57eb.yaml", "clients/web.yaml", "scopes/a%3Ab.yaml"}
	for i := range strays {
		strays[i] = strings.TrimPrefix(strays[i], dir+"/tenants/acme/")
	}
	assert.NoError(t, err)
	assert.Equal(t, want, strays)

	if err := tree.Remove(filepath.Join(dir, "tenants/acme/scopes/a%3Ab.yaml")); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(dir + "/tenants/acme/scopes"); err == nil {
		t.Error("the empty directory is left")
	}
	if _, err := (&Tree{Dir: dir + "/none"}).Strays(func(store.Ref) bool { return false }); err != nil {
		t.Errorf("a directory that is not there: %v", err)
	}
	if _, err := tree.Path(store.Ref{Kind: "tenant", Tenant: "../../x"}); err == nil {
		t.Error("a name leads out of the directory")
	}
}

// IsWritten is true only for files that are unmodified since cpctl wrote them, even in
// a later run.
func TestExportTreeDetectsEditedFiles(t *testing.T) {
	dir := files(t, map[string]string{"tenants/acme/clients/mine.yaml": "client_name: Mine\n"})
	path := func(name string) string { return filepath.Join(dir, "tenants/acme/clients", name+".yaml") }
	tree := &Tree{Dir: dir, By: "export"}
	for _, name := range []string{"web", "edited", "mine"} {
		_, err := put(tree, store.Ref{Kind: "client", Tenant: "acme", Name: name}, `{"client_name":"Shop"}`, func([]byte) bool { return name == "mine" })
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := tree.SaveRecord(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path("edited"), []byte("client_name: Our shop\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	tree = &Tree{Dir: dir, By: "export"}
	for name, want := range map[string]bool{"web": true, "edited": false, "mine": false, "missing": false} {
		if got, err := tree.IsWritten(path(name)); got != want || err != nil {
			t.Errorf("%s is written: %t, %v", name, got, err)
		}
	}

	// Replacing an edited file leaves a backup copy.
	for _, name := range []string{"web", "edited"} {
		_, err := put(tree, store.Ref{Kind: "client", Tenant: "acme", Name: name}, `{"client_name":"New"}`, never)
		if err != nil {
			t.Fatal(err)
		}
	}
	if copied, err := os.ReadFile(path("edited") + ".~1~"); string(copied) != "client_name: Our shop\n" {
		t.Errorf("the copy of the edited file: %q, %v", copied, err)
	}
	if _, err := os.Stat(path("web") + ".~1~"); err == nil {
		t.Error("there is a copy of a file that nobody has edited")
	}
}

// An export writes DIR/acme, unless the directory has DIR/tenants/acme already.
func TestExportTreeKeepsTheExistingDirectoryLayout(t *testing.T) {
	for _, c := range []struct {
		by, there string // there is an existing file, or RECORD:FILE for a file that RECORD lists
		want      string // expected path of client/acme/web
	}{
		{"export", "", "acme/clients/web.yaml"},
		{"export", "README.md", "acme/clients/web.yaml"},
		{"export", "tenants/globex/tenant.yaml", "tenants/acme/clients/web.yaml"},
		{"export", "tenants/globex/clients/a.yaml", "tenants/acme/clients/web.yaml"},
		{"export", ".cpctl-export:tenants/globex/scopes/a.yaml", "tenants/acme/clients/web.yaml"},
		{"export", ".cpctl-import:tenants/globex/tenant.yaml", "tenants/acme/clients/web.yaml"},
		{"export", "tenants/tenant.yaml", "acme/clients/web.yaml"}, // belongs to a tenant named "tenants"
		{"export", ".cpctl-export:tenants/clients/a.yaml", "acme/clients/web.yaml"},
		{"import", "", "tenants/acme/clients/web.yaml"},
		{"import", "globex/tenant.yaml", "acme/clients/web.yaml"},
	} {
		record, name, isRecorded := strings.Cut(c.there, ":")
		there := map[string]string{record: ""}
		if isRecorded {
			there[record] = "00  " + name + "\n"
		}
		if c.there == "" {
			there = nil
		}
		dir := files(t, there)
		got, err := (&Tree{Dir: dir, By: c.by}).Path(store.Ref{Kind: "client", Tenant: "acme", Name: "web"})
		if want := filepath.Join(dir, c.want); got != want || err != nil {
			t.Errorf("%s with %q: %s, %v, want %s", c.by, c.there, got, err, want)
		}
	}
}

func TestExportTreeWritesThroughSymlinks(t *testing.T) {
	dir := files(t, map[string]string{"shared/web.yaml": "client_name: Shop\n", "acme/tenant.yaml": "", "globex/tenant.yaml": ""})
	for _, tenant := range []string{"acme", "globex"} {
		if err := os.Symlink("../shared", filepath.Join(dir, tenant, "clients")); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("web.yaml", filepath.Join(dir, "shared/shop.yaml")); err != nil {
		t.Fatal(err)
	}

	tree := &Tree{Dir: dir}
	shop := store.Ref{Kind: "client", Tenant: "acme", Name: "shop"}
	if changed, err := put(tree, shop, `{"client_name":"New"}`, never); !changed || err != nil {
		t.Errorf("changed %t, %v", changed, err)
	}
	if text, err := os.ReadFile(filepath.Join(dir, "shared/web.yaml")); string(text) != "client_name: New\n" {
		t.Errorf("behind the link is %q, %v", text, err)
	}
	for _, other := range []store.Ref{{Kind: "client", Tenant: "globex", Name: "shop"}, {Kind: "client", Tenant: "acme", Name: "web"}} {
		if _, err := tree.Compare(other, []byte(`{}`), never); err == nil {
			t.Errorf("%s has the file of %s", other, shop)
		}
	}
}
