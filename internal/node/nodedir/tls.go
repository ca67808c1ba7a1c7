package nodedir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/pkg/pki"
)

// tlsNew is the temporary directory to which new credentials are written. It is then swapped with
// tls/, after which it holds the old credentials. If a crash leaves it behind, the next start
// removes it.
const tlsNew = "tls.new"

// tlsNext holds new credentials that are complete but have not all been moved into tls/ yet. It is
// used only if the file system cannot swap two directories atomically.
const tlsNext = "tls.next"

// ReplaceTLS replaces the credentials in tls/ and returns when the new ones are on
// disk. After a crash at any moment, either all three files are new or all are old. A
// missing tls/ is created.
func (d *Dir) ReplaceTLS(c pki.Credentials) error {
	// 1. Write the new credentials next to the old ones.
	if err := d.finishTLS(); err != nil {
		return err
	}
	if err := disk.Remove(d.Disk, d.File(tlsNew)); err != nil {
		return err
	}
	if err := disk.MakeAll(d.Disk, d.File(tlsNew)); err != nil {
		return err
	}
	if err := d.saveTLS(tlsNew, c); err != nil {
		return err
	}

	// 2. Swap tls.new/ with tls/.
	top, err := disk.Open(d.Path)
	if err != nil {
		return err
	}
	defer unix.Close(top)
	err = d.Disk.Exchange(top, tlsNew, top, "tls")
	if errors.Is(err, os.ErrNotExist) {
		return disk.Move(d.Disk, d.File(tlsNew), d.File("tls"))
	}
	if disk.CannotMove(err) {
		if err := disk.Move(d.Disk, d.File(tlsNew), d.File(tlsNext)); err != nil {
			return err
		}
		return d.finishTLS()
	}
	if err != nil {
		return &os.LinkError{Op: "exchange", Old: d.File(tlsNew), New: d.File("tls"), Err: err}
	}

	// 3. Remove the old credentials.
	if err := disk.SyncNames(d.Disk, top); err != nil {
		return &os.PathError{Op: "sync", Path: d.Path, Err: err}
	}
	return disk.Remove(d.Disk, d.File(tlsNew))
}

// finishTLS puts the credentials in tlsNext into tls/, if there are any. If it is
// interrupted at any step, the next start does it again.
func (d *Dir) finishTLS() error {
	if _, err := os.Lstat(d.File(tlsNext)); errors.Is(err, os.ErrNotExist) {
		return nil
	}

	var c pki.Credentials
	for name, to := range map[string]*[]byte{"node.key": &c.KeyPEM, "node.crt": &c.CertPEM, "ca.crt": &c.CAPEM} {
		b, err := os.ReadFile(d.File(tlsNext, name))
		if errors.Is(err, os.ErrNotExist) { // the new credentials were already copied to tls/
			return disk.Remove(d.Disk, d.File(tlsNext))
		}
		if err != nil {
			return err
		}
		*to = b
	}

	var err error
	c.KeyPEM, err = d.Unlock.Decrypt(unlock.TLSKey, d.File(tlsNext, "node.key"), c.KeyPEM)
	if err != nil {
		return err
	}
	if err := disk.MakeAll(d.Disk, d.File("tls")); err != nil {
		return err
	}
	if err := d.saveTLS("tls", c); err != nil {
		return err
	}
	if err := disk.Remove(d.Disk, d.File(tlsNext)); err != nil {
		return err
	}
	// Make the removal durable. If tls.next reappeared after a crash, the next start could copy it
	// over newer credentials.
	return disk.SyncDir(d.Disk, d.Path)
}

// saveTLS writes the three files of the credentials.
func (d *Dir) saveTLS(dir string, c pki.Credentials) error {
	return errors.Join(
		d.saveKey(dir+"/node.key", c.KeyPEM),
		disk.Save(d.Disk, d.File(dir, "node.crt"), c.CertPEM),
		disk.Save(d.Disk, d.File(dir, "ca.crt"), c.CAPEM),
	)
}
