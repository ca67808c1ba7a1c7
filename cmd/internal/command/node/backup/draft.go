package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// draft is a verified archive that does not have its final name yet.
type draft struct {
	path     string
	revision uint64
	key      []byte // the encrypted cluster key, or nil
}

// writeDraft writes the node's state to a temporary path and verifies it. It refuses a state that may be stale.
func (k *Keeper) writeDraft(path string) (draft, error) {
	if age := k.Node.SinceContact(); !k.Node.Leads() && (age < 0 || age > maxAge) {
		return draft{}, errors.New("the node has had no contact with a leader for a minute, so its state may be stale")
	}
	if err := k.Node.Readable(); err != nil {
		return draft{}, err
	}
	if _, err := os.Stat(k.Dir); errors.Is(err, fs.ErrNotExist) {
		return draft{}, errNoDirectory
	}

	img := k.Node.Image()
	d := draft{path: path, revision: img.Revision()}
	if k.EncryptedKey != nil {
		var err error
		d.key, err = k.EncryptedKey(img) // before the slow steps, during which a rekey could retire the key
		if err != nil {
			return draft{}, err
		}
	}
	if err := k.write(path, img); err != nil {
		return draft{}, errors.Join(err, remove(path))
	}
	if _, err := snapshot.Verify(path); err != nil {
		return draft{}, errors.Join(fmt.Errorf("verify the archive: %w", err), remove(path))
	}
	return d, nil
}

// moveTo gives the draft its final name, and returns the files of the backup in the order in which to copy them.
func (d draft) moveTo(path string) (files []string, err error) {
	if d.key != nil { // the key comes first, so that no archive is ever without it
		if err := disk.Save(disk.Real{}, keyFile(path), d.key); err != nil {
			return nil, errors.Join(err, remove(d.path))
		}
		files = append(files, keyFile(path))
	}
	if err := disk.Move(disk.Real{}, d.path, path); err != nil {
		return nil, errors.Join(err, remove(d.path), remove(keyFile(path)))
	}
	return append(files, path), nil
}

func (k *Keeper) write(path string, img *store.Image) error {
	if err := remove(path); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = k.Node.WriteArchive(spareWriter{f, k}, img)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// spareWriter writes to a file, but fails instead of using disk space reserved for the Raft log.
type spareWriter struct {
	file *os.File
	k    *Keeper
}

func (w spareWriter) Write(b []byte) (int, error) {
	if !w.k.Node.HasRoomForCopy(w.k.Dir, len(b)) {
		return 0, errors.New("not enough disk space: the remaining space is reserved for the Raft log")
	}
	return w.file.Write(b)
}
