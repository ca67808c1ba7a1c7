package keydir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/files/savefile"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxKeyFile is the size of the largest file that is read as a key.
const maxKeyFile = 256 << 10

// checkedFile remembers that a file was found to hold the expected key. It stores that key and the
// file's metadata at that time.
type checkedFile struct {
	file fs.FileInfo
	key  Key
}

// fileNames maps file names to active keys. The name is acme.jwk for the tenant's default algorithm
// and, for example, acme.ES256.jwk for an additional algorithm.
func fileNames(keys map[string][]Key) map[string]Key {
	files := map[string]Key{}
	for tenant, all := range keys {
		name := tenant + ".jwk" // the active key of the default algorithm comes first
		for _, k := range all {
			if k.State != store.KeyActive {
				continue
			}
			if _, further := files[name]; further {
				files[tenant+"."+k.Alg+".jwk"] = k
				continue
			}
			files[name] = k
		}
	}
	return files
}

// tenantOf returns the tenant that a key file belongs to.
func tenantOf(name string) string {
	tenant, _, _ := strings.Cut(name, ".")
	return tenant
}

// unchanged reports whether a file has kept its identity, size and modification time. before may be nil.
func unchanged(before, now fs.FileInfo) bool {
	return os.SameFile(before, now) && before.ModTime().Equal(now.ModTime()) && before.Size() == now.Size()
}

func (d *Dir) file(name string) string { return filepath.Join(d.Path, name) }

// mayStay reports whether a file can be kept: it holds either the active key, or an earlier key that
// is not revoked. Signers can use the earlier key until the export of the active key succeeds,
// because its tokens can still be verified.
func (d *Dir) mayStay(name string, wanted map[string]Key, keys []Key) bool {
	k, signs := wanted[name]
	if !signs || d.holdsKey(name, k) {
		return signs
	}

	b, err := os.ReadFile(d.file(name))
	defer clear(b)
	if err == nil && len(b) == 0 {
		return true // it was emptied, and is about to be replaced
	}
	var has struct{ KID string }
	if err != nil || json.Unmarshal(b, &has) != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return slices.ContainsFunc(keys, func(k Key) bool { return k.KID == has.KID && k.State != store.KeyRevoked })
}

// holdsKey reports whether the file holds the private part of k. It also sets the file's mode and
// group.
func (d *Dir) holdsKey(name string, k Key) bool {
	st, err := os.Lstat(d.file(name))
	if err != nil || !st.Mode().IsRegular() || st.Size() > maxKeyFile {
		return false
	}
	if was := d.checked[name]; unchanged(was.file, st) {
		if was.key.KID != k.KID {
			return false
		}
		if bytes.Equal(was.key.PublicJWK, k.PublicJWK) { // different imported keys can have the same kid
			return true
		}
	}

	b, err := os.ReadFile(d.file(name))
	defer clear(b)
	if err != nil || !isPrivatePart(b, k) || d.share(d.file(name)) != nil {
		return false
	}
	d.checked[name] = checkedFile{st, k}
	return true
}

// isPrivatePart reports whether jwk is the private key of k.
func isPrivatePart(jwk []byte, k Key) bool {
	kid, alg, thumbprint := identifyPrivateKey(jwk)
	want, err := store.Thumbprint(k.PublicJWK)
	return err == nil && kid == k.KID && alg == k.Alg && thumbprint == want
}

// identifyPrivateKey returns empty strings unless the JWK is one valid private key.
func identifyPrivateKey(jwk []byte) (kid, alg, thumbprint string) {
	read, err := pki.ReadSigningKeys(jwk, "")
	if err != nil || len(read) != 1 || read[0].Private == nil {
		return "", "", ""
	}
	defer clear(read[0].Private)

	_, thumbprint, err = pki.CheckImportedKey(&read[0])
	if err != nil {
		return "", "", ""
	}
	return read[0].KID, read[0].Alg, thumbprint
}

// remove deletes a key file that cpctl wrote.
func (d *Dir) remove(name string) error {
	err := os.Remove(d.file(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot remove the file of a key that must no longer be used for signing: %w", err)
	}
	d.note("%s removed: its key must no longer be used for signing", d.file(name))
	return nil
}

// share makes a file readable only by its owner and by d.Group.
func (d *Dir) share(path string) error {
	if d.Group == 0 {
		return os.Chmod(path, 0o600)
	}
	if err := os.Chown(path, -1, d.Group); err != nil {
		return err
	}
	return os.Chmod(path, 0o640)
}

// replace replaces a file atomically and syncs it. setMode is called with the temporary file's path.
func (d *Dir) replace(name string, content []byte, setMode func(path string) error) error {
	f, err := os.CreateTemp(d.Path, tempPrefix)
	if err != nil {
		return err
	}
	savefile.Hold(f) // see removeLeftovers
	_, err = f.Write(content)
	err = errors.Join(err, setMode(f.Name()), f.Sync())
	if err == nil {
		err = savefile.RenameHeld(f, d.file(name))
	}
	if err != nil {
		f.Close()
		os.Remove(f.Name())
		return err
	}
	return savefile.SyncDir(d.Path)
}

// removeLeftovers removes the temporary files of processes that were killed, which may hold private
// keys. It skips files that are locked because they are still being written, and those of other users.
func (d *Dir) removeLeftovers() (failures error) {
	entries, _ := os.ReadDir(d.Path) // the caller's next step reports an unusable directory
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), tempPrefix) && entry.Type().IsRegular() {
			failures = errors.Join(failures, savefile.RemoveAbandoned(d.file(entry.Name())))
		}
	}
	return failures
}
