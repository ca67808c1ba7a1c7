package prepare

import (
	"encoding/json"
	"slices"

	"github.com/cpctl/cpctl/internal/state/lookalike"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// outdatedLookalike returns the ID of the current cluster key, and a function that reports whether a lookalike of
// an encrypted value names another. The applier rejects a document with such a value, but only after the first rekey.
func outdatedLookalike(img *store.Image) (keyID string, isOutdated func(lookalike.Field) bool) {
	var found mutation.Found
	everRotated := img.Get(applier.RekeyPath) != nil && img.System(applier.ClusterPath, &found)
	return found.KeyID, func(l lookalike.Field) bool { return everRotated && l.Value.KeyID != found.KeyID }
}

// lookalikeErrors reports the lookalikes of encrypted values that document b adds to its stored version, was. Each
// would add its key_id to the manifest of every archive. It also reports stored ones that the applier would reject.
func lookalikeErrors(img *store.Image, path string, was, b []byte) (errs []store.Field) {
	lookalikes := lookalike.Find(path, b)
	if len(lookalikes) == 0 {
		return nil
	}

	stored := map[store.Sealed]bool{}
	for _, l := range lookalike.Find(path, was) {
		stored[l.Value] = true
	}
	_, isOutdated := outdatedLookalike(img)
	for _, l := range lookalikes {
		if !stored[l.Value] || isOutdated(l) {
			errs = append(errs, store.Field{Path: l.Path, Message: "looks like a value that the cluster has encrypted; remove or rename it"})
		}
	}
	return errs
}

// checkRevokedClaims refuses the claims of a session revocation if they have the form of an encrypted value. When the
// tenant is deleted, they move to a system document, where any object of that form counts and nobody can remove it.
func checkRevokedClaims(claims map[string]string) error {
	b, _ := json.Marshal(claims) // cannot fail
	if len(store.SealedIn(store.SystemPrefix, b)) > 0 {
		return store.Errorf(store.CodeInvalid, "these claims look like a value that the cluster has encrypted; add or remove a claim")
	}
	return nil
}

// RelabelArchived returns an archived document in which the lookalikes of encrypted values name the current cluster
// key, as they would after a rekey. It returns nil if the applier accepts the document as it is.
func RelabelArchived(img *store.Image, path string, doc []byte) ([]byte, error) {
	lookalikes := lookalike.Find(path, doc)
	if len(lookalikes) == 0 {
		return nil, nil
	}
	keyID, isOutdated := outdatedLookalike(img)
	if !slices.ContainsFunc(lookalikes, isOutdated) {
		return nil, nil
	}

	var meta store.Meta
	if err := json.Unmarshal(doc, &meta); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "%s: %v", path, err)
	}
	payload, err := lookalike.Relabel(doc, keyID)
	if err != nil {
		return nil, err
	}
	return store.Stamp(payload, meta.CreateRevision, meta.Revision)
}
