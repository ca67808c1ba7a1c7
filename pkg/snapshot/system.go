package snapshot

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// readSystemDoc loads a system document. It checks only that the document is JSON with the
// two-space indentation of encoding/json. Names may differ only in case, because versions before
// 1.2.0 accepted such trusts. That is harmless, since system documents never become files.
func (rd *reader) readSystemDoc(path string, b []byte) error {
	if err := checkMemory(rd.findShared(path, b)); err != nil {
		return err
	}

	var flat, again bytes.Buffer
	if err := json.Compact(&flat, b); err != nil {
		return err
	}
	if err := json.Indent(&again, flat.Bytes(), "", "  "); err != nil {
		return err
	}
	again.WriteByte('\n')
	if !bytes.Equal(again.Bytes(), b) {
		return fmt.Errorf("not in canonical form")
	}
	return rd.tx.Load(path, b)
}

// readStagedDoc loads a document of the open stage. Its revision comes from the archive that is
// being restored, or is 0. Undecodable content is accepted, because the documents of an apply are
// not decoded until the stage is committed.
func (rd *reader) readStagedDoc(path string, b []byte) error {
	b = bytes.Clone(b)
	doc, validationErr := decodeDoc(path, b)
	if errors.Is(validationErr, store.ErrNewer) {
		return validationErr
	}
	if doc == nil {
		doc = &store.Doc{Path: path, Bytes: b}
	}
	rd.noteValidationError(stagePrefix+path, validationErr)
	return rd.stage(path, doc)
}

// stage adds a document, or a deletion if doc is nil, to the unfinished upload of a restore or apply
// (see [store.Stage]). It fails if no upload is in progress or the upload grows too large.
func (rd *reader) stage(path string, doc *store.Doc) error {
	if rd.tx.OpenStage() == nil {
		return fmt.Errorf("contains uploaded objects, but no restore or apply is in progress")
	}

	if _, err := store.ParsePath(path); err != nil {
		return err
	}

	size := 0
	if doc != nil {
		size = len(doc.Bytes)
	}
	before := rd.tx.StageBytes()
	rd.tx.Stage(store.Staged{Path: path, Doc: doc})
	after := rd.tx.StageBytes()
	if after != before+int64(size) {
		return fmt.Errorf("%s appears twice in an unfinished upload", path)
	}
	if after > store.MaxStage {
		return fmt.Errorf("an unfinished upload is larger than %d bytes", store.MaxStage)
	}
	return nil
}

// readDeletions reads the paths of the documents that an unfinished restore or apply has staged for
// deletion.
func (rd *reader) readDeletions(body io.Reader) error {
	last := ""
	for line, err := range lines(body) {
		if err != nil {
			return err
		}

		path := strings.TrimSuffix(string(line), "\n")
		if path <= last {
			return fmt.Errorf("%q is out of order or duplicated", path)
		}
		if err := rd.stage(path, nil); err != nil {
			return err
		}
		last = path
	}

	if last == "" {
		return fmt.Errorf("must not be empty")
	}
	return nil
}

// lines yields the lines of a tar entry, including their newlines. Each line is valid only until
// the next iteration. Iteration stops with an error if a read fails, a line is too long, or the
// last line has no newline.
func lines(body io.Reader) func(yield func([]byte, error) bool) {
	return func(yield func([]byte, error) bool) {
		br := bufio.NewReaderSize(body, 16<<10)
		var long []byte
		for {
			part, err := br.ReadSlice('\n')
			if err == nil && len(long) == 0 {
				if !yield(part, nil) {
					return
				}
				continue
			}

			long = append(long, part...)
			switch {
			case err == nil:
				if !yield(long, nil) {
					return
				}
				long = long[:0]
			case len(long) > maxLine:
				yield(nil, fmt.Errorf("a line is longer than %d bytes", maxLine))
				return
			case err == io.EOF && len(long) == 0:
				return
			case err == io.EOF:
				yield(nil, fmt.Errorf("the last line does not end with a newline"))
				return
			case err != bufio.ErrBufferFull:
				yield(nil, err)
				return
			}
		}
	}
}
