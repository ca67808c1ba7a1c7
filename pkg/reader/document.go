package reader

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
)

// head holds the fields that every document starts with.
type head struct {
	FormatVersion string `json:"format_version"`
	Kind          string `json:"kind"`
}

func (h *head) header() *head { return h }

// readDocument reads and decodes the document at path. The function matches checks that the
// document has the expected name. readDocument returns an [ErrDamaged] error if the kind or the
// name is wrong.
func readDocument[T any, P interface {
	*T
	header() *head
}](v *View, path, kind, name string, matches func(P) bool) (P, []byte, error) {
	b, err := v.dir.read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, notFound(kind, name)
	}
	if err != nil {
		return nil, nil, err
	}

	doc := P(new(T))
	err = json.Unmarshal(b, doc) // after a type error the other fields are still decoded
	switch h := doc.header(); {
	case h.FormatVersion != "" && !strings.HasPrefix(h.FormatVersion, "1."): // minor versions only add fields
		return nil, nil, fmt.Errorf("data/%s has format version %q, but this reader supports only version 1",
			path, h.FormatVersion)
	case err != nil:
		return nil, nil, damaged(path, "cannot be decoded (%v)", err)
	case h.Kind != kind || !matches(doc):
		return nil, nil, damaged(path, "contains an object that does not match its path")
	}

	return doc, b, nil
}

// notFound returns the error for a document that does not exist.
func notFound(kind, name string) error { return fmt.Errorf("%s/%s: %w", kind, name, ErrNotFound) }
