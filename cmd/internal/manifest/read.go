package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/text"
)

// Limits bound what Read takes. A zero is the default.
type Limits struct {
	Bytes     int // of all files together; 64 MiB
	Documents int // in all files together; 20,000
}

// maxPassed is how many files a note names.
const maxPassed = 5

const (
	defaultBytes     = 64 << 20
	defaultDocuments = 20_000

	// maxDocument bounds one document as JSON, in bytes. The server takes 64 KiB of
	// canonical JSON; what people write may be wider.
	maxDocument = 1 << 20
)

// source is a file, or stdin.
type source struct {
	name  string // as it was given, or found
	dir   string // from which relative paths in it count
	text  []byte // in UTF-8, with LF
	count int    // of the documents in it
	found bool   // in a directory; it may then be empty

	inline bool // it came with a request, and has its secrets in it

	values *Values // for its placeholders; nil without --values
	budget *budget // shared by all files of a command; nil gives the file one of its own

	lines []string       // cached by allLines
	hints map[int]string // results of valuesHint, by line
}

// allLines returns the lines of the text.
func (s *source) allLines() []string {
	if s.lines == nil {
		s.lines = strings.Split(string(s.text), "\n")
	}
	return s.lines
}

// Read reads the files of -f in the order in which they are given: JSON or YAML, by what
// they are and not by their names. A directory stands for the manifests in it and in
// its subdirectories, sorted by their paths; "-" is stdin. If anything is wrong, the
// error has the faults of all files. A note names the manifests that are passed over.
func Read(e *cli.Env, paths []string, limits Limits) ([]*Document, error) {
	return ReadWith(e, paths, nil, limits)
}

// ReadWith is Read for manifests with placeholders, such as ${HOST}.
func ReadWith(e *cli.Env, paths []string, values *Values, limits Limits) ([]*Document, error) {
	if limits.Bytes == 0 {
		limits.Bytes = defaultBytes
	}
	if limits.Documents == 0 {
		limits.Documents = defaultDocuments
	}
	if twice := repeated(paths); twice != "" {
		return nil, cli.Usagef("-f %s is given twice", twice)
	}

	var all []*Document
	var faults []cli.Fault
	size := 0
	room := &budget{limit: maxExpanded}
	for _, path := range paths {
		files, passed, err := sources(path)
		notePassed(e, passed)
		if err != nil {
			return nil, err
		}

		before := len(all) + len(faults)
		for _, file := range files {
			// 1. The text of the file.
			from := file.name
			if path == "-" {
				from = path
			}
			b, err := e.ReadText(from, int64(limits.Bytes))
			if err != nil {
				return nil, err
			}

			size += len(b)
			if size > limits.Bytes {
				return nil, cli.Usagef("the files of -f have more than %s together", output.Size(int64(limits.Bytes))).
					WithHint("give fewer files at a time")
			}

			file.values, file.budget = values, room
			file.text = text.Lines(b)
			if len(bytes.TrimSpace(file.text)) == 0 && !file.found {
				return nil, cli.Usagef("%s is empty", file.name)
			}

			// 2. Its documents.
			docs, wrong := file.split()
			if len(all)+len(docs) > limits.Documents {
				return nil, cli.Usagef("the files of -f have more than %d documents", limits.Documents).
					WithHint("give fewer files at a time")
			}
			docs, wrong = file.openAll(docs, wrong)
			if room.exhausted() {
				return nil, cli.FaultsError(cli.CodeUsage, wrong)
			}
			all = append(all, docs...)
			faults = append(faults, wrong...)
		}

		if len(all)+len(faults) == before {
			return nil, holdsNothing(path, files)
		}
	}

	if len(faults) > 0 {
		return nil, cli.FaultsError(cli.CodeUsage, faults)
	}
	return all, nil
}

// ReadForeign reads a file of another program: JSON or YAML, one document or several. It
// returns each as JSON.
func ReadForeign(e *cli.Env, path string) ([]json.RawMessage, error) {
	b, err := e.ReadText(path, defaultBytes)
	if err != nil {
		return nil, err
	}
	file := &source{name: cli.InputName(path), text: text.Lines(b)}
	docs, faults := file.split()
	if len(faults) > 0 {
		return nil, cli.FaultsError(cli.CodeUsage, faults)
	}
	if len(docs) == 0 {
		return nil, cli.Usagef("%s is empty", file.name)
	}
	values := make([]json.RawMessage, len(docs))
	for i, doc := range docs {
		values[i] = doc.JSON
	}
	return values, nil
}

// holdsNothing is the error of a file or directory without documents.
func holdsNothing(path string, files []*source) error {
	if len(files) == 1 && !files[0].found {
		return cli.Usagef("%s holds no document", files[0].name)
	}
	return cli.Usagef("%s holds no document", path).
		WithHint("of a directory these files are read: *%s", strings.Join(cli.ManifestEndings, ", *"))
}

// newSource returns a file that was read as a source.
func newSource(path string, b []byte) *source {
	return &source{name: path, dir: filepath.Dir(path), text: text.Lines(b), found: true}
}

// repeated is the first word that a list has twice, "" if there is none.
func repeated(words []string) string {
	for i, w := range words {
		if slices.Contains(words[:i], w) {
			return w
		}
	}
	return ""
}

// sources returns the files that an argument of -f stands for, and the manifests below it that
// are passed over.
func sources(path string) (files []*source, passed []string, err error) {
	if path == "-" || !isDirectory(path) {
		return []*source{{name: cli.InputName(path), dir: filepath.Dir(path)}}, nil, nil
	}

	f := &folder{seen: map[string]bool{}}
	if err := f.read(path); err != nil {
		return nil, nil, err
	}
	for _, name := range f.files {
		files = append(files, &source{name: name, dir: filepath.Dir(name), found: true})
	}
	return files, f.passed(), nil
}

// Unread returns what Read passes over in the directories of -f: the documents of files whose names are
// not those of manifests, such as web.off, and the manifests that cannot be read. Copies that programs
// make, such as web.yaml~, are left out.
func Unread(e *cli.Env, paths []string, values *Values) (docs []*Document, unclear []string) {
	room := &budget{limit: maxExpanded}
	for _, dir := range slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !isDirectory(path) }) {
		f := &folder{seen: map[string]bool{}}
		if f.read(dir) != nil {
			continue // Read has refused it
		}
		for _, other := range f.others {
			if strings.HasSuffix(other, "~") || f.isCopy(other) {
				continue
			}
			filesOf(other, func(path string, err error) bool {
				found, isClear := documentsOf(e, path, values, room)
				docs = append(docs, found...)
				if err != nil || !isClear && mayBeManifest(path) {
					unclear = append(unclear, path)
				}
				return true
			})
		}
	}
	return docs, unclear
}

// documentsOf returns the documents of a file that may be anything, and whether they could be read.
func documentsOf(e *cli.Env, path string, values *Values, room *budget) ([]*Document, bool) {
	b, err := e.ReadText(path, maxDocument)
	if err != nil {
		return nil, false
	}
	file := newSource(path, b)
	file.values, file.budget = values, room
	docs, faults := file.documents()
	return docs, len(faults) == 0
}

// notePassed names manifests that are in a directory and are not read.
func notePassed(e *cli.Env, passed []string) {
	if len(passed) == 0 {
		return
	}
	named := strings.Join(passed[:min(len(passed), maxPassed)], ", ")
	if more := len(passed) - maxPassed; more > 0 {
		named += fmt.Sprintf(" and %d more", more)
	}
	e.Note("not read: %s (of a directory, files that are not hidden and end in %s are read)", named, strings.Join(cli.ManifestEndings, ", "))
}
