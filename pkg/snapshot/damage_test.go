package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
)

// stride returns the step of the loops over the bytes of an archive. Only the long run tries
// every byte, and not with the race detector, which makes each step ten times slower.
func stride() int {
	if long.Run() && !long.Raced {
		return 1
	}
	return 7
}

// Ideally every flipped bit is rejected. But DEFLATE has redundant encodings (code
// lengths of unused symbols, distances within a run), and the format does not fix
// which one the compressor uses. An archive that is accepted must therefore have the
// same content.
func TestNoFlippedBitChangesTheContent(t *testing.T) {
	t.Parallel()
	img := small(t)
	good := pack(t, img)
	accepted := 0
	for i := 0; i < len(good); i += stride() {
		b := bytes.Clone(good)
		b[i] ^= 1 << (i % 8)
		c, err := Read(bytes.NewReader(b), Limits{})
		switch {
		case err == nil:
			accepted++
			where := fmt.Sprintf("accepted with damage at byte %d of %d", i, len(good))
			require.Equal(t, img.StateDigest(), c.Image.StateDigest(), "%s: digest", where)
			require.Equal(t, img.Index, c.Image.Index, "%s: index", where)
			require.Equal(t, img.Term, c.Image.Term, "%s: term", where)
			require.Equal(t, testCluster, c.Manifest.ClusterID, "%s: cluster ID", where)
		case !errors.Is(err, store.ErrIntegrity):
			t.Fatalf("byte %d of %d: err = %v, want class integrity", i, len(good), err)
		}
	}
	if accepted > len(good)/50 {
		t.Errorf("%d flips of %d were accepted, which is more than the few without a meaning", accepted, len(good))
	}
}

// In the uncompressed tar stream, every bit is checked.
func TestNoFlippedBitOfTheTarIsAccepted(t *testing.T) {
	t.Parallel()
	plain := tarOf(parts(t, pack(t, small(t))))
	for i := 0; i < len(plain); i += stride() {
		if plain[i] == 0 && i%16 > 0 {
			continue // sample the many zero bytes in headers and padding
		}
		b := bytes.Clone(plain)
		b[i] ^= 1 << (i % 8)
		if _, err := readTar(b); !errors.Is(err, store.ErrIntegrity) {
			t.Fatalf("byte %d of %d: err = %v, want class integrity", i, len(plain), err)
		}
	}
}

// readTar wraps a tar stream in uncompressed gzip blocks and reads it as an archive.
func readTar(plain []byte) (*Contents, error) {
	return Read(bytes.NewReader(stored(plain)), Limits{})
}

func TestReadRejectsEveryTruncation(t *testing.T) {
	t.Parallel()
	good := pack(t, small(t))
	for n := 0; n < len(good); n += stride() {
		c, err := Read(bytes.NewReader(good[:n]), Limits{})
		if !errors.Is(err, store.ErrIntegrity) || c != nil {
			t.Fatalf("%d of %d bytes: err = %v, want class integrity", n, len(good), err)
		}
	}
	plain := tarOf(parts(t, good))
	for n := 0; n < len(plain); n += 13 * stride() { // an odd step, to hit different offsets in the 512-byte blocks
		if _, err := readTar(plain[:n]); !errors.Is(err, store.ErrIntegrity) {
			t.Fatalf("%d of %d bytes of tar: err = %v, want class integrity", n, len(plain), err)
		}
	}
}

var errDisk = errors.New("disk error")

// An I/O error is not reported as damage, because a retry may succeed.
func TestReadReturnsTheErrorOfItsReader(t *testing.T) {
	t.Parallel()
	good := pack(t, small(t))
	for n := 0; n < len(good); n += stride() {
		_, err := Read(io.MultiReader(bytes.NewReader(good[:n]), iotest.ErrReader(errDisk)), Limits{})
		if !errors.Is(err, errDisk) || errors.Is(err, store.ErrIntegrity) {
			t.Fatalf("after %d of %d bytes: err = %v, want %v", n, len(good), err, errDisk)
		}
	}
}

func TestReadDoesNotDependOnTheSizeOfReads(t *testing.T) {
	good := pack(t, sample(t))
	for name, r := range map[string]io.Reader{
		"one byte at a time":         iotest.OneByteReader(bytes.NewReader(good)),
		"the end with the last data": iotest.DataErrReader(bytes.NewReader(good)),
		"half of what was asked":     iotest.HalfReader(bytes.NewReader(good)),
	} {
		if _, err := Read(r, Limits{}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// fullDisk accepts room bytes and then fails.
type fullDisk struct{ room int }

func (d *fullDisk) Write(p []byte) (int, error) {
	if len(p) > d.room {
		n := d.room
		d.room = 0
		return n, errDisk
	}
	d.room -= len(p)
	return len(p), nil
}

func TestWriteReturnsTheErrorOfItsWriter(t *testing.T) {
	t.Parallel()
	img := store.NewImage() // small, but exercises every step of Write
	size := len(pack(t, img))
	for n := 0; n < size; n += stride() {
		if err := Write(&fullDisk{room: n}, img, testCluster); !errors.Is(err, errDisk) {
			t.Fatalf("room for %d bytes: err = %v, want %v", n, err, errDisk)
		}
	}
}

func TestChecksumsAreVerifiedBeforeTheVersion(t *testing.T) {
	good := pack(t, sample(t))
	level := func(n uint32) []byte {
		tx := build(t)
		c := tx.Counters()
		c.Level = n
		tx.SetCounters(c)
		img, _ := tx.Freeze(1, 1)
		return pack(t, img)
	}
	major := func(more ...part) []part {
		list := edit(t, parts(t, good), headName, `"1.0"`, `"2.3"`)
		for _, p := range more {
			list = insert(t, list, sumsName, p)
		}
		return list
	}
	t.Run("a level above the caller's is newer", func(t *testing.T) {
		found := fmt.Sprintf("level %d,", mutation.Level+1)
		supported := fmt.Sprintf("up to level %d", mutation.Level)
		wantRefused(t, level(mutation.Level+1), store.CodeNewer, found, supported)
	})
	t.Run("a level that the caller can read is read", func(t *testing.T) {
		if _, err := Read(bytes.NewReader(level(mutation.Level+1)), Limits{MaxLevel: mutation.Level + 1}); err != nil {
			t.Error(err)
		}
	})
	t.Run("a newer major version is newer", func(t *testing.T) {
		wantRefused(t, zip(t, tarOf(resum(major()))), store.CodeNewer, "2.3")
	})
	t.Run("a newer major version may have other members", func(t *testing.T) {
		list := resum(major(part{name: "realms/acme/x.yaml", body: []byte("a: b\n")}, part{name: "audit.log"}))
		wantRefused(t, zip(t, tarOf(list)), store.CodeNewer, "2.3")
	})
	t.Run("a newer major version may have another head", func(t *testing.T) {
		list := parts(t, good)
		list[0].body = []byte(`{"kind":"snapshot","format_version":"3.0","revision":"many"}`)
		wantRefused(t, zip(t, tarOf(resum(list))), store.CodeNewer, "3.0")
	})
	t.Run("a newer document format is newer", func(t *testing.T) {
		list := edit(t, parts(t, good), "tenants/globex/tenant.json", `"1.0"`, `"1.1"`)
		wantRefused(t, zip(t, tarOf(resum(list))), store.CodeNewer, "1.1")
	})
	t.Run("a newer document format without its sum is damage", func(t *testing.T) {
		list := edit(t, parts(t, good), "tenants/globex/tenant.json", `"1.0"`, `"1.1"`)
		wantRefused(t, zip(t, tarOf(list)), store.CodeIntegrity, "tenants/globex/tenant.json")
	})
	t.Run("a head that became newer by damage is damage", func(t *testing.T) {
		wantRefused(t, zip(t, tarOf(major())), store.CodeIntegrity, headName)
	})
	t.Run("a newer archive with a damaged member is damage", func(t *testing.T) {
		list := edit(t, resum(major()), "system/cluster.json", "key-c", "key-d")
		wantRefused(t, zip(t, tarOf(list)), store.CodeIntegrity, "system/cluster.json")
	})
	t.Run("a newer archive that is truncated is damage", func(t *testing.T) {
		b := zip(t, tarOf(resum(major())))
		wantRefused(t, b[:len(b)-20], store.CodeIntegrity)
	})
	t.Run("a newer archive with a hostile name is damage", func(t *testing.T) {
		list := resum(major(part{name: "../x"}))
		wantRefused(t, zip(t, tarOf(list)), store.CodeIntegrity, "unsafe name")
	})
	t.Run("a newer minor version may add fields to the head", func(t *testing.T) {
		list := edit(t, parts(t, good), headName, `"format_version": "1.0",`, `"format_version": "1.7", "hint": "x",`)
		if _, err := Read(bytes.NewReader(zip(t, tarOf(resum(list)))), Limits{}); err != nil {
			t.Error(err)
		}
	})
	t.Run("a newer minor version may not add members", func(t *testing.T) {
		list := edit(t, parts(t, good), headName, `"1.0"`, `"1.7"`)
		list = resum(insert(t, list, sumsName, part{name: "audit.log"}))
		wantRefused(t, zip(t, tarOf(list)), store.CodeIntegrity, "audit.log")
	})
}

func FuzzRead(f *testing.F) {
	for _, img := range []*store.Image{store.NewImage(), small(f), sample(f)} {
		f.Add(tarOf(parts(f, pack(f, img))))
	}
	f.Add([]byte{})
	f.Add(appendHeader(nil, headName, 1<<32))
	f.Add(tarOf([]part{{name: headName, body: []byte(`{"kind":"snapshot","format_version":"9.0"}`)}, {name: sumsName}}))
	f.Fuzz(func(t *testing.T, plain []byte) {
		c, err := readTar(plain)
		if err != nil {
			if !errors.Is(err, store.ErrIntegrity) && !errors.Is(err, store.ErrNewer) {
				t.Fatalf("err = %v, want a refusal", err)
			}
			return
		}
		// An accepted archive is written back byte for byte, unless its manifest has a
		// newer minor version.
		again := tarOf(parts(t, pack(t, c.Image)))
		sameManifest := c.Manifest.FormatVersion == FormatVersion && c.Manifest.ClusterID == testCluster
		if sameManifest && !bytes.Equal(again, plain) {
			t.Fatal("accepted, and written as other bytes")
		}
	})
}

func TestLineLengthIsBounded(t *testing.T) {
	for _, c := range []struct {
		fact string
		in   io.Reader
		want string
	}{
		{fact: "lines keep their ends", in: bytes.NewReader([]byte("a\nbc\n\n")), want: `["a\n" "bc\n" "\n"] <nil>`},
		{
			fact: "a line longer than a buffer is whole",
			in:   bytes.NewReader(append(bytes.Repeat([]byte("x"), 100<<10), '\n')),
			want: "102401 <nil>",
		},
		{
			fact: "a line without an end is refused",
			in:   bytes.NewReader([]byte("a\nb")),
			want: `["a\n"] the last line does not end with a newline`,
		},
		{fact: "an endless line is refused", in: &endless{}, want: "[] a line is longer than 4194304 bytes"},
	} {
		var got []string
		var failed error
		for line, err := range lines(c.in) {
			if failed = err; err == nil {
				got = append(got, string(line))
			}
		}
		s := fmt.Sprintf("%q %v", got, failed)
		if len(got) == 1 && len(got[0]) > 100 {
			s = fmt.Sprintf("%d %v", len(got[0]), failed)
		}
		if s != c.want {
			t.Errorf("%s: %s, want %s", c.fact, s, c.want)
		}
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = 'x'
	}
	return len(p), nil
}

func TestWriteReportsAFullDiskInTheMiddleOfAnArchive(t *testing.T) {
	const n = 3000 // enough lines to fill the compressor's buffers
	for name, fill := range map[string]func(*store.Tx){
		"requests": func(tx *store.Tx) { remember(tx, n) },
		"deletions": func(tx *store.Tx) {
			for i := range n {
				tx.Stage(store.Staged{Path: store.ClientPath("acme", uid(fmt.Sprint(i)))})
			}
		},
	} {
		tx := build(t)
		fill(tx)
		img, _ := tx.Freeze(1, 1)
		if err := Write(&fullDisk{}, img, testCluster); !errors.Is(err, errDisk) {
			t.Errorf("%s: Write = %v, want %v", name, err, errDisk)
		}
	}
}

func TestReadNamesDamagedCompression(t *testing.T) {
	valid := stored(tarOf(parts(t, pack(t, small(t)))))
	for want, offset := range map[string]int{
		"gzip checksum mismatch":  len(valid) - 8,
		"invalid compressed data": len(gzipHeader) + 1, // the length of the first block
	} {
		b := bytes.Clone(valid)
		b[offset] ^= 1
		wantRefused(t, b, store.CodeIntegrity, want)
	}
}
