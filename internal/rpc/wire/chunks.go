package wire

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
)

// DeadlineConn sets a deadline for reading each chunk and for each write. A peer cannot extend the
// deadline by sending bytes slowly.
type DeadlineConn struct{ net.Conn }

func (c DeadlineConn) startChunk() error { return c.SetReadDeadline(time.Now().Add(StreamStall)) }

// Write implements [net.Conn].
func (c DeadlineConn) Write(b []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(StreamStall)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// WriteChunk writes the length of b and then b.
func WriteChunk(w io.Writer, b []byte) error {
	_, err := w.Write(appendChunk(make([]byte, 0, 4+len(b)), b))
	return err
}

func appendChunk(to, b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(to, uint32(len(b))), b...)
}

// readChunk reads a chunk of at most limit bytes. It reuses buf if buf is large enough.
func readChunk(r io.Reader, limit uint32, buf []byte) ([]byte, error) {
	if p, ok := r.(interface{ startChunk() error }); ok {
		if err := p.startChunk(); err != nil {
			return nil, err
		}
	}
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}

	n := binary.BigEndian.Uint32(head[:])
	if n > limit {
		return nil, fmt.Errorf("chunk of %d bytes exceeds the limit of %d", n, limit)
	}

	b := slices.Grow(buf[:0], int(n))[:n]
	_, err := io.ReadFull(r, b)
	return b, err
}

// WriteJSON writes a value as one chunk.
func WriteJSON(w io.Writer, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return WriteChunk(w, b)
}

// ReadJSON reads a value from one chunk of at most limit bytes.
func ReadJSON(r io.Reader, limit uint32, v any) error {
	b, err := readChunk(r, limit, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// ChunkReader reads an archive from a stream, up to the empty chunk.
type ChunkReader struct {
	r     io.Reader
	chunk []byte // the current chunk
	rest  []byte // the unread part of chunk
	err   error  // returned by all further reads; io.EOF at the end of the archive
	onEnd func() // called at the end of the archive; may be nil
}

// NewChunkReader returns a reader for the next archive in r. If onEnd is not nil, it is called once
// the whole archive has been read.
func NewChunkReader(r io.Reader, onEnd func()) *ChunkReader { return &ChunkReader{r: r, onEnd: onEnd} }

// Read implements [io.Reader].
func (c *ChunkReader) Read(p []byte) (int, error) {
	if len(c.rest) == 0 && c.err == nil {
		c.chunk, c.err = readChunk(c.r, chunkSize, c.chunk)
		switch {
		case errors.Is(c.err, io.EOF):
			c.err = io.ErrUnexpectedEOF // only the empty chunk ends an archive
		case c.err == nil && len(c.chunk) > 0:
			c.rest = c.chunk
		case c.err == nil:
			c.err = io.EOF
			if c.onEnd != nil {
				c.onEnd()
			}
		}
	}
	if len(c.rest) == 0 {
		return 0, c.err
	}

	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

// ChunkWriter writes an archive to a stream. Call Finish to terminate the archive.
type ChunkWriter struct{ w *bufio.Writer }

// NewChunkWriter returns a [ChunkWriter] that writes to w.
func NewChunkWriter(w io.Writer) ChunkWriter {
	return ChunkWriter{bufio.NewWriterSize(&chunkSplitter{w: w}, chunkSize)}
}

// Write implements [io.Writer].
func (c ChunkWriter) Write(p []byte) (int, error) { return c.w.Write(p) }

// Finish flushes the buffered data and writes the terminating empty chunk.
func (c ChunkWriter) Finish(to io.Writer) error {
	if err := c.w.Flush(); err != nil {
		return err
	}
	return WriteChunk(to, nil)
}

// chunkSplitter writes data as chunks.
type chunkSplitter struct {
	w     io.Writer
	chunk []byte // reused between writes
}

func (c *chunkSplitter) Write(p []byte) (int, error) {
	for at := 0; at < len(p); at += chunkSize {
		c.chunk = appendChunk(c.chunk[:0], p[at:min(at+chunkSize, len(p))])
		if _, err := c.w.Write(c.chunk); err != nil {
			return at, err
		}
	}
	return len(p), nil
}
