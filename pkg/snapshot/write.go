package snapshot

import (
	"crypto/sha256"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/klauspost/compress/gzip"
)

// countingWriter counts the bytes that are written to w.
type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

// Write writes an archive of img to w. A transaction that started from img may run concurrently.
//
// Memory use does not depend on the size of the state, because tar entry sizes and checksums are
// computed in additional passes. Errors from w are wrapped. If the state cannot be represented as
// an archive, Write returns a CodeInternal error, possibly after writing partial output.
func Write(w io.Writer, img *store.Image, clusterID string) error {
	manifest := ManifestOf(img, clusterID)
	return write(w, img, &manifest, nil)
}

// write writes an archive. If key is not nil, it first replaces the placeholder in manifest.HMAC.
func write(w io.Writer, img *store.Image, manifest *Manifest, key Key) error {
	if err := checkClusterID(manifest.ClusterID); err != nil {
		return store.Errorf(store.CodeInternal, "write archive: %v", err)
	}

	gz, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		return err
	}

	gz.ModTime = time.Unix(0, 0) // the zero time.Time would not be encoded as 0
	out := &archiveWriter{blockWriter: blockWriter{w: gz}}
	head, err := encodeEntry(manifest)
	if err != nil {
		return err
	}

	if len(head) > maxOwnEntry {
		return store.Errorf(store.CodeInternal, "write archive: too many values of clients or tenants look like encrypted values; "+
			"remove those that this command reports: cpctl lint")
	}

	writeSums := func(w io.Writer) error {
		return hashEntries(img, head, func(entry entrySum) error { return checksums{entry}.writeTo(w) })
	}
	if key != nil { // the HMAC covers the checksums and is stored in the first tar entry
		sums, err := checksumsOf(img, head)
		if err != nil {
			return fmt.Errorf("write archive: %w", err)
		}
		manifest.HMAC = hmacOf(key, sums.hmacInput(sums[0].sum))
		if head, err = encodeEntry(manifest); err != nil {
			return err
		}
		sums[0].sum = sha256.Sum256(head)
		writeSums = sums.writeTo
	}

	for entry, err := range tarEntries(img, head) {
		if err == nil {
			err = out.add(entry)
		}
		if err != nil {
			return fmt.Errorf("write archive: %w", err)
		}
	}

	if err := out.finish(writeSums); err != nil {
		return fmt.Errorf("write archive: %w", err)
	}
	if err := gz.Close(); err != nil {
		return fmt.Errorf("write archive: %w", err)
	}
	return nil
}

// tarEntry is one file in an archive. Its content comes from either the bytes field or the stream
// function. The function may be called more than once and must write the same output each time.
type tarEntry struct {
	name   string
	bytes  []byte
	stream func(io.Writer) error

	knownSize int64 // of the stream; 0 if it must be counted
}

// writeTo writes the tar entry's content.
func (entry *tarEntry) writeTo(w io.Writer) error {
	if entry.stream != nil {
		return entry.stream(w)
	}
	_, err := w.Write(entry.bytes)
	return err
}

// size returns the tar entry's size in bytes. For a streamed tar entry, it runs the stream to count
// them.
func (entry *tarEntry) size() (int64, error) {
	if entry.stream == nil {
		return int64(len(entry.bytes)), nil
	}
	if entry.knownSize > 0 {
		return entry.knownSize, nil
	}
	c := &countingWriter{w: io.Discard}
	err := entry.stream(c)
	return c.n, err
}

// tarEntries yields every tar entry except SHA256SUMS, in archive order.
func tarEntries(img *store.Image, head []byte) iter.Seq2[*tarEntry, error] {
	return func(yield func(*tarEntry, error) bool) {
		var entry tarEntry // reused, to save an allocation for each document
		doc := func(name string, b []byte) bool {
			entry = tarEntry{name: name, bytes: b}
			return yield(&entry, nil)
		}
		stream := func(name string, lines iter.Seq[[]byte]) bool {
			entry = tarEntry{name: name, stream: func(w io.Writer) error { return writeLines(w, lines) }}
			return yield(&entry, nil)
		}
		if !doc(headName, head) {
			return
		}

		for _, prefix := range []string{"tenants/", "keys/", store.SystemPrefix} {
			for d := range img.Scan(prefix) {
				if !doc(d.Path, d.Bytes) {
					return
				}
			}
		}

		counters, err := encodeEntry(img.Counters())
		if err != nil {
			yield(nil, err)
			return
		}
		if !doc(countersName, counters) {
			return
		}

		deletions := false
		for s := range img.StagedDocs() {
			if s.Doc == nil {
				deletions = true
			} else if !doc(stagePrefix+s.Path, s.Doc.Bytes) {
				return
			}
		}

		if deletions && !stream(deletionsName, deletionLines(img)) {
			return
		}
		stream(requestsName, img.RequestLines())
	}
}

// deletionLines yields the paths of the documents that an unfinished restore or apply has staged
// for deletion.
func deletionLines(img *store.Image) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for s := range img.StagedDocs() {
			if s.Doc == nil && !yield([]byte(s.Path+"\n")) {
				return
			}
		}
	}
}

// writeLines writes all lines to w.
func writeLines(w io.Writer, lines iter.Seq[[]byte]) error {
	for line := range lines {
		if _, err := w.Write(line); err != nil {
			return err
		}
	}
	return nil
}
