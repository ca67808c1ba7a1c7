package store

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// A plan has a difference for each changed document, so a difference must retain only the values that it shows.
func TestDifferenceDoesNotRetainItsDocuments(t *testing.T) {
	const count, documentSize = 200, 50_000
	document := func(name string) []byte {
		return fmt.Appendf(nil, `{"client_name":%q,"description":%q}`, name, strings.Repeat("x", documentSize))
	}
	liveHeap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}

	before := liveHeap()
	var differences []FieldDifference
	for range count {
		fields, err := Difference(document("old"), document("new"))
		if err != nil {
			t.Fatal(err)
		}
		differences = append(differences, fields...)
	}
	retained := liveHeap() - before
	runtime.KeepAlive(differences)

	if len(differences) != count {
		t.Fatalf("got %d differences, want %d", len(differences), count)
	}
	if most := int64(count * documentSize / 4); retained > most {
		t.Errorf("the differences retain %d bytes, want at most %d", retained, most)
	}
}
