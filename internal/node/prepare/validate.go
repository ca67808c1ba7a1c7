package prepare

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxDocuments limits the documents in a state. An archive may hold twice as many. Only tests change it.
var maxDocuments = 8_000_000

const (
	// tenantDocuments is the number of documents that count for a tenant: tenant.json, keyset.json and jwks.json.
	tenantDocuments = 3

	// sizeReserve is the room, in bytes, for the revision numbers that the applier adds.
	sizeReserve = 64

	// rotationReserve is the number of bytes that a key import must leave free in a keyset
	// document, so that the keys can still be rotated. Each rotated key takes less than 1 KiB.
	rotationReserve = 24 << 10
)

// ValidateStaged validates documents before they enter the log. Every document must pass through it: the
// applier checks few fields, and other versions could not read an archive with invalid ones. Errors
// that the stored document already has are ignored, so that they do not block other changes.
func ValidateStaged(img *store.Image, docs []mutation.StageDoc) error {
	var errs []store.Field
	for _, d := range docs {
		if d.Bytes == nil {
			continue
		}
		ref, err := store.ParsePath(d.Path)
		if err != nil {
			return store.Errorf(store.CodeInvalid, "%v", err)
		}
		_, found := newErrors(img, ref, d.Bytes)
		if len(docs) == 1 && len(found) > 0 {
			return store.Invalid(ref.String(), found)
		}
		for _, f := range found {
			f.Object = ref.String()
			errs = append(errs, f)
		}
	}
	if len(errs) > 0 {
		return store.Invalid("the change", errs[:min(len(errs), mutation.MaxListed)])
	}
	return cmp.Or(CheckLevel(img, docs), checkCount(img, docs, maxDocuments))
}

// CheckLevel returns an error if a document has a field that some member may not know yet.
func CheckLevel(img *store.Image, docs []mutation.StageDoc) error {
	level := max(Level(img), mutation.BaseLevel)
	if level >= mutation.Level {
		return nil
	}
	for _, d := range docs {
		ref, _ := store.ParsePath(d.Path)
		if doc, err := DecodeStored(ref, d.Bytes); err == nil {
			if needed, field := store.LevelOf(doc); needed > level {
				return mutation.NeedsLevel(field+" of "+ref.String(), needed)
			}
		}
	}
	return nil
}

// DecodeStored decodes a stored or archived document without validating it. It returns a *store.Tenant,
// *store.Client, *store.Scope or *store.Keyset.
func DecodeStored(ref store.Ref, b []byte) (any, error) {
	doc := &store.Doc{Path: ref.Path(), Bytes: b}
	switch ref.Kind {
	case kinds.Tenant:
		return store.Stored[store.Tenant](doc)
	case kinds.Client:
		return store.Stored[store.Client](doc)
	case kinds.Scope:
		return store.Stored[store.Scope](doc)
	}
	return store.Stored[store.Keyset](doc)
}

// checkCount returns an error if creating docs would leave the state with too many documents. The
// parameter most is the limit. A tenant's keys count from its creation, so that every tenant can get them.
func checkCount(img *store.Image, docs []mutation.StageDoc, most int) error {
	n := img.Counts()
	total := tenantDocuments*n.Tenants + n.Clients + n.Scopes
	created := 0
	for _, d := range docs {
		if d.Bytes == nil || img.Get(d.Path) != nil {
			continue
		}
		switch ref, _ := store.ParsePath(d.Path); ref.Kind {
		case kinds.Tenant:
			created += tenantDocuments
		case kinds.Client, kinds.Scope:
			created++
		}
	}
	if created > 0 && total+created > most {
		return store.Errorf(store.CodeRefused, "the cluster would exceed the limit of %d objects; nothing was changed", most).
			WithHint("delete unused tenants, clients or scopes, or create another cluster")
	}
	return nil
}

// newErrors returns the validation errors of document b that its stored version does not have, and
// the decoded document if b is entirely valid.
func newErrors(img *store.Image, ref store.Ref, b []byte) (decoded any, errs []store.Field) {
	path := ref.Path()
	var was []byte
	if d := img.Get(path); d != nil {
		was = d.Bytes
	}

	// 1. Check the size.
	most := store.DocumentLimit(ref.Kind) - sizeReserve
	if len(b) > most {
		if len(b) <= len(was) {
			return nil, lookalikeErrors(img, path, was, b)
		}
		return nil, []store.Field{{Message: tooLarge(ref, len(b), most)}}
	}

	// 2. Check the fields.
	decoded, err := store.DecodeDoc(path, b)
	errs = fieldErrors(err)
	if len(errs) > 0 && was != nil {
		_, err := store.DecodeDoc(path, was)
		before := fieldErrors(err)
		errs = slices.DeleteFunc(errs, func(f store.Field) bool { return slices.Contains(before, f) })
	}

	// 3. Check the name of a new scope. HTTP clients resolve "." and ".." in its URL, and would send
	// their requests to the list of scopes or to the tenant.
	if was == nil && (ref.Name == "." || ref.Name == "..") {
		return nil, append(errs, store.Field{Path: "name", Message: `must not be "." or "..", which cannot be used in a URL`})
	}

	// 4. Check the public keys.
	if next, ok := decoded.(*store.Keyset); ok && len(errs) == 0 {
		errs = jwksErrors(img.Get(path), next)
	}

	// 5. Check for lookalikes of encrypted values, unless the same values are invalid anyway.
	if len(errs) == 0 {
		errs = lookalikeErrors(img, path, was, b)
	}
	return decoded, errs
}

// tooLarge returns the message for an oversized document.
func tooLarge(ref store.Ref, size, most int) string {
	why := "shorten its settings, lists and annotations"
	if ref.Kind == kinds.Keyset {
		why = "import keys without their certificates, or wait until retiring keys have expired"
	}
	return fmt.Sprintf("would have %d bytes; at most %d are allowed: %s", size, most, why)
}

// fieldErrors returns the field errors in err, except those for server-managed times and revisions.
func fieldErrors(err error) []store.Field {
	if err == nil {
		return nil
	}
	var invalid *store.Error
	if !errors.As(err, &invalid) || len(invalid.Fields) == 0 {
		return []store.Field{{Message: err.Error()}}
	}
	return slices.DeleteFunc(slices.Clone(invalid.Fields), func(f store.Field) bool {
		return f.Path == "created_at" || f.Path == "create_revision"
	})
}

// jwksErrors validates the jwks.json entries of the new keys in next.
func jwksErrors(stored *store.Doc, next *store.Keyset) []store.Field {
	known := map[string]bool{}
	if stored != nil {
		before, err := store.Stored[store.Keyset](stored)
		if err != nil {
			return fieldErrors(err)
		}
		for _, k := range before.All() {
			known[k.KID] = true
		}
	}

	var errs []store.Field
	for _, k := range next.All() {
		if known[k.KID] || k.State == store.KeyRevoked {
			continue
		}
		one := &store.Keyset{Tenant: next.Tenant, Keys: []store.Key{*k}}
		_, err := store.DecodeDoc(store.JWKSPath(next.Tenant), store.JWKSOf(one))
		for _, f := range fieldErrors(err) {
			f.Path = strings.Replace(f.Path, "keys[0]", "keys."+k.KID, 1)
			errs = append(errs, f)
		}
	}
	return errs
}
