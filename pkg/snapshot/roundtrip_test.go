package snapshot

import (
	"archive/tar"
	"bytes"
	stdgzip "compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestArchiveRoundTrips(t *testing.T) {
	img := sample(t)
	b := pack(t, img)
	c := unpack(t, b)
	sum := sha256.Sum256(b)
	issuerOwner, _ := c.Image.IssuerOf("https://id.example.com/t/acme")
	for _, f := range []struct {
		fact      string
		got, want any
	}{
		{"data digest", c.Image.DataDigest(), img.DataDigest()},
		{"state digest", c.Image.StateDigest(), img.StateDigest()},
		{"index", c.Image.Index, uint64(9800)},
		{"term", c.Image.Term, uint64(4)},
		{"counters", c.Image.Counters(), img.Counters()},
		{"counts", c.Manifest.Counts, store.Counts{Tenants: 2, Clients: 2, Scopes: 3, Keys: 2}},
		{"cluster id", c.Manifest.ClusterID, testCluster},
		{"created_at", c.Manifest.CreatedAt, testTime + 10},
		{"seal key ids", fmt.Sprint(c.Manifest.SealKeyIDs), "[key-a key-b key-c]"},
		{"size", c.Size, int64(len(b))},
		{"sha256", c.SHA256, hex.EncodeToString(sum[:])},
		{"open stage", c.Image.OpenStage().ID, "st1"},
		{"staged bytes", c.Image.StageBytes(), img.StageBytes()},
		{"issuer index", issuerOwner, "acme"},
	} {
		if f.got != f.want {
			t.Errorf("%s = %v, want %v", f.fact, f.got, f.want)
		}
	}
	if again := pack(t, c.Image); !bytes.Equal(again, b) {
		t.Error("the state that was read is written as other bytes")
	}
}

func TestEmptyStateRoundTrips(t *testing.T) {
	b := pack(t, store.NewImage())
	c := unpack(t, b)
	assert.Equal(t, 4, c.Members, "files in the archive")
	assert.Zero(t, c.Manifest.CreatedAt, "CreatedAt")
	assert.NotNil(t, c.Manifest.SealKeyIDs, "SealKeyIDs")
	if !bytes.Equal(pack(t, c.Image), b) {
		t.Error("written again as other bytes")
	}
}

func TestArchiveBytesDependOnlyOnTheState(t *testing.T) {
	docs := sampleDocs(t)
	plain, _ := build(t, docs...).Freeze(1, 1)
	want := pack(t, plain)
	for seed := range uint64(5) {
		tx := build(t, shuffled(docs, seed)...)
		extra := tenantDoc(t, "passing", `{"slug":"passing"}`, 3)
		if err := tx.Load(extra.path, extra.bytes); err != nil {
			t.Fatal(err)
		}
		tx.Freeze(1, 1)
		if err := tx.Tenants().Delete("passing"); err != nil {
			t.Fatal(err)
		}
		img, _ := tx.Freeze(1, 1)
		if !bytes.Equal(pack(t, img), want) {
			t.Errorf("history %d: other bytes", seed)
		}
	}
}

// entry is a file of an archive as archive/tar reads it.
type entry struct {
	hdr  tar.Header
	body []byte
}

func entries(t testing.TB, b []byte) []entry {
	t.Helper()
	gz, err := stdgzip.NewReader(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	var list []entry
	for tr := tar.NewReader(gz); ; {
		h, err := tr.Next()
		if err == io.EOF {
			return list
		}
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(tr)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, entry{*h, body})
	}
}

func TestArchiveIsAStandardTarball(t *testing.T) {
	list := entries(t, pack(t, sample(t)))
	var names []string
	for _, e := range list {
		names = append(names, e.hdr.Name)
		assert.Equal(t, byte(tar.TypeReg), e.hdr.Typeflag, "type of %s", e.hdr.Name)
		assert.Equal(t, int64(0o600), e.hdr.Mode, "mode of %s", e.hdr.Name)
		assert.Zero(t, e.hdr.ModTime.Unix(), "time of %s", e.hdr.Name)
		assert.Zero(t, e.hdr.Uid, "uid of %s", e.hdr.Name)
		assert.Zero(t, e.hdr.Gid, "gid of %s", e.hdr.Name)
		assert.Empty(t, e.hdr.Uname, "owner of %s", e.hdr.Name)
	}
	want := []string{
		"manifest.json",
		"tenants/acme/clients/%57eb.json", "tenants/acme/clients/web.json",
		"tenants/acme/scopes/openid.json",
		"tenants/acme/scopes/orders%3A" + strings.Repeat("%57", 70) + ".json",
		"tenants/acme/scopes/orders%3Aread.json",
		"tenants/acme/tenant.json", "tenants/globex/tenant.json",
		"keys/acme/jwks.json", "keys/acme/keyset.json", "keys/global/jwks.json", "keys/global/keyset.json",
		"system/cluster.json", "system/stage.json",
		"system/counters.json",
		"system/stage/tenants/initech/tenant.json", "system/stage-deletions.txt",
		"system/requests.jsonl",
		"SHA256SUMS",
	}
	if !slices.Equal(names, want) {
		t.Errorf("members:\n%s\nwant:\n%s", strings.Join(names, "\n"), strings.Join(want, "\n"))
	}
	var sums strings.Builder
	for _, e := range list[:len(list)-1] {
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(e.body), e.hdr.Name)
	}
	if got := string(list[len(list)-1].body); got != sums.String() {
		t.Errorf("SHA256SUMS:\n%s\nwant:\n%s", got, sums.String())
	}
	if got, want := string(list[16].body), "tenants/acme/clients/web.json\ntenants/globex/tenant.json\n"; got != want {
		t.Errorf("staged deletions %q, want %q", got, want)
	}
	var m map[string]any
	require.NoError(t, json.Unmarshal(list[0].body, &m), "manifest %s", list[0].body)
	assert.Equal(t, "snapshot", m["kind"])
	assert.Equal(t, "1.0", m["format_version"])
}

// Headers for short names are identical to those of archive/tar, so all tools read
// them the same way.
func TestHeadersAreUSTAR(t *testing.T) {
	for _, size := range []int64{0, 1, 511, 512, 1 << 32, maxSize} {
		var b bytes.Buffer
		tw := tar.NewWriter(&b)
		header := &tar.Header{
			Typeflag: tar.TypeReg,
			Name:     "tenants/acme/tenant.json",
			Size:     size,
			Mode:     0o600,
			Format:   tar.FormatUSTAR,
		}
		if err := tw.WriteHeader(header); err != nil {
			t.Fatal(err)
		}
		if got := appendHeader(nil, "tenants/acme/tenant.json", size); !bytes.Equal(got, b.Bytes()) {
			t.Errorf("size %d:\n%q\nwant\n%q", size, got, b.Bytes())
		}
	}
}

// The length in a PAX record includes its own digits, which can add a digit.
func TestPAXRecordLengthIncludesItself(t *testing.T) {
	for n := 1; n <= maxName; n++ {
		r := paxRecord(strings.Repeat("x", n))
		var got int
		if fmt.Sscanf(r, "%d path=", &got); got != len(r) {
			t.Fatalf("name of %d bytes: record says %d, has %d", n, got, len(r))
		}
	}
}

func TestWriteIsUnaffectedByConcurrentChanges(t *testing.T) {
	tx := build(t, sampleDocs(t)...)
	remember(tx, 500)
	img, _ := tx.Freeze(7, 1)
	want := pack(t, img)
	var more []doc
	machine := `{"grant_types":["client_credentials"],"response_types":[],"scopes":[]}`
	for i := range 300 {
		more = append(more, clientDoc(t, "acme", fmt.Sprintf("c%d", i), machine, 8))
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i, d := range more {
			if err := tx.Load(d.path, d.bytes); err != nil {
				t.Error(err)
			}
			tx.Remember(store.Record{ID: fmt.Sprintf("later-%d", i), Time: testTime + store.Time(1000+i)})
			tx.Freeze(uint64(8+i), 1)
		}
		if err := tx.Clients("acme").Delete("web"); err != nil {
			t.Error(err)
		}
	}()
	for range 20 {
		if !bytes.Equal(pack(t, img), want) {
			t.Error("the archive of a frozen state changed")
		}
	}
	<-done
	if !bytes.Equal(pack(t, img), want) {
		t.Error("the archive of a frozen state changed")
	}
}

// The first release wrote testdata/format-1.0.tgz. It must stay readable, and Write
// must still produce the same tar stream; only the compressed bytes may differ. It
// contains no documents, because package store tests their format.
func TestFormatMatchesTheFirstRelease(t *testing.T) {
	const path = "testdata/format-1.0.tgz"
	tx := build(t)
	remember(tx, 3)
	img, _ := tx.Freeze(77, 3)
	now := pack(t, img)
	then, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	c := unpack(t, then)
	assert.Equal(t, uint64(77), c.Image.Index, "index")
	assert.Equal(t, uint64(3), c.Image.Term, "term")
	assert.Equal(t, img.StateDigest(), c.Image.StateDigest())
	assert.Equal(t, testCluster, c.Manifest.ClusterID)
	if !bytes.Equal(tarOf(parts(t, then)), tarOf(parts(t, now))) {
		t.Error("another tar stream is written now")
	}
}

// A node verifies a snapshot against documents that may have changed since it was taken.
func TestReadSharesOnlyUnchangedDocuments(t *testing.T) {
	current := build(t,
		tenantDoc(t, "acme", `{"slug": "acme", "display_name": "Changed"}`, 8),
		tenantDoc(t, "globex", `{"slug": "globex"}`, 2))
	source := struct {
		io.Reader
		*store.Tx
	}{bytes.NewReader(pack(t, sample(t))), current}
	c, err := Read(source, Limits{})
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{store.TenantPath("acme"): false, store.TenantPath("globex"): true} {
		if got := c.Image.Get(path) == current.Get(path); got != want {
			t.Errorf("%s: shared = %t, want %t", path, got, want)
		}
	}
}

// Whatever Write accepts must be readable, because the log is compacted afterward.
func TestWriteAndReadAgreeOnLimits(t *testing.T) {
	named := func(length int) func(*store.Tx) error {
		name := "system/" + strings.Repeat("Z", length-len("system/.json")) + ".json"
		return func(tx *store.Tx) error { return tx.PutSystem(name, 1) }
	}
	staged := func(size int) func(*store.Tx) error { // the content is not decoded before the commit
		return func(tx *store.Tx) error {
			tx.Stage(store.Staged{Path: store.TenantPath("acme"), Doc: &store.Doc{Bytes: make([]byte, size)}})
			return tx.BeginStage(store.Stage{ID: "st1"})
		}
	}
	for _, tt := range []struct {
		name string
		add  func(*store.Tx) error
		want string
	}{
		{"longest name without a PAX record", named(shortName), "<nil>"},
		{"longest name", named(maxName), "<nil>"},
		{"name too long", named(maxName + 1), "unsupported path"},
		{"largest document", staged(maxDoc), "<nil>"},
		{"document too large", staged(maxDoc + 1), "is too large"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tx := build(t)
			if err := tt.add(tx); err != nil {
				t.Fatal(err)
			}
			img, _ := tx.Freeze(1, 1)
			var b bytes.Buffer
			err := Write(&b, img, testCluster)
			if !strings.Contains(fmt.Sprint(err), tt.want) {
				t.Fatalf("Write = %v, want %s", err, tt.want)
			}
			if err == nil {
				unpack(t, b.Bytes())
			}
		})
	}
}
