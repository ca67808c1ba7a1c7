package load

import (
	"bytes"

	"github.com/cpctl/cpctl/pkg/store"
)

// checkFiles checks the files of an idle node: each must be valid, each JWKS
// must match its keyset, and together they must have the given digest.
func checkFiles(found *Findings, files map[string][]byte, digest string) {
	tx := store.NewImage().Begin()
	for path, b := range files {
		v, err := store.DecodeDoc(path, b)
		if err == nil {
			err = tx.Load(path, b)
		}
		if err != nil {
			found.Add(Torn, "%s is not whole: %v\n%.200q", path, err, b)
			continue
		}
		if ks, ok := v.(*store.Keyset); ok && !bytes.Equal(files[store.JWKSPath(ks.Tenant)], store.JWKSOf(ks)) {
			found.Add(Torn, "the public set of %s is not that of its keyset", ks.Tenant)
		}
	}
	if img, _ := tx.Freeze(1, 1); img.DataDigest() != digest {
		found.Add(Torn, "the files have digest %s, the state has %s", img.DataDigest(), digest)
	}
}
