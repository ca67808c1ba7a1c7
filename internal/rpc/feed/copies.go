package feed

import (
	"slices"
	"time"
)

// A member's list of mirrors would be lost with that member, although its mirrors may still serve. Each node
// therefore keeps a copy of every other member's list, in the same file as its own. The copy counts for
// nothing until that member is removed. Its entries then become disconnected mirrors of this node.

// SetCopy replaces the copy of another member's list. If it cannot save the copy, the next call tries again.
func (f *Feed) SetCopy(nodeID string, mirrors []Mirror) error {
	f.mu.Lock()
	// The times and revisions change constantly, and are not worth a write.
	unchanged := slices.EqualFunc(f.copies[nodeID], mirrors, func(a, b Mirror) bool {
		return a.key() == b.key() && a.Reason == b.Reason && a.Dismissed == b.Dismissed
	})
	if !unchanged {
		f.version++
	}
	f.copies[nodeID] = mirrors
	f.mu.Unlock()
	return f.save()
}

// AdoptCopies takes over the mirrors of the nodes that are no longer members.
func (f *Feed) AdoptCopies(isMember func(nodeID string) bool) {
	f.mu.Lock()
	before := f.version
	for nodeID, mirrors := range f.copies {
		if isMember(nodeID) {
			continue
		}
		for _, m := range mirrors {
			if m.DisconnectedAt.IsZero() {
				m.DisconnectedAt, m.Reason = time.Now(), ReasonRemoved
			}
			f.departed.add(m)
		}
		delete(f.copies, nodeID)
		f.version++
	}
	adopted := f.version != before
	f.mu.Unlock()
	if adopted {
		_ = f.save() // the error is logged, and the file still has the copies
	}
}

// Saved returns a channel that receives a value after the list of mirrors has changed.
func (f *Feed) Saved() <-chan struct{} { return f.file.saved }
