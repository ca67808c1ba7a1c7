package nodedir

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/pkg/store"
)

// Every private key reaches the disk through [Dir.saveKey] or [Dir.StoreKey], which encrypt it
// if the directory has unlock keys.

// The files that contain a private key.
const (
	ClusterKeyFile = "cluster.key"
	TLSKeyFile     = "tls/node.key"

	// These records have the field "key", a [StoredKey].
	JoiningFile    = "joining.json"
	RecoveringFile = "recovering.json"
)

// encryptedFormat is the format version in node.json while any key may be encrypted. Earlier
// versions of cpctl reject it as too new. Otherwise they would report the keys as damaged, and
// advise the operator to empty the directory.
const encryptedFormat = store.FormatVersion + "+unlock-file"

// purposeOf returns the kind of key in the named file.
func purposeOf(name string) unlock.Purpose {
	if name == ClusterKeyFile {
		return unlock.ClusterKey
	}
	return unlock.TLSKey
}

// saveKey atomically replaces a key file. If the file is a symbolic link, it replaces the target,
// because the operator chose to keep the key there.
func (d *Dir) saveKey(name string, plain []byte) error {
	stored, err := d.Unlock.Encrypt(purposeOf(name), plain)
	if err != nil {
		return err
	}
	return disk.Save(d.Disk, linkTarget(d.File(name)), stored)
}

// maxLinks limits how many symbolic links are followed, which breaks loops.
const maxLinks = 40

// linkTarget follows path while it is a symbolic link. The final target need not exist.
func linkTarget(path string) string {
	for range maxLinks {
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			target = filepath.Dir(path) + "/" + target // not Join, which would remove ".." after a link
		}
		dir, name := filepath.Split(target)
		if resolved, err := filepath.EvalSymlinks(dir); err == nil {
			dir = resolved
		}
		path = filepath.Join(dir, name)
	}
	return path
}

// ReadKey returns the plaintext of a key file, and whether the file is stored as d.Unlock requires.
func (d *Dir) ReadKey(name string) (plain []byte, current bool, err error) {
	stored, err := os.ReadFile(d.File(name))
	if err != nil {
		return nil, false, err
	}
	plain, err = d.Unlock.Decrypt(purposeOf(name), d.File(name), stored)
	return plain, d.Unlock.IsCurrent(stored), err
}

// StoredKey is a TLS key in a record: PEM, or encrypted if the directory has unlock keys.
type StoredKey string

// StoreKey prepares a TLS key for a record.
func (d *Dir) StoreKey(keyPEM []byte) (StoredKey, error) {
	stored, err := d.Unlock.Encrypt(unlock.TLSKey, keyPEM)
	return StoredKey(stored), err
}

// LoadKey is the inverse of [Dir.StoreKey]. record is the name of the record that contains key.
func (d *Dir) LoadKey(record string, key StoredKey) (keyPEM []byte, err error) {
	return d.Unlock.Decrypt(unlock.TLSKey, d.File(record), []byte(key))
}

// encryptedKey is an encrypted key as it is stored in the named file.
type encryptedKey struct {
	name   string
	stored []byte
}

// encryptedKeys returns the directory's encrypted keys, the cluster key first. It skips unreadable
// files, which are reported when they are loaded.
func (d *Dir) encryptedKeys() (found []encryptedKey) {
	for _, name := range []string{ClusterKeyFile, TLSKeyFile, tlsNext + "/node.key", JoiningFile, RecoveringFile} {
		stored, _ := os.ReadFile(d.File(name))
		var record struct{ Key StoredKey }
		if json.Unmarshal(stored, &record) == nil {
			stored = []byte(record.Key)
		}
		if unlock.IsEncrypted(stored) {
			found = append(found, encryptedKey{name, stored})
		}
	}
	return found
}

// formatVersion returns the format version to write to node.json.
func (d *Dir) formatVersion() string {
	if d.Unlock.Encrypts() || len(d.encryptedKeys()) > 0 {
		return encryptedFormat
	}
	return store.FormatVersion
}

// isMarkedEncrypted reports whether node.json has the format version of an encrypted directory.
func (d *Dir) isMarkedEncrypted() bool {
	var id Identity
	_, err := d.LoadRecord("node.json", &id)
	return err == nil && id.FormatVersion == encryptedFormat
}

// CheckUnlock returns an error if the directory at path needs an unlock key that is not among keys.
// It changes nothing, and ignores all other problems.
func CheckUnlock(path string, keys *unlock.Keys) error {
	d := &Dir{Path: path}
	for _, key := range d.encryptedKeys() {
		_, err := keys.Decrypt(purposeOf(key.name), d.File(key.name), key.stored)
		if errors.Is(err, store.ErrInvalid) {
			return err
		}
	}

	// The keys are plain if the operator restored them from a copy. A forgotten flag must not leave
	// them that way.
	if keys == nil && d.isMarkedEncrypted() {
		return unlock.RequiredError(path)
	}
	return nil
}

// UnlockAsIs sets d.Unlock so that new keys are stored like the existing ones. It is for commands
// that are given the unlock files of several nodes, and must not convert a directory.
func (d *Dir) UnlockAsIs(keys *unlock.Keys) error {
	if err := CheckUnlock(d.Path, keys); err != nil {
		return err
	}
	for _, key := range d.encryptedKeys() {
		if own := keys.Only(key.stored); own != nil {
			d.Unlock = own.Append(keys)
			return nil
		}
	}
	if d.isMarkedEncrypted() {
		d.Unlock = keys
	}
	return nil
}

// Convert rewrites the key files that are not stored as d.Unlock requires, and reports whether
// there were any. This encrypts a directory, rotates its unlock key, or decrypts it. Call it after
// [Dir.Tidy], and after [Dir.LoadSecrets] has validated the keys.
//
// Each file is replaced atomically and states how it is stored, so after a crash the same unlock
// keys open the directory and Convert continues. node.json has the encrypted format from before the
// first key is encrypted until after the last key is decrypted.
func (d *Dir) Convert(self *Identity) (changed bool, err error) {
	if err := d.updateFormat(self); err != nil {
		return false, err
	}

	for _, name := range []string{ClusterKeyFile, TLSKeyFile} {
		plain, current, err := d.ReadKey(name)
		if err != nil {
			return false, err
		}
		if current {
			continue
		}
		if err := d.saveKey(name, plain); err != nil {
			return false, err
		}
		changed = true
	}

	if err := d.syncKeys(); err != nil {
		return false, err
	}
	return changed, d.updateFormat(self)
}

// syncKeys makes the renames of an earlier, killed conversion durable, because the operator may
// discard the old unlock key as soon as the node has started.
func (d *Dir) syncKeys() error {
	if d.Unlock == nil {
		return nil
	}
	for _, name := range []string{ClusterKeyFile, TLSKeyFile} {
		err := disk.SyncDir(d.Disk, filepath.Dir(linkTarget(d.File(name))))
		if readOnly := errors.Is(err, unix.EROFS) || errors.Is(err, os.ErrPermission); err != nil && !readOnly {
			return err
		}
	}
	return nil
}

// updateFormat rewrites node.json if its format version is outdated.
func (d *Dir) updateFormat(self *Identity) error {
	if d.isMarkedEncrypted() == (d.formatVersion() == encryptedFormat) {
		return nil
	}
	return d.Save(self)
}
