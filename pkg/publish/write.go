package publish

import (
	"maps"
	"slices"

	"github.com/cpctl/cpctl/pkg/store"
)

// write makes the files match img, in one of two ways. It either replaces data/ as a whole, including
// .applied, or it updates individual files. In the second case it sets .applied to "intent" before
// the updates and to "done" after them.
func (p *Publisher) write(img *store.Image, b *batch) error {
	allListed := b.large && !b.whole
	b.whole = b.whole || b.large
	if p.mustCompare || (b.whole && !p.canExchange()) {
		faults, err := p.root.compare(img)
		if err != nil {
			return err
		}
		for _, f := range faults {
			b.add(f.Path)
		}
		b.whole = b.whole || isLarge(len(faults), img)
	}

	done := p.newApplied(StateDone, img, p.indexOf(b))
	paths := slices.Collect(maps.Keys(b.paths)) // unsorted; tree.update sorts them
	if b.whole && !p.inPlace && p.canExchange() {
		if !allListed {
			paths = nil
		}
		return p.exchange(img, done, paths)
	}
	if ours, err := p.ensureMarker(); err != nil {
		return err
	} else if !ours {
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
