package complete

import (
	"encoding/base64"

	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// NeedsRecord finds out whether a change requires raising the cluster level so that its revocations
// can be recorded. If so, it returns the name of an affected object. It returns "" if the change
// has nothing to record, or if the level is already high enough. An entry of docs without bytes
// stands for a deletion.
func NeedsRecord(img *store.Image, docs []mutation.StageDoc, by revocation.Change) string {
	if Level(img) >= revocation.Level {
		return ""
	}

	for _, d := range docs {
		var next *store.Doc
		if d.Bytes != nil {
			next = &store.Doc{Path: d.Path, Bytes: d.Bytes}
		}
		if ended, _ := revocation.Ended(img.Get(d.Path), next, by); len(ended) > 0 {
			ref, _ := store.ParsePath(d.Path) // the image has a document at this path
			return ref.String()
		}
	}
	return ""
}

// NeedsRecord calls the function [NeedsRecord] with the documents that this request changes.
func (c *Completion) NeedsRecord(img *store.Image) string {
	if Level(img) >= revocation.Level {
		return ""
	}

	var docs []mutation.StageDoc
	for _, m := range c.Command.Mutations {
		docs = append(docs, mutation.StageDoc{Path: m.Ref().Path(), Bytes: m.Payload})
		if m.Kind == mutation.TenantDelete {
			docs = append(docs, mutation.StageDoc{Path: store.KeysetPath(m.Tenant)})
			for client := range img.Scan("tenants/" + m.Tenant + "/clients/") {
				docs = append(docs, mutation.StageDoc{Path: client.Path})
			}
		}
	}
	return NeedsRecord(img, docs, revocation.Change{Time: c.Command.Time, Actor: c.Command.Actor})
}

// SaltOf derives the salt for hashing a client secret from the secret's mark.
//
// The mark is a keyed digest of the tenant, the client id and the secret, so it is as unique and
// unpredictable as a random salt. Unlike a random salt, it gives a secret the same hash each time
// a client receives it, and a revocation therefore also matches hashes in older exports and archives.
func SaltOf(mark string) (salt [16]byte) {
	b, _ := base64.RawURLEncoding.DecodeString(mark) // a mark is 16 bytes in this encoding
	copy(salt[:], b)
	return salt
}
