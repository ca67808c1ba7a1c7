package publish

import (
	"maps"
	"slices"

	"github.com/cpctl/cpctl/pkg/store"
)

// write makes the files match img, in one of three ways. It removes or replaces the directories of one
// tenant, or it replaces data/ as a whole, including .applied, or it updates individual files. Unless it
// replaces .applied, it sets that file to "intent" before the change and to "done" after it.
func (p *Publisher) write(img *store.Image, b *batch) error {
	done := p.newApplied(StateDone, img, p.indexOf(b))
	othersCurrent := p.verified && p.failures == 0 && !b.whole // only the batch's paths can be out of date
	if b.large && othersCurrent {
		if slug := b.deletedTenant(); slug != "" {
			return p.removeTenant(img, done, slug)
		}
		if slug := b.changedTenant(); slug != "" && p.canExchange() {
			b.whole = true // a failure is retried like a failed exchange of data/
			return p.exchangeTenant(img, done, slug)
		}
	}

	listsAllPaths := b.large && !b.whole // a batch that was whole from the start may not list its paths
	b.whole = b.whole || b.large
	wholeInPlace := b.whole && (p.inPlace || !p.canExchange())
	if p.mustCompare || wholeInPlace { // only the files can show which paths are out of date
		faults, err := p.root.compare(img)
		if err != nil {
			return err
		}
		for _, f := range faults {
			b.add(f.Path)
		}
		b.whole = b.whole || isLarge(len(faults), img)
	}

	paths := slices.Collect(maps.Keys(b.paths)) // unsorted; tree.update sorts them
	if b.whole && !p.inPlace && p.canExchange() {
		if !listsAllPaths {
			paths = nil
		}
		return p.exchange(img, done, paths)
	}
	if ours, err := p.ensureMarker(); err != nil {
		return err
	} else if !ours { // somebody has replaced data/
		return p.exchange(img, done, nil)
	}
	if len(b.paths) == 0 {
		return p.writeApplied(done)
	}
	changes, skipped := p.recordChanges(paths)
	if p.verified || p.readersAcceptFoundBoot() {
		if err := p.writeIntent(p.newApplied(StateIntent, img, done.Index), paths); err != nil {
			// On a full copy-on-write file system, even this write keeps failing. Revocations then take
			// precedence over announcing the change.
			if p.failures > 0 {
				_ = p.root.update(img, p.publishedImage, paths) // the batch is retried in any case
			}
			return err
		}
	}
	if err := p.root.update(img, p.publishedImage, paths); err != nil {
		return err
	}
	p.changes, p.skipped = changes, skipped
	return p.writeApplied(done)
}
