package config

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/base/text"
	"github.com/cpctl/cpctl/pkg/store"
)

// document is the YAML form of a File.
type document struct {
	FormatVersion string    `yaml:"format_version"`
	Current       string    `yaml:"current_context,omitempty"`
	Contexts      []Context `yaml:"contexts"`
}

// encode returns f as YAML. It fails if the result does not decode to the same value, for example
// because a string is not valid UTF-8.
func encode(f *File) ([]byte, error) {
	if err := f.check(); err != nil {
		return nil, err
	}

	var b bytes.Buffer
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(2)
	if err := encoder.Encode(document{FormatVersion, f.Current, f.Contexts}); err != nil {
		return nil, err
	}

	back, err := decode(b.Bytes())
	if err != nil {
		return nil, fmt.Errorf("cannot encode the config file: the result is invalid: %w", err)
	}
	if !reflect.DeepEqual(back, canonical(f)) {
		return nil, errors.New("cannot encode the config file without altering its values")
	}
	return b.Bytes(), nil
}

// canonical returns a copy in which empty lists are nil.
func canonical(f *File) *File {
	c := &File{Current: f.Current}
	for _, x := range f.Contexts {
		if len(x.Servers) == 0 {
			x.Servers = nil
		}
		c.Contexts = append(c.Contexts, x)
	}
	return c
}

// decode parses a config file. An empty file has no contexts. Unknown fields are an error, because
// they are either typos or would be lost on the next write. Errors never quote values from the
// file, which may be part of a private key.
func decode(b []byte) (*File, error) {
	b, err := text.Decode(b)
	if err != nil {
		return nil, store.Errorf(store.CodeInvalid, "the file %v", err)
	}

	var root yaml.Node
	if err := yaml.Unmarshal(text.Lines(b), &root); err != nil {
		return nil, yamlError(err)
	}
	if len(root.Content) == 0 {
		return &File{}, nil
	}

	doc := root.Content[0]
	version := fieldValue(doc, "format_version")
	major, _, _ := strings.Cut(version, ".")
	switch ours, _, _ := strings.Cut(FormatVersion, "."); {
	case version == "":
		return nil, store.Errorf(store.CodeInvalid, "format_version is missing").WithHint("add this line at the top of the file: format_version: %q", FormatVersion)
	case major != ours:
		return nil, store.Errorf(store.CodeNewer, "unsupported format version %.16q; this version of cpctl reads %s", version, FormatVersion).
			WithHint("use the version of cpctl that wrote the file, or another config file: --config FILE")
	}

	f := new(File)
	err = eachField(doc, func(name string, value *yaml.Node) (err error) {
		switch name {
		case "format_version":
		case "current_context":
			f.Current, err = scalar(value)
		case "contexts":
			f.Contexts, err = list(value, readContext)
		default:
			return errUnknown
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, f.check()
}

// readContext decodes one context.
func readContext(n *yaml.Node) (Context, error) {
	var c Context
	err := eachField(n, func(name string, value *yaml.Node) (err error) {
		switch name {
		case "name":
			c.Name, err = scalar(value)
		case "servers":
			c.Servers, err = list(value, scalar)
		case "tenant":
			c.Tenant, err = scalar(value)
		case "ca":
			c.CA, err = scalar(value)
		case "certificate":
			c.Certificate, err = scalar(value)
		case "key":
			var key string
			key, err = scalar(value)
			c.Key = PrivateKey(key)
		default:
			return errUnknown
		}
		return err
	})
	return c, err
}

// errUnknown is returned by the callback of eachField for an unknown field.
var errUnknown = errors.New("unknown field")

// eachField calls read for each field of a YAML mapping. Duplicate fields are an error.
func eachField(n *yaml.Node, read func(name string, value *yaml.Node) error) error {
	if isNull(n) {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		return errorAt(n, "must be an object")
	}

	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if seen[key.Value] {
			return errorAt(key, "duplicate field")
		}
		seen[key.Value] = true

		err := read(key.Value, n.Content[i+1])
		if errors.Is(err, errUnknown) {
			return errorAt(key, fmt.Sprintf("unknown field %.64q", key.Value))
		}
		if err != nil {
			return err
		}
	}

	return nil
}

// list decodes a YAML sequence. It treats null as an empty list.
func list[T any](n *yaml.Node, read func(*yaml.Node) (T, error)) ([]T, error) {
	if isNull(n) {
		return nil, nil
	}
	if n.Kind != yaml.SequenceNode {
		return nil, errorAt(n, "must be a list")
	}

	var all []T
	for _, item := range n.Content {
		one, err := read(item)
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, nil
}

// scalar returns a scalar's literal text, even if it looks like a number. It treats null as "".
func scalar(n *yaml.Node) (string, error) {
	if isNull(n) {
		return "", nil
	}
	if n.Kind != yaml.ScalarNode || n.ShortTag() == "!!binary" {
		return "", errorAt(n, "must be a string")
	}
	return n.Value, nil
}

// fieldValue returns the scalar value of the named field, or "".
func fieldValue(n *yaml.Node, name string) string {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Kind == yaml.MappingNode && n.Content[i].Value == name {
			return n.Content[i+1].Value
		}
	}
	return ""
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// errorAt returns an error that includes the position of n in the file.
func errorAt(n *yaml.Node, message string) error {
	return store.Errorf(store.CodeInvalid, "line %d, column %d: %s", n.Line, n.Column, message)
}

// yamlErrorPattern matches parser errors that have a line number. Other parser errors may quote the
// file, for example the name of an anchor.
var yamlErrorPattern = lazy.Regexp(`^yaml: (line [0-9]+: .*)$`)

// yamlError returns the error for invalid YAML, without any text of the file.
func yamlError(err error) error {
	match := yamlErrorPattern().FindStringSubmatch(err.Error())
	if match == nil {
		return store.Errorf(store.CodeInvalid, "invalid YAML")
	}
	return store.Errorf(store.CodeInvalid, "%s", match[1])
}
