package mutation

import (
	"bytes"
	"compress/flate"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func sameDocs(a, b []StageDoc) bool {
	return slices.EqualFunc(a, b, func(x, y StageDoc) bool {
		return x.Path == y.Path && (x.Bytes == nil) == (y.Bytes == nil) && bytes.Equal(x.Bytes, y.Bytes)
	})
}

func TestPackDocsRoundTrip(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var docs []StageDoc
		for range random.IntN(20) {
			d := StageDoc{Path: string(make([]byte, random.IntN(300)))}
			if random.IntN(4) > 0 {
				d.Bytes = make([]byte, random.IntN(3000))
				for i := range d.Bytes {
					d.Bytes[i] = byte(random.Uint32())
				}
			}
			docs = append(docs, d)
		}
		got, err := (&StagePut{Packed: PackDocs(docs)}).Documents()
		if err != nil || !sameDocs(got, docs) {
			t.Fatalf("%d documents came back as %d, %v", len(docs), len(got), err)
		}
	}
}

func TestPackedDocumentsAreBounded(t *testing.T) {
	large := []StageDoc{{Path: "tenants/acme/tenant.json", Bytes: make([]byte, MaxUnpacked)}}
	if _, err := (&StagePut{Packed: PackDocs(large)}).Documents(); err == nil {
		t.Error("more than the limit was unpacked")
	}
	small := []StageDoc{{Path: "a", Bytes: []byte("b")}}
	if _, err := (&StagePut{Packed: PackDocs(small), Docs: small}).Documents(); err == nil {
		t.Error("packed documents were taken beside others")
	}
}

// FuzzPacked checks that any documents that unpack also survive a round trip.
func FuzzPacked(f *testing.F) {
	whole := PackDocs([]StageDoc{
		{Path: "tenants/acme/tenant.json", Bytes: []byte("{}\n")},
		{Path: "gone"},
		{Path: "empty", Bytes: []byte{}},
	})
	f.Add(whole)
	f.Add(whole[:len(whole)/2])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, packed []byte) {
		docs, err := (&StagePut{Packed: packed}).Documents()
		if err != nil {
			return
		}
		again, err := (&StagePut{Packed: PackDocs(docs)}).Documents()
		if err != nil || !sameDocs(docs, again) {
			t.Fatalf("%d documents came back as %d, %v", len(docs), len(again), err)
		}
	})
}

func TestStagePutDocuments(t *testing.T) {
	// deflate compresses text and then calls end, which flushes or closes the stream.
	deflate := func(text string, end func(*flate.Writer) error) StagePut {
		var b bytes.Buffer
		w, _ := flate.NewWriter(&b, flate.BestSpeed)
		io.WriteString(w, text)
		if err := end(w); err != nil {
			t.Fatal(err)
		}
		return StagePut{Packed: b.Bytes()}
	}
	packed := func(text string) StagePut { return deflate(text, (*flate.Writer).Close) }
	docs := []StageDoc{{Path: "a", Bytes: []byte("b")}}
	for _, tt := range []struct {
		name    string
		put     StagePut
		want    []StageDoc
		wantErr error
	}{
		{"not packed", StagePut{Docs: docs}, docs, nil},
		{"packed", packed("\x01a\x02b"), docs, nil},
		{"stream ends between documents", deflate("\x01a\x02b", (*flate.Writer).Flush), nil, io.ErrUnexpectedEOF},
		{"truncated path", packed("\x02a"), nil, errPackedTruncated},
		{"no content", packed("\x01a"), nil, errPackedTruncated},
		{"truncated content", packed("\x01a\x03b"), nil, errPackedTruncated},
		{"length overflows", packed(strings.Repeat("\xff", 11)), nil, errPackedTruncated},
		{"deletion with a padded length", packed("\x01a\x80\x00"), nil, errPackedTruncated},
	} {
		if got, err := tt.put.Documents(); !errors.Is(err, tt.wantErr) || !sameDocs(got, tt.want) {
			t.Errorf("%s: Documents = %v, %v; want %v, %v", tt.name, got, err, tt.want, tt.wantErr)
		}
	}
}
