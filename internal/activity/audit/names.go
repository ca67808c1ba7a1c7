package audit

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// oldFile is a rotated file, named audit-<firstSeq>.jsonl.
type oldFile struct {
	firstSeq uint64
	size     int64
}

// current is the name of the file being written. Rotation renames it; see oldName.
const current = "audit.jsonl"

// oldName returns the name of the rotated file whose first audit record has the given sequence
// number. The number is zero-padded so that names sort in log order.
func oldName(first uint64) string { return fmt.Sprintf("audit-%012d.jsonl", first) }

// parseOldName is the inverse of oldName.
func parseOldName(name string) (first uint64, ok bool) {
	digits, ok := strings.CutPrefix(name, "audit-")
	digits, suffix := strings.CutSuffix(digits, ".jsonl")
	first, err := strconv.ParseUint(digits, 10, 64)
	return first, ok && suffix && err == nil && oldName(first) == name
}

// listOld returns the rotated files in dir, oldest first.
func listOld(dir string) ([]oldFile, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	var old []oldFile
	for _, e := range entries {
		first, ok := parseOldName(e.Name())
		if !ok {
			continue
		}

		st, err := e.Info()
		if err != nil {
			return nil, err
		}
		old = append(old, oldFile{first, st.Size()})
	}

	slices.SortFunc(old, func(a, b oldFile) int { return cmp.Compare(a.firstSeq, b.firstSeq) })
	return old, nil
}
