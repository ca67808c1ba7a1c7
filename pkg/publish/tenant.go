package publish

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/store"
)

// A large batch that concerns only one tenant leaves the files of the others alone. If only one directory
// differs, exchanging it is as atomic as exchanging data/. That is not true of a batch with even one other
// path, which may belong to the same restore.

// soleTenant returns the tenant to which all paths of the batch belong, or "".
func (b *batch) soleTenant() (slug string) {
	for name := range b.paths {
		owner := slugOf(name)
		slug = cmp.Or(slug, owner)
		if owner == "" || owner != slug {
			return ""
		}
	}
	return slug
}

// deletedTenant returns the tenant that the batch deletes, or "" if the batch does anything else.
func (b *batch) deletedTenant() string {
	slug := b.soleTenant()
	if hasDocuments(b.img, "tenants/"+slug) || hasDocuments(b.img, "keys/"+slug) {
		return ""
	}
	return slug
}

// changedTenant returns the existing tenant whose directory in tenants/ has all paths of the batch, or "".
func (b *batch) changedTenant() string {
	for name := range b.paths {
		if !strings.HasPrefix(name, "tenants/") {
			return ""
		}
	}
	if slug := b.soleTenant(); hasDocuments(b.img, "tenants/"+slug) {
		return slug
	}
	return ""
}

// removeTenant moves the two directories of a deleted tenant to restore.tmp/.
func (p *Publisher) removeTenant(img *store.Image, done MarkerRecord, slug string) error {
	return p.withTenantIntent(img, done, slug, func() error {
		return p.root.update(img, p.publishedImage, []string{"tenants/" + slug, "keys/" + slug})
	})
}

// exchangeTenant writes a tenant's directory to restore.tmp/, verifies it, and swaps it with the published one.
func (p *Publisher) exchangeTenant(img *store.Image, done MarkerRecord, slug string) error {
	if err := p.work.open(); err != nil {
		return err
	}

	name := p.work.newName()
	swapped := false
	staged, err := p.stage(name, img, []string{"tenants/" + slug + "/"})
	if err == nil {
		err = p.withTenantIntent(img, done, slug, func() error {
			err := p.root.swapTenant(staged, slug)
			swapped = err == nil
			return err
		})
		staged.close()
	}
	if swapped { // the staged tree now has the old directory, which readers may still have open
		p.work.deleteTreeLater(name)
	} else {
		err = errors.Join(err, p.work.deleteNow(name))
	}
	if err != nil {
		return fmt.Errorf("exchange tenants/%s: %w", slug, err)
	}
	return nil
}

// withTenantIntent calls change while .applied announces that one tenant's files are changing, and then makes
// readers reload that tenant. If another program has replaced data/, it writes all files instead.
func (p *Publisher) withTenantIntent(img *store.Image, done MarkerRecord, slug string, change func() error) error {
	if ours, err := p.ensureMarker(); err != nil {
		return err
	} else if !ours {
		return p.exchange(img, done, nil)
	}

	p.root.closeDirs() // a cached descriptor would follow its directory out of data/
	paths := []string{"tenants/" + slug}
	changes, skipped := p.recordTenants(paths)
	if err := p.writeIntent(p.newApplied(StateIntent, img, done.Index), paths); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	p.changes, p.skipped = changes, skipped
	return p.writeApplied(done)
}

// swapTenant atomically swaps a tenant's directory with the one in the staged tree.
func (t *tree) swapTenant(staged *tree, slug string) error {
	from, err := staged.openDir("tenants", false)
	if err != nil {
		return err
	}
	to, err := t.openDir("tenants", true)
	if err != nil {
		return err
	}
	err = t.sys.Exchange(from, slug, to, slug)
	if err == unix.ENOENT { // the tenant is new
		return t.sys.Rename(from, slug, to, slug)
	}
	return err
}
