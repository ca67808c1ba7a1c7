package store

import (
	"fmt"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

const (
	maxFieldErrors = 100 // maximum number of field errors that one Error lists

	maxValueText = 64 // maximum bytes in a time or duration; valid values are much shorter
)

// fieldErrors collects the validation errors of a document.
type fieldErrors []Field

// add records an error at path. Past maxFieldErrors, it records only that more errors exist.
func (errs *fieldErrors) add(path, message string, args ...any) {
	switch {
	case len(*errs) < maxFieldErrors:
		*errs = append(*errs, Field{Path: path, Message: fmt.Sprintf(message, args...)})
	case len(*errs) == maxFieldErrors:
		*errs = append(*errs, Field{Message: "too many errors; the rest are not shown"})
	}
}

// addErr records err at path, unless err is nil.
func (errs *fieldErrors) addErr(path string, err error) {
	if err != nil {
		errs.add(path, "%v", err)
	}
}

// asError returns the collected errors as an [*Error], or nil if there are none.
func (errs fieldErrors) asError(what string) error {
	if len(errs) == 0 {
		return nil
	}
	return Invalid(what, errs)
}

// parse parses at most limit bytes of JSON and records any errors in errs. It returns nil if b cannot
// be parsed at all.
func parse(b []byte, limit int, errs *fieldErrors) *jsontree.Node {
	if len(b) > limit {
		errs.add("", "is %d bytes long; at most %d are allowed", len(b), limit)
		return nil
	}

	n, found := jsontree.Parse(b)
	for _, f := range found {
		errs.add(f.Path, "%s", f.Message)
	}
	return n
}
