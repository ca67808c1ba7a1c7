package wire

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"math"
	"runtime"
	"slices"

	"github.com/cpctl/cpctl/internal/base/parallel"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Limits on a list in a stream.
const (
	MaxLines     = 20_000
	maxLineBytes = 64 << 20 // total size of all lines

	// maxLine limits one line, which takes many times its size to decode. It is far above the size of
	// any valid object.
	maxLine = 2 << 20
)

// WriteLines writes a list to a stream as JSON Lines, followed by the terminating empty chunk.
func WriteLines[T any](to io.Writer, list []T) error {
	return WriteSequence(to, func(yield func(T, error) bool) {
		for _, one := range list {
			if !yield(one, nil) {
				return
			}
		}
	})
}

// WriteSequence is like [WriteLines] but takes an iterator.
func WriteSequence[T any](to io.Writer, list iter.Seq2[T, error]) error {
	w := NewChunkWriter(to)
	lines := json.NewEncoder(w)
	lines.SetEscapeHTML(false)
	for one, err := range list {
		if err != nil {
			return err
		}
		if err := lines.Encode(one); err != nil {
			return err
		}
	}
	return w.Finish(to)
}

// ReadSequence reads a list of any length.
func ReadSequence[T any](r io.Reader) ([]T, error) {
	return readLines[T](r, math.MaxInt, math.MaxInt, math.MaxInt64)
}

// ReadLines reads a list of at most [MaxLines] lines and maxLineBytes bytes.
func ReadLines[T any](r io.Reader) ([]T, error) {
	return readLines[T](r, MaxLines, maxLine, maxLineBytes)
}

// readLines reads a whole list. It decodes batches of lines concurrently while it reads.
func readLines[T any](r io.Reader, maxLines, maxLine int, maxBytes int64) ([]T, error) {
	limited := &io.LimitedReader{R: r, N: maxBytes}
	lines := bufio.NewReaderSize(limited, 64<<10)
	var batches []*lineBatch[T]
	var decoding parallel.Group
	workers := make(chan struct{}, runtime.GOMAXPROCS(0)) // more would only delay the node's other goroutines
	count := 0
	var err error
	for err == nil {
		b := new(lineBatch[T])
		err = b.read(lines, maxLine)
		batches = append(batches, b)
		count += len(b.lines)
		workers <- struct{}{}
		decoding.Go(func() {
			defer func() { <-workers }()
			b.decode()
		})
		if count > maxLines {
			err = store.Errorf(store.CodeInvalid,
				"too many objects in one request (the limit is %d); apply fewer tenants at a time", maxLines)
		}
	}
	decoding.Wait()

	if limited.N <= 0 {
		return nil, store.Errorf(store.CodeInvalid,
			"the manifests exceed the limit of %d MiB per request; apply fewer tenants at a time", maxBytes>>20)
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	list := make([]T, 0, count)
	for _, b := range batches {
		if b.err != nil {
			return nil, b.err
		}
		list = append(list, b.list...)
	}
	return list, nil
}

// lineBatch holds a batch of lines and their decoded values.
type lineBatch[T any] struct {
	lines [][]byte
	list  []T
	err   error // the first decoding error
}

// read fills the batch. It returns io.EOF after the last line.
func (b *lineBatch[T]) read(lines *bufio.Reader, maxLine int) error {
	const maxLines, maxBytes = 256, 1 << 20
	for size := 0; len(b.lines) < maxLines && size < maxBytes; {
		var line []byte
		err := bufio.ErrBufferFull
		for err == bufio.ErrBufferFull {
			var part []byte
			part, err = lines.ReadSlice('\n')
			if line = append(line, part...); len(line) > maxLine {
				return store.Errorf(store.CodeInvalid, "an object in the manifests is larger than %d MiB", maxLine>>20)
			}
		}
		size += len(line)
		if errors.Is(err, io.EOF) && len(line) > 0 {
			return io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
		b.lines = append(b.lines, line)
	}
	return nil
}

func (b *lineBatch[T]) decode() {
	defer func() { b.lines = nil }()
	b.list = make([]T, len(b.lines))
	for i, line := range b.lines {
		b.err = decodeLine(line, &b.list[i])
		if b.err != nil {
			return
		}
	}
}

// decodeLine is like [json.Unmarshal], but scans an item that has only a document once instead of
// twice. The result may share memory with line.
func decodeLine(line []byte, v any) error {
	if item, ok := v.(*cluster.StateItem); ok {
		doc, starts := bytes.CutPrefix(line, []byte(`{"document":`))
		doc, ends := bytes.CutSuffix(doc, []byte("}\n"))
		if starts && ends && json.Valid(doc) {
			item.Document = slices.Clip(bytes.TrimSpace(doc))
			return nil
		}
	}
	return json.Unmarshal(line, v)
}
