package applier

import (
	"errors"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/parallel"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// replacement holds the old and new versions of one document in a sys.change.
type replacement struct {
	ref      store.Ref
	old, now *store.Doc // old is nil for a creation, now is nil for a deletion
}

// changeDocuments applies sys.change, which writes many documents atomically at one revision. Only
// the final state is validated, so the documents may depend on each other.
func (ex *execution) changeDocuments(c mutation.Change) error {
	docs, err := ex.documentsOf(&c)
	if err != nil {
		return err
	}
	paths := make([]string, len(docs))
	for i, d := range docs {
		paths[i] = d.Path
	}
	if ex.DigestOf(paths) != c.Before { // the documents have changed since the change was computed
		return errStale
	}
	if err := ex.replaceDocuments(docs); err != nil {
		return err
	}

	if c.Stage != "" {
		ex.DropStage()
	}
	return nil
}

// CheckDocuments performs a dry run of a sys.change that was computed from img. It returns the
// reason the change would be rejected, or nil. The caller must already have validated each
// document individually.
func CheckDocuments(img *store.Image, c *mutation.Command, docs []mutation.StageDoc) *store.Error {
	tx := img.Overlay()
	ex := &execution{Tx: tx, Command: c, revision: tx.Counters().Revision + 1, checkOnly: true}
	wanted := make([]store.Staged, len(docs))
	for i, d := range docs {
		wanted[i].Path = d.Path
		if d.Bytes != nil {
			wanted[i].Doc = &store.Doc{Path: d.Path, Bytes: d.Bytes}
		}
	}

	err := ex.replaceDocuments(wanted)
	if err == nil || errors.Is(err, errStale) {
		return nil
	}
	var refusal *store.Error
	if !errors.As(err, &refusal) {
		refusal = store.Errorf(store.CodeInternal, "%v", err)
	}
	return refusal
}

// replaceDocuments writes docs and validates the resulting state. It rolls back on error.
func (ex *execution) replaceDocuments(docs []store.Staged) error {
	// 1. Write all documents.
	replaced := make([]replacement, len(docs))
	errs := make([]error, len(docs))
	parallel.Parts(len(docs), 256, func(_, from, to int) {
		for i := from; i < to; i++ {
			replaced[i], errs[i] = ex.prepareReplacement(docs[i])
		}
	})
	for _, err := range errs {
		if err != nil {
			return err // the first error in document order, so that all nodes agree
		}
	}

	before := ex.captureBaseline(replaced)
	rollback := ex.Savepoint()
	err := ex.putAll(replaced)

	// 2. Validate the resulting state.
	if err == nil {
		err = ex.validateChange(replaced, before)
	}
	if err != nil {
		rollback()
		return err
	}

	for _, r := range replaced {
		ex.recordChange(r.ref)
	}
	return nil
}

// documentsOf returns the documents of a change, sorted by path.
func (ex *execution) documentsOf(c *mutation.Change) ([]store.Staged, error) {
	var docs []store.Staged
	if c.Stage == "" {
		for _, d := range c.Docs {
			doc, err := ex.checkStaged(d)
			if err != nil {
				return nil, err
			}
			docs = append(docs, doc)
		}
		return docs, nil
	}

	if err := ex.checkStage(c.Stage); err != nil {
		return nil, err
	}

	for s := range ex.StagedDocs() {
		docs = append(docs, *s)
	}
	return docs, nil
}

// prepareReplacement pairs d with the current document at its path and sets d's revisions.
func (ex *execution) prepareReplacement(d store.Staged) (replacement, error) {
	ref, err := store.ParsePath(d.Path)
	if err != nil {
		return replacement{}, store.Errorf(store.CodeInvalid, "%v", err)
	}
	if ref.Kind == kinds.JWKS {
		return replacement{}, store.Errorf(store.CodeInternal,
			"%s is generated from its keyset and cannot be changed directly", d.Path)
	}

	r := replacement{ref: ref, old: ex.Get(d.Path)}
	if d.Doc == nil {
		return r, nil
	}
	r.now, err = ex.stampDocument(d.Doc, r.old)
	return r, err
}

// repository returns the repository that holds ref, and the object's name within it.
func (ex *execution) repository(ref store.Ref) (in store.Repository, name string) {
	switch ref.Kind {
	case kinds.Tenant:
		return ex.Tenants(), ref.Tenant
	case kinds.Client:
		return ex.Clients(ref.Tenant), ref.Name
	case kinds.Scope:
		return ex.Scopes(ref.Tenant), ref.Name
	}
	return ex.Keys(ref.Tenant), ref.Tenant
}

func (ex *execution) putAll(replaced []replacement) error {
	for _, r := range replaced {
		in, name := ex.repository(r.ref)
		switch {
		case r.now != nil:
			if err := in.Upsert(r.now); err != nil {
				return err
			}
		case r.old != nil:
			if err := in.Delete(name); err != nil {
				return err
			}
		}
	}
	return nil
}
