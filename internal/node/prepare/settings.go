package prepare

import (
	"errors"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// mergePatch returns the request's changes as a merge patch for the document base. The elements in
// fields are set before those that the request itself sets.
func (r *PendingRequest) mergePatch(ref store.Ref, base []byte, fields ...store.Element) ([]byte, error) {
	if err := r.checkOwnerKept(ref, base); err != nil {
		return nil, err
	}
	patch, err := store.Amend(base, r.patch(), append(fields, r.Request.Set...), r.Request.Add, r.Request.Remove)
	if invalid, ok := errors.AsType[*store.Error](err); ok { // Amend does not know the object's name
		return nil, store.Invalid(ref.String(), invalid.Fields)
	}
	return patch, err
}

// amend is like mergePatch, but also encrypts secret settings. doc is the stored document, or nil.
func (r *PendingRequest) amend(img *store.Image, ref store.Ref, doc *store.Doc, base []byte, fields ...store.Element) ([]byte, error) {
	patch, err := r.mergePatch(ref, base, fields...)
	if err != nil || len(store.SecretTexts(patch)) == 0 {
		return patch, err
	}
	key, err := r.completer.Keys.SealingKey(img)
	if err != nil {
		return nil, err
	}
	return SealSettings(ref, patch, doc, key)
}

// SealSettings encrypts the secret settings in a merge patch. current is the stored document, or
// nil. The existing ciphertext is kept in two cases: if the plaintext is unchanged, so that
// reapplying a manifest is a no-op, and if the plaintext is empty, so that a diff does not need the
// secrets.
func SealSettings(ref store.Ref, patch []byte, current *store.Doc, key pki.ClusterKey) ([]byte, error) {
	var before []byte
	if current != nil {
		before = current.Bytes
	}
	return store.SealSettings(patch, before, func(path []string, text string, now *store.Sealed) (store.Sealed, error) {
		label := SettingLabel(ref, path)
		if now != nil {
			plain, err := key.Open(*now, label...)
			if text == "" || (err == nil && string(plain) == text) {
				return *now, nil
			}
		}
		return key.Seal([]byte(text), label...)
	})
}

// SettingLabel returns the label that binds an encrypted setting to its document and path.
// Decryption fails with any other label.
func SettingLabel(ref store.Ref, path []string) []string {
	return append([]string{"cpctl setting", ref.Tenant, ref.Name}, path...)
}
