package snapshot

import (
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/klauspost/compress/gzip"
)

// Source is a state that can be written as an archive.
type Source struct {
	Image     *store.Image
	ClusterID string
}

// WriteTo writes the archive; see Write. It implements io.WriterTo.
func (s Source) WriteTo(w io.Writer) (int64, error) {
	c := &countingWriter{w: w}
	err := Write(c, s.Image, s.ClusterID)
	return c.n, err
}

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

// Write writes an archive of the image. A Tx may continue from the image at the same
// time.
//
// The memory that Write needs does not depend on the size of the state, because it
// computes the sizes in headers and the sums at the end in additional passes. An error
// of w is wrapped. A state that does not fit into an archive is an *store.Error of
// CodeInternal, which may be found only after a part is written.
func Write(w io.Writer, img *store.Image, clusterID string) error {
	return write(w, img, ManifestOf(img, clusterID))
}

func write(w io.Writer, img *store.Image, manifest Manifest) error {
	if err := checkClusterID(manifest.ClusterID); err != nil {
		return store.Errorf(store.CodeInternal, "write snapshot: %v", err)
	}

	gz, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		return err
	}

	gz.ModTime = time.Unix(0, 0) // the zero time would be written as another value
	out := &archiveWriter{blockWriter: blockWriter{w: gz}}
	head, err := encodeMember(manifest)
	if err != nil {
		return err
	}

	for m, err := range members(img, head) {
		if err == nil {
			err = out.add(m)
		}
		if err != nil {
			return fmt.Errorf("write snapshot: %w", err)
		}
	}

	if err := out.finish(img, head); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := gz.Close(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

// member is one file of an archive. Its content is either bytes or a stream. A stream
// can be written more than once, with the same result.
type member struct {
	name   string
	bytes  []byte
	stream func(io.Writer) error
}

// size returns the number of bytes of the member. It writes a stream once to count
// them.
func (m *member) size() (int64, error) {
	if m.stream == nil {
		return int64(len(m.bytes)), nil
	}
	c := &countingWriter{w: io.Discard}
	err := m.stream(c)
	return c.n, err
}

// members yields all members except the sums, in the order of the archive.
func members(img *store.Image, head []byte) iter.Seq2[*member, error] {
	return func(yield func(*member, error) bool) {
		var m member // reused, to save an allocation for each document
		doc := func(name string, b []byte) bool {
			m = member{name: name, bytes: b}
			return yield(&m, nil)
		}
		stream := func(name string, lines iter.Seq[[]byte]) bool {
			m = member{name: name, stream: func(w io.Writer) error { return writeLines(w, lines) }}
			return yield(&m, nil)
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

		counters, err := encodeMember(img.Counters())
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

// deletionLines yields the paths that the open stage deletes.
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

// Paced returns w.
//
// Deprecated: Write needs nothing around its writer.
func Paced(w io.Writer, index func() uint64) io.Writer { return w }
