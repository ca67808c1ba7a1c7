package snapshot

import (
	"bytes"
	"errors"
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

// fuzzLimits bound the cost of each fuzz input.
var fuzzLimits = Limits{Total: 4 << 20, Member: 1 << 20, Members: 200}

// FuzzArchive reads untrusted compressed archives. Memory use must stay within the
// limits, and an accepted archive must round-trip.
func FuzzArchive(f *testing.F) {
	old, err := os.ReadFile("testdata/format-1.0.tgz")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(old)
	for _, img := range []*store.Image{store.NewImage(), small(f), sample(f)} {
		f.Add(pack(f, img))
	}
	list := parts(f, old)
	f.Add(bomb(f, list[:1], "tenants/zz/tenant.json", ' ', 1<<20, 1))
	f.Add(bomb(f, list[:len(list)-1], sumsName, '0', 1<<20, 1))
	f.Add(gzipHeader)
	f.Fuzz(func(t *testing.T, packed []byte) {
		var c *Contents
		spent := spentOn(func() { c, err = Read(bytes.NewReader(packed), fuzzLimits) })
		// Allow for fixed buffers, plus a multiple of the unpacked size for bytes,
		// documents and indexes.
		if most := uint64(4<<20 + 8*fuzzLimits.Total); spent > most {
			t.Fatalf("%d bytes were allocated for an archive of %d, at most %d are allowed", spent, len(packed), most)
		}
		if err != nil {
			require.Nil(t, c, "contents of a refused archive")
			if !errors.Is(err, store.ErrIntegrity) && !errors.Is(err, store.ErrNewer) {
				t.Fatalf("Read = %v, want ErrIntegrity or ErrNewer", err)
			}
			return
		}
		var once, twice bytes.Buffer
		if err := Write(&once, c.Image, c.Manifest.ClusterID); err != nil {
			t.Fatalf("accepted, and cannot be written: %v", err)
		}
		again, err := Read(bytes.NewReader(once.Bytes()), Limits{})
		require.NoError(t, err, "read the rewritten archive")
		require.Equal(t, c.Image.StateDigest(), again.Image.StateDigest(), "digest of the rewritten archive")
		require.Equal(t, c.Manifest.Index, again.Manifest.Index, "index of the rewritten archive")
		require.NoError(t, Write(&twice, again.Image, again.Manifest.ClusterID))
		require.Equal(t, once.Bytes(), twice.Bytes(), "the same state must be written as the same bytes")
	})
}

// FuzzHead checks that a manifest is rejected, is reported as newer, or round-trips.
func FuzzHead(f *testing.F) {
	for _, img := range []*store.Image{store.NewImage(), small(f), sample(f)} {
		b, err := encodeEntry(ManifestOf(img, testCluster))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
		f.Add(bytes.Replace(b, []byte(`"1.0"`), []byte(`"1.7"`), 1))
		f.Add(bytes.Replace(b, []byte(`{`), []byte(`{ "unknown": 1,`), 1))
		f.Add(bytes.Replace(b, []byte(`"level": `), []byte(`"level": 9`), 1))
	}
	f.Add([]byte(`{"kind":"snapshot","format_version":"2.0","level":"x"}`))
	f.Add([]byte(`{"kind":"snapshot","format_version":"01.0"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		rd := &reader{lim: Limits{}.withDefaults()}
		err := rd.readHead(b)
		if err != nil || rd.newer != nil {
			if rd.newer != nil {
				require.NoError(t, err, "%q is newer", b)
				require.ErrorIs(t, rd.newer, store.ErrNewer, "%q is newer", b)
			}
			return
		}
		require.NoError(t, checkClusterID(rd.head.ClusterID), "%q was accepted", b)
		require.LessOrEqual(t, rd.head.Level, rd.lim.MaxLevel, "%q was accepted", b)
		require.Equal(t, kind, rd.head.Kind, "%q was accepted", b)
		again, err := encodeEntry(rd.head)
		require.NoError(t, err, "%q was accepted", b)
		if rd.head.FormatVersion == FormatVersion {
			require.Equal(t, string(b), string(again), "an accepted manifest must be written back unchanged")
		}
	})
}

// FuzzSystemDocuments checks that a document under system/ is either rejected or
// round-trips unchanged.
func FuzzSystemDocuments(f *testing.F) {
	for d := range sample(f).Scan(store.SystemPrefix) {
		f.Add(d.Path, d.Bytes)
	}
	f.Add("system/certs/0a.json", []byte("{\n  \"a\": [],\n  \"b\": {}\n}\n"))
	f.Add("system/Cluster.json", []byte("{}\n"))
	f.Add("system/requests.json", []byte("null\n"))
	f.Add("system/../x.json", []byte("1e5\n"))
	f.Fuzz(func(t *testing.T, path string, b []byte) {
		s, most, err := sectionOf(path)
		if err != nil || s != systemDocs || int64(len(b)) > most {
			return
		}
		rd := &reader{tx: store.NewImage().Begin()}
		if rd.readSystemDoc(path, b) != nil {
			return
		}
		img, _ := rd.tx.Freeze(1, 1)
		packed := pack(t, img)
		c, err := Read(bytes.NewReader(packed), Limits{})
		if err != nil {
			t.Fatalf("%q with %q was accepted, and its archive is refused: %v", path, b, err)
		}
		if d := c.Image.Get(path); d == nil || !bytes.Equal(d.Bytes, b) {
			t.Fatalf("%q with %q was accepted and is %v", path, b, d)
		}
	})
}

// spentOn returns the total bytes that f allocates. A fuzz worker runs nothing else
// concurrently.
func spentOn(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
