package load

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/histories"
)

// state is the result of replaying the acknowledged writes. Each revision
// belongs to exactly one write, so their order is known.
type state struct {
	found    *Findings
	revision uint64 // last replayed revision
	docs     map[string]histories.Doc
	deleted  map[string]uint64        // path -> revision of its deletion
	open     map[string]*histories.Op // unanswered writes that have not taken effect, by request ID
}

func newState(found *Findings, revision uint64, docs map[string]histories.Doc) state {
	s := state{found: found, revision: revision, docs: map[string]histories.Doc{}, deleted: map[string]uint64{}, open: map[string]*histories.Op{}}
	maps.Copy(s.docs, docs)
	return s
}

// play replays operations. requests and upTo are the cluster's request table
// and revision after them. No request may be in flight.
func (s *state) play(ops []*histories.Op, requests map[string]*store.Record, upTo uint64) {
	changes, reads := s.sort(ops, requests)
	for _, o := range changes {
		if o.Revision <= s.revision {
			s.found.Add(Lost, "revision %d was used twice, or the state went back (it was at %d): %s", o.Revision, s.revision, o)
			continue
		}
		reads = s.compareReads(reads, o.Revision-1)
		s.gap(o.Revision)
		s.revision = o.Revision
		s.apply(o)
	}

	reads = s.compareReads(reads, upTo)
	for _, o := range reads {
		s.found.Add(Lost, "the cluster is at revision %d, and shown was more: %s", upTo, o)
	}
	if upTo < s.revision {
		s.found.Add(Lost, "the cluster is at revision %d, acknowledged was %d", upTo, s.revision)
	}
	s.gap(upTo + 1)
}

// sort returns the writes that took effect and the successful reads, each
// sorted by revision.
func (s *state) sort(ops []*histories.Op, requests map[string]*store.Record) (changes, reads []*histories.Op) {
	for _, o := range ops {
		switch {
		case o.Writes():
			if made := s.settle(o, requests[o.ID]); made != nil {
				changes = append(changes, made)
			}
		case o.Said == histories.Done && o.Revision > 0:
			reads = append(reads, o)
		}
	}
	for id, o := range s.open {
		r := requests[id]
		if r == nil {
			continue
		}
		delete(s.open, id)
		if tookEffect(r) {
			changes = append(changes, doneAt(o, r.Revision))
		}
	}

	byRevision := func(a, b *histories.Op) int { return cmp.Compare(a.Revision, b.Revision) }
	slices.SortStableFunc(changes, byRevision)
	slices.SortStableFunc(reads, byRevision)
	return changes, reads
}

// settle compares the response to a write with its entry in the request table.
// It returns the write if it took effect, and otherwise nil. A write without a
// known ID cannot be looked up, so its response is trusted.
func (s *state) settle(o *histories.Op, r *store.Record) *histories.Op {
	done := tookEffect(r)
	switch {
	case o.ID == "":
	case o.Said == histories.Unknown && done:
		return doneAt(o, r.Revision)
	case o.Said == histories.Unknown && r == nil:
		s.open[o.ID] = o
	case o.Said == histories.Unknown: // the client got no response, and the cluster rejected the write
	case o.Said == histories.Done && !done:
		s.found.Add(Lost, "this was acknowledged, and the request table does not have it: %s", o)
	case o.Said == histories.Done && r.Revision != o.Revision:
		s.found.Add(Doubled, "the request table has this at revision %d: %s", r.Revision, o)
	case o.Said != histories.Done && done:
		s.found.Add(Doubled, "this was done, at revision %d by the request table: %s", r.Revision, o)
		return doneAt(o, r.Revision)
	}
	if o.Said == histories.Done {
		return o
	}
	return nil
}

func doneAt(o *histories.Op, revision uint64) *histories.Op {
	w := *o
	w.Said, w.Revision = histories.Done, revision
	return &w
}

// tookEffect reports whether a recorded request changed the state. The table
// also records rejected requests and no-ops.
func tookEffect(r *store.Record) bool {
	return r != nil && r.Refusal == nil && (len(r.Names) > 0 || r.Op == string(histories.Restore))
}

// gap reports revisions before next that belong to no known write.
func (s *state) gap(next uint64) {
	if next > s.revision+1 {
		s.found.Add(Doubled, "revisions %d to %d were made, and nobody has asked for that", s.revision+1, next-1)
		s.revision = next - 1
	}
}

// compareReads checks the reads up to a revision, and returns the remaining
// ones.
func (s *state) compareReads(reads []*histories.Op, upTo uint64) []*histories.Op {
	for len(reads) > 0 && reads[0].Revision <= upTo {
		o := reads[0]
		if _, violation := differ(s.docs[o.Doc], o.Found); violation != "" {
			s.found.Add(Lost, "%s; at revision %d it was %s", o, o.Revision, s.docs[o.Doc])
		}
		reads = reads[1:]
	}
	return reads
}

// apply replays one write. If it could not have been accepted in this state, an
// earlier write was lost.
func (s *state) apply(o *histories.Op) {
	if o.Kind == histories.Restore {
		s.restore(o)
		return
	}

	had := s.docs[o.Doc]
	if !fits(o, had) {
		s.found.Add(Lost, "%s; it was %s, deleted at %d", o, had, s.deleted[o.Doc])
	}
	if o.Kind == histories.Delete {
		s.remove(o)
		return
	}

	now := had
	now.There, now.Revision = true, o.Revision
	now.Value = cmp.Or(o.Value, had.Value)
	switch {
	case o.Kind == histories.Create:
		now = histories.Doc{There: true, Revision: o.Revision, Created: o.Revision, Value: o.Value}
		s.addSystemScopes(o)
	case o.Kind == histories.Rotate && isKeyset(o.Doc):
		now.Created = cmp.Or(had.Created, o.Revision)
		now.Keys = max(had.Keys+1, 2) // the first rotation creates the active and the next key
	}
	s.docs[o.Doc] = s.identify(o, now)
}

// fits reports whether a write is valid for the document's previous state.
func fits(o *histories.Op, had histories.Doc) bool {
	switch {
	case o.If > 0 && o.If != had.Revision:
		return false
	case o.Kind == histories.Create:
		return !had.There
	case o.Kind == histories.Rotate && isKeyset(o.Doc): // the first rotation creates the keyset
		return true
	case o.Kind == histories.Update && o.Value != "" && o.Value == had.Value: // a no-op gets no revision
		return false
	}
	return had.There
}

// identify checks the create revision and the UID in a write's response, and
// records the UID.
func (s *state) identify(o *histories.Op, now histories.Doc) histories.Doc {
	if !o.Found.There {
		return now
	}
	if now.UID == "" {
		now.UID = o.Found.UID
	}
	if o.Found.Created > 0 && o.Found.Created != now.Created {
		s.found.Add(Lost, "%s answered that it was created at revision %d; acknowledged was %d", o, o.Found.Created, now.Created)
	}
	if o.Found.UID != now.UID {
		s.found.Add(Doubled, "%s answered uid %s; acknowledged was %s", o, o.Found.UID, now.UID)
	}
	return now
}

func isKeyset(path string) bool {
	ref, err := store.ParsePath(path)
	return err == nil && ref.Kind == "keyset"
}

// addSystemScopes adds the scopes that are created with a tenant.
func (s *state) addSystemScopes(o *histories.Op) {
	ref, err := store.ParsePath(o.Doc)
	if err != nil || ref.Kind != "tenant" {
		return
	}
	for _, scope := range store.SystemScopes(ref.Tenant) {
		s.docs[store.ScopePath(ref.Tenant, scope.Name)] = histories.Doc{There: true, Revision: o.Revision, Created: o.Revision}
	}
}

// remove deletes a document, or a tenant with all of its documents.
func (s *state) remove(o *histories.Op) {
	for path := range s.docs {
		if belongs(path, o.Doc) {
			delete(s.docs, path)
			s.deleted[path] = o.Revision
		}
	}
}

func (s *state) restore(o *histories.Op) {
	for path := range s.docs {
		if _, kept := o.Archive[path]; !kept {
			s.deleted[path] = o.Revision
		}
	}
	s.docs = maps.Clone(o.Archive)
}

// compare reports the differences between shown and the expected documents. It
// also records UIDs that no response has revealed.
func (s *state) compare(where string, shown map[string]histories.Doc) {
	for _, path := range slices.Sorted(maps.Keys(s.docs)) {
		want, got := s.docs[path], shown[path]
		if b, violation := differ(want, got); violation != "" {
			s.found.Add(b, "%s: %s is %s, acknowledged was %s: %s", where, path, got, want, violation)
			continue
		}
		if want.UID == "" {
			want.UID = got.UID
			s.docs[path] = want
		}
	}
	for _, path := range slices.Sorted(maps.Keys(shown)) {
		if s.docs[path].There {
			continue
		}
		if at := s.deleted[path]; at > 0 {
			s.found.Add(Lost, "%s: %s was deleted at revision %d and is %s", where, path, at, shown[path])
		} else {
			s.found.Add(Doubled, "%s: %s is %s, and nobody has made it", where, path, shown[path])
		}
	}
}

// differ describes how got differs from want, or returns "". It ignores the
// fields that are unknown in want.
func differ(want, got histories.Doc) (Breach, string) {
	switch {
	case want.There && !got.There:
		return Lost, "it is not there"
	case got.There && !want.There:
		return Doubled, "nobody has made it"
	case got.Revision < want.Revision:
		return Lost, "an older revision"
	case got.Revision > want.Revision:
		return Doubled, "a newer revision"
	case want.UID != "" && got.UID != want.UID, want.Created > 0 && got.Created != want.Created:
		return Doubled, fmt.Sprintf("it was created at revision %d with uid %s, not at %d with %s", got.Created, got.UID, want.Created, want.UID)
	case got.Keys < want.Keys:
		return Lost, "a key is missing"
	case got.Keys > want.Keys:
		return Doubled, "a key too many"
	case want.Value != "" && got.Value != want.Value:
		return Lost, "another change in its place"
	}
	return 0, ""
}
