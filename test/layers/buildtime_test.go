package layers_test

import (
	"bytes"
	"os"
	"slices"
	"testing"
)

// Each instantiation of btree.Map adds seconds to a cold build. See treesOf in pkg/store.
func TestBTreesAreInstantiatedOnlyWhereTheyAreImported(t *testing.T) {
	for _, p := range product(t) {
		compiled, err := os.ReadFile(p.Export)
		if err != nil {
			t.Fatal(err)
		}

		instantiates := bytes.Contains(compiled, []byte("btree.(*Map["))
		if imports := slices.Contains(p.Imports, "github.com/tidwall/btree"); instantiates != imports {
			t.Errorf("%s: instantiates btree.Map: %t, imports it: %t; does an inlined function use the trees?", p.local(), instantiates, imports)
		}
	}
}
