package histories

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// Label is the key of the label that identifies a document's last write.
const Label = "op"

// Labels returns a patch that sets [Label] to value.
func Labels(value string) map[string]any {
	return map[string]any{"labels": map[string]string{Label: value}}
}

// Seen parses a document from a published file or a response.
func Seen(b []byte) (Doc, error) {
	var d struct {
		UID      string            `json:"uid"`
		Created  uint64            `json:"create_revision"`
		Revision uint64            `json:"revision"`
		Labels   map[string]string `json:"labels"`
		Keys     []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(b, &d); err != nil {
		return Doc{}, err
	}
	return Doc{There: true, Revision: d.Revision, Value: d.Labels[Label], Keys: len(d.Keys), Created: d.Created, UID: d.UID}, nil
}

// Files parses a node's files, by path. It skips each JWKS, which is derived
// from a keyset and has no revision.
func Files(files map[string][]byte) (map[string]Doc, error) {
	docs := map[string]Doc{}
	for path, b := range files {
		if path == store.JWKSPath(tenantOf(path)) {
			continue
		}
		d, err := Seen(b)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		docs[path] = d
	}
	return docs, nil
}

// tenantOf is the slug in the path of a document.
func tenantOf(path string) string {
	parts := strings.SplitN(path, "/", 3)
	return parts[min(1, len(parts)-1)]
}

// Archived returns an archive's documents by path, and its request table by ID.
func Archived(img *store.Image) (docs map[string]Doc, requests map[string]*store.Record, err error) {
	files := map[string][]byte{}
	for _, tree := range []string{"tenants/", "keys/"} {
		for d := range img.Scan(tree) {
			files[d.Path] = d.Bytes
		}
	}
	requests = map[string]*store.Record{}
	for r := range img.Requests() {
		requests[r.ID] = r
	}
	docs, err = Files(files)
	return docs, requests, err
}
