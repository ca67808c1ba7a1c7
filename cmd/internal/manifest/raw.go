package manifest

import (
	"bytes"
	"encoding/json"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// This file lets "cpctl import" find and parse files that are not manifests, within the same limits.

// MaxInput is the total size of the files in one argument.
const MaxInput = defaultBytes

// ListFiles returns the JSON and YAML files in a directory tree, and the names that it has skipped.
func ListFiles(dir string) (files, others []string, err error) {
	f := newFolder()
	err = f.read(dir)
	return f.files, f.others, err
}

// NoDocumentsIn returns the error for a directory without documents.
func NoDocumentsIn(dir string) error { return noDocumentsError(dir, nil) }

// StartsLikeJSON reports whether a text is parsed as JSON instead of YAML.
func StartsLikeJSON(text []byte) bool { return jsonStart().Match(bytes.TrimSpace(text)) }

// Splitter parses JSON and YAML files, which share one limit on how far their aliases may expand.
type Splitter struct{ budget *budget }

// NewSplitter returns a Splitter that has the whole limit left.
func NewSplitter() Splitter { return Splitter{&budget{limit: maxExpanded}} }

// CheckSize returns an error if parsing a file would need too much memory. Call it before [Splitter.Split].
func (Splitter) CheckSize(name string, text []byte) error {
	if json.Valid(text) { // JSON needs no syntax tree, and an export may include many users
		return nil
	}
	return checkValues(name, text)
}

// Split returns the documents of a file as JSON, or its syntax errors.
func (s Splitter) Split(name string, text []byte) ([]json.RawMessage, []cli.Fault) {
	docs, faults := (&source{name: name, text: text, budget: s.budget}).split()
	values := make([]json.RawMessage, len(docs))
	for i, doc := range docs {
		values[i] = doc.JSON
	}
	return values, faults
}
