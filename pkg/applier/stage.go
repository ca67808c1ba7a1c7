package applier

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cpctl/cpctl/internal/base/parallel"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// stageBegin applies sys.stage.begin, which opens a stage. A stage collects the documents of a
// restore or large change over several log entries, so that they can be committed at once.
func (ex *execution) stageBegin(b mutation.StageBegin) error {
	if open := ex.OpenStage(); open != nil {
		return store.Errorf(store.CodeConflict, "another restore is in progress, started at %s by %s",
			open.Since, open.Actor).
			WithHint("wait for it to finish, then try again")
	}
	return ex.BeginStage(store.Stage{ID: b.Stage, Actor: ex.Actor, Since: ex.Time})
}

// stagePut applies sys.stage.put, which validates documents and adds them to the open stage.
func (ex *execution) stagePut(p mutation.StagePut) error {
	if err := ex.checkStage(p.Stage); err != nil {
		return err
	}

	needsPackedLevel := p.Packed != nil || p.Complete
	if needsPackedLevel && ex.Level < mutation.PackedLevel {
		return store.Errorf(store.CodeRefused, "uploading objects in packed form requires cluster level %d",
			mutation.PackedLevel)
	}
	docs, err := p.Documents()
	if err != nil {
		return store.Errorf(store.CodeInvalid, "%v", err)
	}

	staged := make([]store.Staged, len(docs))
	err = parallel.Each(len(docs), 32, func(i int) (err error) {
		d := docs[i]
		switch {
		case p.Complete && d.Bytes != nil: // the leader validated it; decode it when its revisions are set
			staged[i] = store.Staged{Path: d.Path, Doc: &store.Doc{Path: d.Path, Bytes: d.Bytes}}
			_, err = store.ParsePath(d.Path)
		case p.Packed != nil:
			d.Bytes = bytes.Clone(d.Bytes) // don't let one document keep the whole batch in memory
			staged[i], err = ex.checkStaged(d)
		default:
			staged[i], err = ex.checkStaged(d)
		}
		return err
	})
	if err != nil {
		return err
	}

	size := ex.StageBytes()
	for _, d := range docs {
		size += int64(len(d.Bytes))
	}
	if size > store.MaxStage {
		return store.Errorf(store.CodeRefused, "the change is too large: its objects must not exceed %d MiB in total",
			store.MaxStage>>20)
	}

	for _, s := range staged {
		ex.Stage(s)
	}
	return nil
}

// checkStaged validates a single document, or only its path if it is a deletion, and converts it
// to the store's representation. It is called concurrently, so it must not modify ex.
func (ex *execution) checkStaged(d mutation.StageDoc) (s store.Staged, err error) {
	s.Path = d.Path
	if d.Bytes == nil {
		if _, err := store.ParsePath(d.Path); err != nil {
			return s, store.Errorf(store.CodeInvalid, "%v", err)
		}
		return s, nil
	}

	decoded, err := store.DecodeDoc(d.Path, d.Bytes)
	if errors.Is(err, store.ErrNewer) {
		return s, err
	}
	if err != nil && ex.Level < storedLevel {
		return s, err
	}
	if err == nil {
		if level, member := store.LevelOf(decoded); level > ex.Level {
			return s, store.Errorf(store.CodeRefused, "%s uses %s, which requires cluster level %d",
				d.Path, member, level)
		}
	}
	if id := ex.unknownSealKey(d.Path, d.Bytes); id != "" {
		return s, store.Errorf(store.CodeConflict,
			"%s is encrypted with cluster key %s, which has since been retired; nothing was changed", d.Path, id)
	}
	if err != nil {
		s.Doc, err = storedDoc(d, err)
		return s, err
	}
	s.Doc, err = store.NewDocOf(d.Path, d.Bytes, decoded)
	return s, err
}

// storedLevel is the first cluster level at which any document from an archive can be staged, even
// one that fails the validation applied to requests. The leader still validates the documents that
// a request modifies.
const storedLevel = 3

// storedDoc leniently decodes a document that failed request validation with validationErr. It
// returns validationErr if the document cannot be decoded or does not match its path.
func storedDoc(d mutation.StageDoc, validationErr error) (*store.Doc, error) {
	ref, err := store.ParsePath(d.Path)
	if err != nil {
		return nil, validationErr
	}
	doc, err := store.NewDoc(d.Path, d.Bytes)
	if err != nil {
		return nil, validationErr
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
			return nil, validationErr
		}
		named.Tenant = ks.Tenant
	}
	if named != ref {
		return nil, validationErr
	}
	return doc, nil
}

// stageCommit applies sys.stage.commit, which commits all staged documents at one revision. The
// state must not have changed since the leader compared it with the archive, and the result must
// have the expected digest.
func (ex *execution) stageCommit(c mutation.StageCommit) error {
	if err := ex.checkStage(c.Stage); err != nil {
		return err
	}

	now := ex.Counters().Revision
	if c.Expect != nil {
		if err := Expected(now, *c.Expect); err != nil {
			return err
		}
	}
	if now != c.Base { // the state changed; the leader will compare it with the archive again
		return fmt.Errorf("the cluster is at revision %d, but the archive was compared with revision %d: %w",
			now, c.Base, errStale)
	}

	docs := 0
	for s := range ex.StagedDocs() {
		docs++
		if s.Doc != nil && s.Doc.Revision > max(ex.Counters().Revision, c.Revision) {
			return store.Errorf(store.CodeIntegrity,
				"%s has revision %d, which is higher than the archive's revision %d; nothing was changed",
				s.Path, s.Doc.Revision, c.Revision)
		}
	}

	rollback := ex.Savepoint()
	if err := ex.checkStageRevoked(c.Reinstate); err != nil {
		rollback()
		return err
	}
	ex.CommitStage()
	if got := ex.DataDigest(); got != c.Digest {
		rollback()
		return store.Errorf(store.CodeIntegrity,
			"the restored objects have digest %s, expected %s; nothing was changed", got, c.Digest)
	}

	counters := ex.Counters()
	counters.Revision = max(counters.Revision, c.Revision) // the restore then gets the next revision after this one
	ex.SetCounters(counters)
	ex.modified = true
	ex.unnamed = docs // report only the count, because there may be too many names to list
	return nil
}

// Expected compares the current revision (the parameter now) with the revision that the caller of a
// restore expects (want). It returns a conflict error if they differ.
func Expected(now, want uint64) error {
	if now == want {
		return nil
	}
	return store.Errorf(store.CodeConflict, "the cluster is at revision %d, expected %d; nothing was changed",
		now, want).
		WithHint("to see which changes would be lost: cpctl restore FILE --dry-run")
}

// stageAbort applies sys.stage.abort, which discards the documents staged for a restore or apply.
func (ex *execution) stageAbort(a mutation.StageAbort) error {
	if err := ex.checkStage(a.Stage); err != nil {
		return err
	}

	ex.DropStage()
	return nil
}

// checkStage returns an error unless id identifies the open stage (the multi-entry upload of
// documents that is in progress).
func (ex *execution) checkStage(id string) error {
	if open := ex.OpenStage(); open == nil || open.ID != id {
		return store.Errorf(store.CodeConflict,
			"upload %s was canceled because a new leader was elected; nothing was changed", id)
	}
	return nil
}
