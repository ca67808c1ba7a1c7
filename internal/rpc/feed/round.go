package feed

import (
	"maps"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxEncoded is the size of the largest update that is encoded in advance.
const maxEncoded = 256 << 10

// A change is one tenant's part of an update.
type change struct {
	slug string

	// reset removes the tenant's documents from the mirror, and all sends every document of the
	// tenant afterward. Without reset, paths lists the documents that changed.
	reset, all bool
	paths      []string
	size       int // of the paths and their documents
	roundSize  int // of the old and new documents of all changes in the round

	frames, gateFrames []byte // the encoded documents, once a group has needed them
}

// advance runs a round: it moves the feed to the node's latest image and queues the resulting
// updates. It returns the number of mirrors that it has woken. f.mu must be held.
func (f *Feed) advance() (woken int) {
	if f.img == nil {
		return 0
	}
	prev := f.img
	img, paths, replaced := f.inbox.take(true)
	f.img = img

	var changes []*change
	if replaced {
		changes = f.compareDigests()
	} else {
		changes = f.comparePaths(prev, paths)
	}

	if goodbye := f.checkNode(); goodbye != nil {
		f.endAll(goodbye)
	} else if img.Index < prev.Index {
		f.endAll(goodbyef(mirrorwire.Behind, "node %s has replaced its state with an older one", f.Node.Name()))
	}
	f.refreshCluster()

	affected := map[*group][]*change{}
	for _, c := range changes {
		for _, slug := range [...]string{c.slug, allTenants} {
			for _, g := range f.byTenant[slug] {
				if visible := visibleChange(c, g.token, prev, img); visible != nil {
					affected[g] = append(affected[g], visible)
				}
			}
		}
	}

	for g, changes := range affected {
		if !g.check(img) {
			continue
		}
		update := f.newUpdate(g.token, prev, changes)
		if g.token.SigningKeys {
			update.addKeyChanges(changes, prev, img, f.keepAlive)
		}
		g.enqueue(update)
		woken += len(g.sessions)
	}
	return woken
}

// keepAlive queues a keepalive for all mirrors if a long round is delaying their heartbeats. It is
// called by the work itself and not by a timer, so that mirrors still leave a node that is stuck. f.mu
// must be held.
func (f *Feed) keepAlive() {
	if time.Since(f.aliveAt) < mirrorwire.HeartbeatInterval {
		return
	}
	f.aliveAt = time.Now()
	message := &item{frames: mirrorwire.AppendKeepAlive(nil)}
	for _, g := range f.groups {
		g.enqueue(message)
	}
}

// comparePaths updates the digests for the changed paths, and returns the changes of the tenants
// that have mirrors.
func (f *Feed) comparePaths(prev *store.Image, paths []string) []*change {
	slices.Sort(paths)
	changes, roundSize := map[string]*change{}, 0
	for _, path := range slices.Compact(paths) {
		old, next := prev.Get(path), f.img.Get(path)
		if old == next {
			continue
		}
		f.digests.Replace(old, next)

		slug := mirrorwire.TenantOf(path)
		delete(f.gateDigests, slug)
		if len(f.byTenant[slug])+len(f.byTenant[allTenants]) == 0 {
			continue
		}
		c := changes[slug]
		if c == nil {
			c = &change{slug: slug}
			changes[slug] = c
		}
		c.paths = append(c.paths, path)
		c.size += len(path)
		if next != nil {
			c.size += len(next.Bytes)
			roundSize += len(next.Bytes)
		}
		if old != nil {
			roundSize += len(old.Bytes)
		}
	}
	for _, c := range changes {
		c.roundSize = roundSize
	}
	return slices.Collect(maps.Values(changes))
}

// compareDigests recomputes the digests after the whole state was replaced, and returns a reset for
// each tenant that differs.
func (f *Feed) compareDigests() (changes []*change) {
	old := f.digests
	f.digests = mirrorwire.DigestsOf(f.img)
	for slug, digest := range f.digests {
		if old[slug] != digest {
			changes = append(changes, &change{slug: slug, reset: true, all: true})
		}
		delete(old, slug)
	}
	for slug := range old {
		changes = append(changes, &change{slug: slug, reset: true})
	}
	for _, c := range changes {
		delete(f.gateDigests, c.slug)
	}
	return changes
}

// visibleChange returns a change as the mirrors of a token see it, or nil if they do not see it.
// The slug may belong to different tenants in the two images.
func visibleChange(c *change, token *mutation.MirrorRecord, prev, img *store.Image) *change {
	before, after := token.Covers(prev, c.slug), token.Covers(img, c.slug)
	switch {
	case before && after:
		return c
	case before || after:
		return &change{slug: c.slug, reset: true, all: after}
	}
	return nil
}

// tenantsOf returns the sorted slugs that a token covers in f.img. f.mu must be held.
func (f *Feed) tenantsOf(token *mutation.MirrorRecord) []string {
	if token.AllTenants {
		return slices.Sorted(maps.Keys(f.digests))
	}
	return slices.DeleteFunc(slices.Clone(token.Tenants), func(slug string) bool { return !token.Covers(f.img, slug) })
}

// newUpdate returns the update that brings a token's mirrors from prev to f.img. prev is nil for the
// first update of a session. f.mu must be held.
func (f *Feed) newUpdate(token *mutation.MirrorRecord, prev *store.Image, changes []*change) *item {
	commit := &mirrorwire.Commit{Index: f.img.Index, Term: f.img.Term, Revision: f.img.Revision(), Digest: f.img.DataSum()}
	if !token.AllTenants {
		commit.Digest = f.digests.Sum(f.tenantsOf(token))
	}
	update := &item{index: commit.Index, commit: commit}

	size := 0
	for _, c := range changes {
		size += c.size
	}
	slowToRedact := token.Gate && len(changes) > 0 && changes[0].roundSize > maxEncoded
	if size > maxEncoded || slowToRedact || slices.ContainsFunc(changes, func(c *change) bool { return c.reset }) {
		update.img, update.changes = f.img, changes
		if token.Gate {
			update.prev = prev
		}
		return update
	}

	if token.Gate {
		update.gateDelta = gateDelta(token, prev, f.img, changes, f.keepAlive)
	}
	for _, c := range changes {
		frames := &c.frames
		if token.Gate {
			frames = &c.gateFrames
		}
		if *frames == nil {
			for _, path := range c.paths {
				*frames = mirrorwire.AppendDoc(*frames, docFor(token, path, f.img.Get(path)))
			}
		}
		if len(changes) == 1 {
			update.frames = *frames // shared with the other tokens of this tenant
		} else {
			update.frames = append(update.frames, *frames...)
		}
	}
	return update
}

// docFor returns a document as a token's mirrors receive it, or its deletion if doc is nil. Every
// document that is sent comes from here.
func docFor(token *mutation.MirrorRecord, path string, doc *store.Doc) mirrorwire.Doc {
	switch {
	case doc == nil:
		return mirrorwire.Doc{Path: path}
	case token.Gate:
		doc = redact(doc)
	}
	return mirrorwire.Doc{Path: path, Bytes: doc.Bytes}
}
