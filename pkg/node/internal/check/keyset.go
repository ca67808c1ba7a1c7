package check

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// PublishedKeySet reads a tenant's JWKS from the published files in dir.
func PublishedKeySet(dir, tenant string) (*cluster.KeySet, error) {
	if err := store.CheckKeysetOwner(tenant); err != nil { // validate before using it in a path
		return nil, store.Errorf(store.CodeInvalid, "%v", err)
	}
	b, err := os.ReadFile(filepath.Join(dir, "data", "keys", tenant, "jwks.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return &cluster.KeySet{JWKS: json.RawMessage(`{"keys":[]}`)}, nil
	}
	if err != nil {
		return nil, store.Errorf(store.CodeUnavailable, "%v", err)
	}
	if !json.Valid(b) {
		return nil, store.Errorf(store.CodeIntegrity, "the file jwks.json of tenant %q is damaged", tenant).WithHint("repair it with: cpctl cluster check --repair")
	}
	return &cluster.KeySet{JWKS: b}, nil
}
