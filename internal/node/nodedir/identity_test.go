package nodedir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// FuzzNodeFile checks that node.json is either rejected or survives a round trip.
func FuzzNodeFile(f *testing.F) {
	for _, id := range []Identity{{FormatVersion: "1.0", NodeID: "a", Name: "n1", ClusterID: "c", Generation: 1, Phase: PhaseMember}, {FormatVersion: "2.0"}} {
		b, err := encodeRecord(id)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte(`{"format_version":"1.0","node_id":"a","name":"n1","cluster_id":"c","generation":1,"phase":"member"}`))
	f.Add([]byte(`null`))
	dir := &Dir{Path: f.TempDir(), Disk: disk.Real{}}
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := os.WriteFile(filepath.Join(dir.Path, "node.json"), b, 0o600); err != nil {
			t.Fatal(err)
		}
		id, err := dir.Load()
		if err != nil {
			return
		}
		if id == nil {
			t.Fatalf("%q is taken for no file", b)
		}
		if err := dir.Save(id); err != nil {
			t.Fatalf("%q was read and cannot be saved: %v", b, err)
		}
		if again, err := dir.Load(); err != nil || *again != *id {
			t.Fatalf("%q is read as %+v, saved, read again as %+v, %v", b, id, again, err)
		}
	})
}
