//go:build integration

package sequence

import (
	"regexp"
	"strings"

	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// The functions in this file follow an ordinary write with one that no archive could hold. The cluster should refuse
// it, so the model ignores it. Otherwise, the next saved archive violates a rule.

// lookalike returns a JSON field that has the form of an encrypted value.
func lookalike(w *world) string {
	keyID := pick(w, "other", strings.Repeat("k", 2000))
	return `"` + pick(w, "private_key", "sealed") + `":{"enc":"x","key_id":"` + keyID + `","nonce":"x","ciphertext":"x"}`
}

func (w *world) tryLookalikeInTenant() {
	field := lookalike(w)
	w.read("tenant update %s --set server_metadata=%s", w.tenant, pick(w, `{`+field+`}`, `{"vendor":[{`+field+`}]}`))
}

func (w *world) tryLookalikeInClient() {
	const key = `"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"`
	w.read(`client update %s -t %s --set jwks={"keys":[{%s,%s}]}`, w.client, w.tenant, key, lookalike(w))
}

func (w *world) tryTrustInUpperCase(t *trust, flags string) {
	w.read("trust create %s %s", strings.ToUpper(t.name), flags)
}

var clusterKeyID = regexp.MustCompile(`^[0-9a-f]{16}$`)

// checkArchive checks for what makes an archive grow without bound, or unreadable for earlier versions.
func checkArchive(archive *snapshot.Contents) {
	for _, id := range archive.Manifest.SealKeyIDs {
		if !clusterKeyID.MatchString(id) {
			panic(&violation{savedState, "the archive's seal_key_ids has text from a caller: " + id[:min(len(id), 40)]})
		}
	}
	seen := map[string]bool{}
	for doc := range archive.Image.Scan(store.SystemPrefix) {
		name := strings.ToLower(doc.Path)
		if seen[name] {
			panic(&violation{savedState, "the archive has two files that differ only in case: " + name})
		}
		seen[name] = true
	}
}

// finish ends a sequence by saving and reading an archive, because steps that only read may also change the state.
func (w *world) finish() {
	if w.violation == nil {
		defer w.catchViolation()
		w.saveAndRead()
	}
}
