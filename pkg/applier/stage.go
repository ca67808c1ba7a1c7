package applier

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// stageBegin applies sys.stage.begin: it opens a stage.
func (ch *change) stageBegin(b mutation.StageBegin) error {
	if open := ch.OpenStage(); open != nil {
		return store.Errorf(store.CodeConflict, "another restore is under way, since %s by %s", open.Since, open.Actor).
			WithHint("wait for it to end, then try again")
	}
	return ch.BeginStage(store.Stage{ID: b.Stage, Actor: ch.Actor, Since: ch.Time})
}

// stagePut applies sys.stage.put: it checks documents and adds them to the open stage.
func (ch *change) stagePut(p mutation.StagePut) error {
	if err := ch.checkStage(p.Stage); err != nil {
		return err
	}

	if (p.Packed != nil || p.Complete) && ch.Level < mutation.PackedLevel {
		return store.Errorf(store.CodeRefused, "packed documents need level %d", mutation.PackedLevel)
	}
	docs, err := p.Documents()
	if err != nil {
		return store.Errorf(store.CodeInvalid, "%v", err)
	}

	size := ch.StageBytes()
	staged := make([]store.Staged, len(docs))
	for i, d := range docs {
		size += int64(len(d.Bytes))
		switch {
		case p.Complete && d.Bytes != nil: // it is read when it gets its revisions
			staged[i] = store.Staged{Path: d.Path, Doc: &store.Doc{Path: d.Path, Bytes: d.Bytes}}
			_, err = store.ParsePath(d.Path)
		case p.Packed != nil:
			d.Bytes = bytes.Clone(d.Bytes) // it may stay for long, and the others not
			staged[i], err = ch.checkStaged(d)
		default:
			staged[i], err = ch.checkStaged(d)
		}
		if err != nil {
			return err
		}
	}

	if size > store.MaxStage {
		return store.Errorf(store.CodeRefused, "one change may have at most %d MiB of documents", store.MaxStage>>20)
	}

	for _, s := range staged {
		ch.Stage(s)
	}
	return nil
}

// checkStaged checks a single document, or the path of one that is deleted, and returns
// it as the image has it.
func (ch *change) checkStaged(d mutation.StageDoc) (s store.Staged, err error) {
	s.Path = d.Path
	if d.Bytes == nil {
		if _, err := store.ParsePath(d.Path); err != nil {
			return s, store.Errorf(store.CodeInvalid, "%v", err)
		}
		return s, nil
	}

	decoded, err := store.DecodeDoc(d.Path, d.Bytes)
	if err != nil && (ch.Level < storedLevel || errors.Is(err, store.ErrNewer)) {
		return s, err
	}
	if err == nil {
		if level, member := store.LevelOf(decoded); level > ch.Level {
			return s, store.Errorf(store.CodeRefused, "%s has %s, which needs level %d", d.Path, member, level)
		}
	}
	if id := ch.unknownSealKey(d.Path, d.Bytes); id != "" {
		return s, store.Errorf(store.CodeConflict, "%s is sealed under the cluster key %s, which was retired in the meantime; nothing was changed", d.Path, id)
	}
	if err != nil {
		s.Doc, err = storedDoc(d, err)
		return s, err
	}
	s.Doc, err = store.NewDocOf(d.Path, d.Bytes, decoded)
	return s, err
}

// storedLevel is the level of rules from which on a stage takes every document that an
// archive can have. The leader judges those that a request changes.
const storedLevel = 3

// storedDoc reads a document that breaks the rules for requests. It returns unlike, which
// says how, if the document is none of its path.
func storedDoc(d mutation.StageDoc, unlike error) (*store.Doc, error) {
	ref, err := store.ParsePath(d.Path)
	if err != nil {
		return nil, unlike
	}
	doc, err := store.NewDoc(d.Path, d.Bytes)
	if err != nil {
		return nil, unlike
	}

	named := ref
	switch h := doc.Head.(type) {
	case *store.Tenant:
		named.Tenant = h.Slug
	case *store.ClientHead:
		named.Tenant, named.Name = h.Tenant, h.ClientID
	case *store.ScopeHead:
		named.Tenant, named.Name = h.Tenant, h.Name
	case *store.KeysetHead:
		ks, err := store.Stored[store.Keyset](doc)
		if err != nil {
			return nil, unlike
		}
		named.Tenant = ks.Tenant
	}
	if named != ref {
		return nil, unlike
	}
	return doc, nil
}

// stageCommit applies sys.stage.commit: it publishes the staged documents at one
// revision. The state must still be the one with which the archive was compared, and
// the result must have the expected digest.
func (ch *change) stageCommit(c mutation.StageCommit) error {
	if err := ch.checkStage(c.Stage); err != nil {
		return err
	}

	now := ch.Counters().Revision
	if c.Expect != nil {
		if err := Expected(now, *c.Expect); err != nil {
			return err
		}
	}
	if now != c.Base { // the leader compares again
		return fmt.Errorf("the state is at revision %d, not at %d, with which the archive was compared: %w", now, c.Base, errStale)
	}

	docs := 0
	for s := range ch.StagedDocs() {
		docs++
		if s.Doc != nil && s.Doc.Revision > max(ch.Counters().Revision, c.Revision) {
			return store.Errorf(store.CodeIntegrity, "%s is staged at revision %d, above the archive's, %d; nothing was changed", s.Path, s.Doc.Revision, c.Revision)
		}
	}

	rollback := ch.Savepoint()
	if err := ch.checkStageRevoked(c.Reinstate); err != nil {
		rollback()
		return err
	}
	ch.CommitStage()
	if got := ch.DataDigest(); got != c.Digest {
		rollback()
		return store.Errorf(store.CodeIntegrity, "the staged documents come to digest %s, not %s; nothing was changed", got, c.Digest)
	}

	counters := ch.Counters()
	counters.Revision = max(counters.Revision, c.Revision) // the command itself adds one
	ch.SetCounters(counters)
	ch.modified = true
	ch.unnamed = docs // there may be too many names for the result
	return nil
}

// Expected returns an error if the state is not at the revision at which the caller
// wants to replace it.
func Expected(now, want uint64) error {
	if now == want {
		return nil
	}
	return store.Errorf(store.CodeConflict, "the state is at revision %d, not %d; nothing was changed", now, want).
		WithHint("see what would be lost with: cpctl restore FILE --dry-run")
}

// stageAbort applies sys.stage.abort: it drops the open stage.
func (ch *change) stageAbort(a mutation.StageAbort) error {
	if err := ch.checkStage(a.Stage); err != nil {
		return err
	}

	ch.DropStage()
	return nil
}

// checkStage checks that the stage with this id is open.
func (ch *change) checkStage(id string) error {
	if open := ch.OpenStage(); open == nil || open.ID != id {
		return store.Errorf(store.CodeConflict, "%s", fmt.Sprintf("the upload %s is no longer open: another leader was elected in the meantime; nothing was changed", id))
	}
	return nil
}
