package mutation

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/flate" // the output of compress/flate depends on the Go release
)

// PackedLevel is the lowest cluster level that allows packed documents.
const PackedLevel = 2

// MaxUnpacked is the maximum unpacked size in bytes of the documents in one sys.stage.put,
// including their paths.
const MaxUnpacked = 1 << 20

// PackDocs encodes documents for [StagePut.Packed], in about a tenth of their size as JSON. The
// result is a DEFLATE stream with two items for each document:
//
//	path   the length as a uvarint, then the path
//	bytes  the length plus one as a uvarint, then the bytes; 0 means a deletion
func PackDocs(docs []StageDoc) []byte {
	var packed bytes.Buffer
	w, err := flate.NewWriter(&packed, flate.BestSpeed)
	if err != nil {
		panic(err) // only an invalid compression level fails
	}

	var number []byte
	for _, d := range docs {
		number = binary.AppendUvarint(number[:0], uint64(len(d.Path)))
		w.Write(number) // writes to a bytes.Buffer cannot fail
		io.WriteString(w, d.Path)
		size := uint64(0)
		if d.Bytes != nil {
			size = uint64(len(d.Bytes)) + 1
		}
		number = binary.AppendUvarint(number[:0], size)
		w.Write(number)
		w.Write(d.Bytes)
	}
	w.Close()
	return packed.Bytes()
}

// Documents returns the documents in p, unpacking them if necessary. Unpacked documents share one
// buffer.
func (p *StagePut) Documents() ([]StageDoc, error) {
	if p.Packed == nil {
		return p.Docs, nil
	}
	if len(p.Docs) > 0 {
		return nil, errors.New("payload contains both packed and unpacked documents")
	}

	unpacked := bytes.NewBuffer(make([]byte, 0, min(max(p.Size, 0), MaxUnpacked)+bytes.MinRead))
	_, err := unpacked.ReadFrom(io.LimitReader(flate.NewReader(bytes.NewReader(p.Packed)), MaxUnpacked+1))
	b := unpacked.Bytes()
	switch {
	case err != nil:
		return nil, fmt.Errorf("unpack documents: %w", err)
	case len(b) > MaxUnpacked:
		return nil, fmt.Errorf("packed documents exceed %d bytes", MaxUnpacked)
	}

	var docs []StageDoc
	for len(b) > 0 {
		var d StageDoc
		path, rest, ok := cutLengthPrefixed(b, 0)
		if !ok {
			return nil, errPackedTruncated
		}
		d.Path = string(path)

		if n, size := binary.Uvarint(rest); n == 0 && size == 1 { // a deletion
			b = rest[1:]
			docs = append(docs, d)
			continue
		}
		d.Bytes, b, ok = cutLengthPrefixed(rest, 1)
		if !ok {
			return nil, errPackedTruncated
		}
		docs = append(docs, d)
	}
	return docs, nil
}

var errPackedTruncated = errors.New("packed documents are truncated")

// cutLengthPrefixed splits a length-prefixed byte string off the front of b. The prefix is a
// uvarint. Subtracting the parameter extra from it gives the length of the string.
func cutLengthPrefixed(b []byte, extra uint64) (counted, rest []byte, ok bool) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n < extra {
		return nil, nil, false
	}
	b = b[size:]
	n -= extra
	if n > uint64(len(b)) {
		return nil, nil, false
	}
	return b[:n:n], b[n:], true
}
