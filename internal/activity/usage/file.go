package usage

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cpctl/cpctl/internal/base/text"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// FileName is the name of the saved table in a node's data directory.
const FileName = "usage.jsonl"

const (
	maxLine   = 4 << 10 // bytes of one use as JSON
	batchSize = 1000    // uses per call of the table, which bounds the time that it is locked
)

// ErrDamaged means that [Table.Load] has read the whole file, but could not decode some of its lines.
var ErrDamaged = errors.New("damaged")

// Load merges a saved table into t. It skips damaged lines. It then returns [ErrDamaged] and omits the
// coverage, because the clients of those lines would otherwise look unused.
func (t *Table) Load(path string, img *store.Image, now store.Time) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	transfer := Transfer{To: t}
	decoded := 0
	lines, err := readLines(f, func(uses []cluster.Use) {
		decoded += len(uses)
		transfer.add(img, uses, now)
	})
	if err != nil {
		return err
	}
	if decoded < lines {
		return fmt.Errorf("%s: skipped %d of %d lines as %w", path, lines-decoded, lines, ErrDamaged)
	}
	transfer.finish(img, now)
	return nil
}

// readLines passes the uses in a stream of JSON lines to handle, in batches. It skips lines that it
// cannot decode, and returns the number of lines that are not blank.
func readLines(r io.Reader, handle func([]cluster.Use)) (lines int, err error) {
	var batch []cluster.Use
	scanner := bufio.NewScanner(r)
	scanner.Buffer(nil, maxLine)
	for scanner.Scan() {
		line, err := text.Decode(scanner.Bytes())
		line = bytes.TrimSpace(line)
		if err == nil && len(line) == 0 {
			continue
		}
		lines++
		var u cluster.Use
		if err == nil && json.Unmarshal(line, &u) == nil {
			batch = append(batch, u)
		}
		if len(batch) == batchSize {
			handle(batch)
			batch = batch[:0]
		}
	}
	if len(batch) > 0 {
		handle(batch)
	}
	return lines, scanner.Err()
}
