package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/store"
)

// Tree is a directory with a file for each object:
//
//	acme/tenant.yaml
//	acme/clients/web.yaml
//	acme/scopes/orders%3Aread.yaml
//
// An import has them in the folder tenants, next to the folder secrets, and so had the exports of
// earlier versions. A directory keeps its layout.
//
// A record in the directory tells the files as they were written from those that people have
// written or edited. Only the former are deleted or replaced without a copy.
type Tree struct {
	Dir string
	By  string // the command that writes: export, import; each has a record of its own

	// Inherited counts the files from an export without a record that were replaced or removed.
	// Each of them has left a copy.
	Inherited int

	above   string               // the folder of the tenants: "" or "tenants/"
	sums    map[string]string    // SHA-256 by name, as in the record
	objects map[string]store.Ref // by the real paths of their files
}

// Path returns the file of an object. It refuses names that no object can have.
func (t *Tree) Path(ref store.Ref) (string, error) {
	if err := t.load(); err != nil {
		return "", err
	}
	path := ref.Path()
	if _, err := store.ParsePath(path); err != nil {
		return "", store.Errorf(store.CodeInvalid, "%v", err)
	}
	name := strings.TrimSuffix(strings.TrimPrefix(path, "tenants/"), ".json") + ".yaml"
	return filepath.Join(t.Dir, t.above, name), nil
}

// refOfFile returns the object of a file by its path below the folder of the tenants, and whether it
// can be one.
func refOfFile(name string) (store.Ref, bool) {
	name, isManifest := strings.CutSuffix(name, ".yaml")
	ref, err := store.ParsePath("tenants/" + name + ".json")
	return ref, isManifest && err == nil
}

// manifestFiles returns the names of the files of objects, in the directory or in its folder tenants.
// It follows links.
func (t *Tree) manifestFiles(above string) []string {
	var names []string
	for _, form := range []string{"*/tenant.yaml", "*/clients/*.yaml", "*/scopes/*.yaml"} {
		found, _ := fs.Glob(os.DirFS(t.Dir), above+form) // fails only for a bad pattern
		for _, name := range found {
			if _, isObject := refOfFile(strings.TrimPrefix(name, above)); isObject {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// findLayout finds out where the folder of the tenants is. A name such as tenants/acme/tenant.yaml
// decides, and not tenants/clients/tenant.yaml, which may also be of a tenant named tenants.
func (t *Tree) findLayout(recorded []string) string {
	for _, names := range [][]string{recorded, t.manifestFiles("tenants/"), t.manifestFiles("")} {
		for _, name := range names {
			_, isHere := refOfFile(name)
			below, isBelow := strings.CutPrefix(name, "tenants/")
			if isBelow {
				_, isBelow = refOfFile(below)
			}
			switch {
			case isBelow && !isHere:
				return "tenants/"
			case isHere && !isBelow:
				return ""
			}
		}
	}

	if t.By == "import" {
		return "tenants/"
	}
	return ""
}

// Change is a file that does not say what its object is.
type Change struct {
	Path   string
	Edited bool     // by a person, since it was written
	News   []string // of an edited file: members that have changed since it was written, and not yet in it

	members []output.Member

	text, old []byte
}

// Compare compares the file of an object with a manifest, which is JSON. It returns nil if the file
// says the same: same judges a manifest that is there. The place of a secret stays in the file,
// unless the manifest has one.
func (t *Tree) Compare(ref store.Ref, manifest []byte, same func(there []byte) bool) (*Change, error) {
	path, err := t.Path(ref)
	if err != nil {
		return nil, err
	}
	if err := t.claim(path, ref); err != nil {
		return nil, err
	}

	text, err := output.YAML(manifest)
	if err != nil {
		return nil, err
	}
	members, err := output.Members(manifest)
	if err != nil {
		return nil, err
	}

	old, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return &Change{Path: path, text: text, members: members}, nil
	}
	if err != nil {
		return nil, cli.Usagef("%s", cli.FileReason(path, err))
	}
	if bytes.Equal(old, text) {
		t.note(path, text, members)
		return nil, nil
	}

	there := readOld(path, old, ref.Kind)
	if there != nil && !bytes.Contains(manifest, []byte(`"`+secretMember+`":`)) {
		if same(there.JSON) {
			return nil, nil
		}
		if there.Secret != nil {
			text, err = withSecret(manifest, there.Secret)
			if err != nil {
				return nil, err
			}
			if bytes.Equal(old, text) {
				t.note(path, text, members)
				return nil, nil
			}
		}
	}
	c := &Change{Path: path, Edited: !t.isWritten(path, old), text: text, old: old, members: members}
	if c.Edited && there != nil {
		c.News = t.news(path, members, there)
	}
	return c, nil
}

// claim refuses a file that is that of another object as well, because of a link.
func (t *Tree) claim(path string, ref store.Ref) error {
	real, err := filepath.EvalSymlinks(path)
	if err != nil { // is not there yet
		real, err = filepath.EvalSymlinks(filepath.Dir(path))
		real = filepath.Join(real, filepath.Base(path))
	}
	if err != nil {
		return nil
	}
	if other, taken := t.objects[real]; taken && other != ref {
		return store.Errorf(store.CodeRefused, "%s would be the file of %s and of %s; nothing was written", path, other, ref).
			WithHint("a link makes them one: give each tenant a folder of its own")
	}
	t.objects[real] = ref
	return nil
}

// Write carries out a change. A file is replaced in one step, but not synced: after a power cut the
// export can be repeated. If the file was edited, the old text stays in a file such as
// web.yaml.~1~.
func (t *Tree) Write(c *Change) error {
	if err := cli.CheckOutput(c.Path); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(c.Path), 0o777); err != nil {
		return cli.Usagef("%s", cli.FileReason(filepath.Dir(c.Path), err))
	}
	if c.Edited {
		if err := keepCopy(c.Path, c.old); err != nil {
			return err
		}
	}
	if err := t.copyIfInherited(c.Path, c.old); err != nil {
		return err
	}

	target := c.Path
	if real, err := filepath.EvalSymlinks(target); err == nil {
		target = real // a link stays one
	}
	if err := replaceFile(target, c.text); err != nil {
		return err
	}
	t.note(c.Path, c.text, c.members)
	return nil
}

// copyIfInherited keeps a copy of a file that predates the record, because it may contain edits.
func (t *Tree) copyIfInherited(path string, text []byte) error {
	if !t.isInherited(path, text) {
		return nil
	}
	t.Inherited++
	return keepCopy(path, text)
}

// replaceFile writes a file in one step.
func replaceFile(path string, text []byte) error {
	if err := cli.CheckOutput(path); err != nil {
		return err
	}

	if err := cli.ReplaceFile(path, text); err != nil {
		return fmt.Errorf("write %s", cli.FileReason(path, err))
	}
	return nil
}

// keepCopy saves the text of a file under a new name in the same folder, as "cp --backup=numbered" does.
func keepCopy(path string, text []byte) error {
	st, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("read %s", cli.FileReason(path, err))
	}
	for n := 1; ; n++ {
		to := fmt.Sprintf("%s.~%d~", path, n)
		f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, st.Mode().Perm())
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err == nil {
			_, err = f.Write(text)
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			return fmt.Errorf("write %s", cli.FileReason(to, err))
		}
		return nil
	}
}

// withSecret returns the text of a client's manifest with the place of its secret, unless
// the client has come to do without one.
func withSecret(manifest []byte, secret *Secret) ([]byte, error) {
	members, err := output.Members(manifest)
	if err != nil {
		return nil, err
	}

	method, given := output.Lookup(members, "token_endpoint_auth_method")
	if !given || bytes.HasPrefix(method, []byte(`"client_secret_`)) {
		members = output.Put(members, secretMember, secret.written)
	}
	return output.YAML(output.Object(members))
}

// readOld reads the manifest in a file, nil if it is not one.
func readOld(path string, old []byte, kind string) *Document {
	if len(old) == 0 {
		return nil
	}

	docs, faults := newSource(path, old).documents()
	if len(docs) != 1 || len(faults) > 0 {
		return nil
	}

	var err error
	docs[0].JSON, err = docs[0].Manifest(kind)
	if err != nil {
		return nil
	}
	return docs[0]
}

// Strays returns the files of objects that are not kept, sorted. It does not look at other
// files.
func (t *Tree) Strays(isKept func(store.Ref) bool) ([]string, error) {
	if err := t.load(); err != nil {
		return nil, err
	}

	var strays []string
	for _, name := range t.manifestFiles(t.above) {
		if ref, _ := refOfFile(strings.TrimPrefix(name, t.above)); !isKept(ref) {
			strays = append(strays, filepath.Join(t.Dir, filepath.FromSlash(name)))
		}
	}
	return strays, nil
}

// Remove removes a file, and the directories that are empty without it.
func (t *Tree) Remove(path string) error {
	if text, err := os.ReadFile(path); err == nil {
		if err := t.copyIfInherited(path, text); err != nil {
			return err
		}
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("remove %s", cli.FileReason(path, err))
	}
	for dir := filepath.Dir(path); dir != filepath.Clean(t.Dir) && os.Remove(dir) == nil; {
		dir = filepath.Dir(dir)
	}
	return nil
}
