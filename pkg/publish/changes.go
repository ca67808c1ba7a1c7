package publish

import (
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
)

// The file data.changes, next to data/, lists the paths of recently changed documents, so that a
// caching reader can reload only those. It is a ring buffer: the nth byte ever written is stored at
// offset n % changesSize, and the marker file holds the total number of bytes written. Readers use
// at most half of the ring, because the node may be writing to the other half. Advancing the total
// by changesSize therefore forces readers to reload everything.
//
// If a change has too many paths, the ring lists their tenants instead, as "tenants/SLUG/". Earlier
// readers would ignore such a line, so the total also advances by changesSize, and the marker file
// tells newer readers to subtract that amount again.
const (
	changesName = dataName + ".changes"
	changesSize = 64 << 10
)

// record is the content of data/.applied.
type record struct {
	MarkerRecord

	// Changes is the total number of bytes written to data.changes. Earlier versions omit it. A node
	// that writes this field also sets the state to "intent" before it replaces or removes data/.
	// Readers that see the field can therefore safely memory-map data/.applied.
	Changes uint64 `json:"changes,omitempty"`

	// Skipped is the part of Changes that was added only for readers that do not understand lists of
	// tenants. It is a multiple of changesSize, and starts at zero in each process.
	Skipped uint64 `json:"skipped,omitempty"`

	// Updating lists, separated by spaces, the only tenants whose files change during this "intent".
	// Readers can keep using their cached documents of all others. If it is empty, any file may change.
	Updating string `json:"updating,omitempty"`

	// Revoked is set if the files are withdrawn because a mirror's token was revoked.
	Revoked bool `json:"revoked,omitempty"`

	// Replaced is set in the .applied file of a directory that is no longer data/, because a new
	// directory took its place. The state in that file stays "intent" forever.
	Replaced bool `json:"replaced,omitempty"`
}

// maxUpdating is the maximum length of record.Updating, so that the record fits in its slot.
const maxUpdating = 80

// recordChanges writes the paths that are about to change to data.changes, and returns the values of
// Changes and Skipped to put in data/.applied afterward. If the paths cannot be written, the values
// force readers to reload everything. It does not return an error, because deletions must be
// published even on a full disk.
func (p *Publisher) recordChanges(paths []string) (end, skipped uint64) {
	text := []byte(strings.Join(paths, "\n") + "\n")
	if len(text) > changesSize/2 {
		return p.recordTenants(paths)
	}
	if p.writeChanges(text) != nil {
		return p.changes + changesSize, p.skipped
	}
	return p.changes + uint64(len(text)), p.skipped
}

// recordTenants is like recordChanges, but lists only the tenants to which the paths belong.
func (p *Publisher) recordTenants(paths []string) (end, skipped uint64) {
	var text []byte
	for _, slug := range slugsOf(paths) {
		text = append(text, "tenants/"+slug+"/\n"...)
	}
	if len(text) == 0 || len(text) > changesSize/2 || p.writeChanges(text) != nil {
		return p.changes + changesSize, p.skipped
	}
	return p.changes + changesSize + uint64(len(text)), p.skipped + changesSize
}

// slugsOf returns the sorted slugs of the paths' tenants, or nil if a path belongs to no tenant.
func slugsOf(paths []string) []string {
	slugs := make([]string, len(paths))
	for i, name := range paths {
		slugs[i] = slugOf(name)
		if store.CheckKeysetOwner(slugs[i]) != nil { // a repair also removes foreign files, which can have any name
			return nil
		}
	}
	slices.Sort(slugs)
	return slices.Compact(slugs)
}

// writeIntent announces in data/.applied that the given paths are about to change.
func (p *Publisher) writeIntent(intent MarkerRecord, paths []string) error {
	r := record{MarkerRecord: intent, Changes: p.changes, Skipped: p.skipped}
	if list := strings.Join(slugsOf(paths), " "); len(list) <= maxUpdating {
		r.Updating = list
	}
	return p.writeRecord(r)
}

func (p *Publisher) writeChanges(text []byte) error {
	fd, err := p.openChanges()
	if err != nil {
		return err
	}
	defer unix.Close(fd)

	at := p.changes % changesSize
	first := min(uint64(len(text)), changesSize-at)
	if err := p.sys.Pwrite(fd, text[:first], int64(at)); err != nil || first == uint64(len(text)) {
		return err
	}
	return p.sys.Pwrite(fd, text[first:], 0)
}

// openChanges opens data.changes, recreating it if it is missing or unusable.
func (p *Publisher) openChanges() (fd int, err error) {
	t := p.root
	var st unix.Stat_t
	fd, err = disk.OpenFile(p.dir, changesName, unix.O_RDWR)
	if err == nil {
		if unix.Fstat(fd, &st) == nil && st.Size == changesSize && t.perm.apply(t.sys, fd, t.perm.file) == nil {
			return fd, nil
		}
		unix.Close(fd)
	}

	fd, scratch, err := t.work.tempFile(t.perm, make([]byte, changesSize))
	if err != nil {
		return -1, err
	}
	if err := t.moveIntoPlace(scratch, p.dir, changesName, true); err != nil {
		unix.Close(fd)
		return -1, err
	}
	if p.changes-p.skipped != p.ringStart {
		p.changes += changesSize // the paths recorded earlier are lost, so readers must reload everything
	}
	return fd, nil
}

// retireMarker sets the state in the current .applied file to "intent" before that file is replaced.
// Readers that have the file memory-mapped then reopen data/ and find the new one.
func (p *Publisher) retireMarker() error { return p.writeApplied(p.retiredApplied()) }

// markReplaced records in the old .applied file that a new directory has replaced data/. This is for
// readers that have mounted data/ itself: they cannot reach the new directory, and would otherwise
// use the old one until it is deleted. Errors are ignored, because those readers stop anyway once the
// old directory is deleted. The record omits Skipped, so that a reader that still has this directory
// open no longer trusts data.changes.
func (p *Publisher) markReplaced() {
	_ = p.marker.Write(record{MarkerRecord: p.retiredApplied(), Changes: p.changes, Replaced: true})
}

// retiredApplied returns the current record with the state "intent".
func (p *Publisher) retiredApplied() MarkerRecord {
	a := p.foundApplied
	if p.publishedImage != nil {
		a = p.newApplied("", p.publishedImage, p.publishedIndex)
	}
	a.State = StateIntent
	return a
}
