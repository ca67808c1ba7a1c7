package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"

	"github.com/cpctl/cpctl/pkg/store"
)

// archiveWriter writes the entries of an archive to a tar stream. It needs every entry's checksum
// for SHA256SUMS at the end. To save memory, it stores only the checksums of the entries that are
// streamed (at most two), and recomputes the others at the end.
type archiveWriter struct {
	blockWriter
	header      []byte
	streamSums  map[string][]byte
	lastSection section
	lastName    string
}

// add writes one tar entry. It rejects a tar entry that [Read] would reject at this position.
func (a *archiveWriter) add(m *member) error {
	s, maxSize, err := sectionOf(m.name)
	if err != nil {
		return store.Errorf(store.CodeInternal, "cannot archive the object at %q: unsupported path", m.name)
	}
	if !comesAfter(s, m.name, a.lastSection, a.lastName) {
		return store.Errorf(store.CodeInternal, "file %q is out of order", m.name)
	}

	size, err := m.size()
	if err != nil {
		return err
	}
	if size > maxSize {
		return store.Errorf(store.CodeInternal, "file %q is too large: %d bytes, limit is %d", m.name, size, maxSize)
	}

	a.lastSection, a.lastName = s, m.name
	a.header = appendHeader(a.header[:0], m.name, size)
	if _, err := a.Write(a.header); err != nil {
		return err
	}

	start := a.written
	if err := a.writeContent(m); err != nil {
		return err
	}
	if n := a.written - start; n != size {
		return store.Errorf(store.CodeInternal, "file %q: wrote %d bytes, expected %d", m.name, n, size)
	}

	_, err = a.Write(zeroBlock[:padding(size)])
	return err
}

// writeContent writes a tar entry's content. For a streamed tar entry, it also stores the checksum.
func (a *archiveWriter) writeContent(m *member) error {
	if m.stream == nil {
		_, err := a.Write(m.bytes)
		return err
	}

	sum := sha256.New()
	if err := m.stream(io.MultiWriter(a, sum)); err != nil {
		return err
	}
	if a.streamSums == nil {
		a.streamSums = map[string][]byte{}
	}
	a.streamSums[m.name] = sum.Sum(nil)
	return nil
}

// finish writes SHA256SUMS and the tar end-of-archive marker.
func (a *archiveWriter) finish(img *store.Image, head []byte) error {
	sums := member{name: sumsName, stream: func(w io.Writer) error { return a.writeSums(w, img, head) }}
	if err := a.add(&sums); err != nil {
		return err
	}

	for range 2 {
		if _, err := a.Write(zeroBlock[:]); err != nil {
			return err
		}
	}

	return a.flush()
}

// writeSums writes one checksum line per tar entry. It skips the hashing if w only counts bytes.
func (a *archiveWriter) writeSums(w io.Writer, img *store.Image, head []byte) error {
	_, counting := w.(*countingWriter)
	var line []byte
	for m, err := range members(img, head) {
		if err != nil {
			return err
		}

		sum := a.streamSums[m.name]
		if sum == nil {
			var s [sha256.Size]byte
			if !counting {
				s = sha256.Sum256(m.bytes)
			}
			sum = s[:]
		}
		line = appendSum(line[:0], sum, m.name)
		if _, err := w.Write(line); err != nil {
			return err
		}
	}

	return nil
}

// appendSum appends a line in the format of sha256sum(1).
func appendSum(b, sum []byte, name string) []byte {
	b = hex.AppendEncode(b, sum)
	b = append(b, "  "...)
	b = append(b, name...)
	return append(b, '\n')
}

// blockWriter groups writes into fixed-size blocks, so that the compressed output depends only on
// the content and not on how it was split into writes.
type blockWriter struct {
	w       io.Writer
	buf     bytes.Buffer
	written int64 // total number of bytes written
}

// compressionBlock is the size of the compressor's input blocks.
const compressionBlock = 64 << 10

func (b *blockWriter) Write(p []byte) (int, error) {
	n := len(p)
	b.written += int64(n)
	for len(p) > 0 {
		part := p[:min(len(p), compressionBlock-b.buf.Len())]
		b.buf.Write(part)
		p = p[len(part):]
		if b.buf.Len() == compressionBlock {
			if err := b.flush(); err != nil {
				return 0, err
			}
		}
	}

	return n, nil
}

func (b *blockWriter) flush() error {
	_, err := b.w.Write(b.buf.Bytes())
	b.buf.Reset()
	return err
}
