package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// Node parses the first JSON value in doc into unstyled YAML nodes with line and column numbers.
// Duplicate keys are an error, because YAML does not allow them.
func Node(doc []byte) (*yaml.Node, error) {
	r := &nodeReader{text: doc, dec: json.NewDecoder(bytes.NewReader(doc)), line: 1, column: 1}
	r.dec.UseNumber()
	return r.value()
}

// nodeOfTree converts parsed JSON to unstyled YAML nodes without positions.
func nodeOfTree(tree *jsontree.Node) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Value: tree.Text}
	switch tree.Kind {
	case jsontree.String:
		n.Tag = "!!str"
	case jsontree.List:
		n.Kind, n.Tag = yaml.SequenceNode, "!!seq"
		for _, item := range tree.Items {
			n.Content = append(n.Content, nodeOfTree(item))
		}
	case jsontree.Object:
		n.Kind, n.Tag = yaml.MappingNode, "!!map"
		for _, m := range tree.Members {
			n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: m.Name}, nodeOfTree(m.Value))
		}
	}
	return n
}

// nodeReader converts JSON tokens to YAML nodes and tracks their positions.
type nodeReader struct {
	text []byte
	dec  *json.Decoder

	at           int // byte offset that line and column refer to
	line, column int
}

// value reads the next value.
func (r *nodeReader) value() (*yaml.Node, error) {
	token, line, column, err := r.next()
	if err != nil {
		return nil, err
	}

	n := &yaml.Node{Kind: yaml.ScalarNode, Line: line, Column: column}
	switch token := token.(type) {
	case json.Delim:
		return n, r.block(n, token)
	case string:
		n.Tag = "!!str"
		n.Value = token
	case nil:
		n.Value = "null"
	default: // numbers, true and false are the same in YAML
		n.Value = fmt.Sprint(token)
	}

	return n, nil
}

// block reads the contents and the closing bracket of an object or a list.
func (r *nodeReader) block(n *yaml.Node, opening json.Delim) error {
	n.Kind = yaml.SequenceNode
	n.Tag = "!!seq"
	if opening == '{' {
		n.Kind = yaml.MappingNode
		n.Tag = "!!map"
	}

	names := map[string]bool{}
	for r.dec.More() {
		part, err := r.value()
		if err != nil {
			return err
		}
		n.Content = append(n.Content, part)
		if opening != '{' {
			continue
		}

		if names[part.Value] {
			return fmt.Errorf("has duplicate key %q", part.Value)
		}
		names[part.Value] = true

		value, err := r.value()
		if err != nil {
			return err
		}
		n.Content = append(n.Content, value)
	}

	_, _, _, err := r.next()
	return err
}

// next returns the next token and its position.
func (r *nodeReader) next() (token json.Token, line, column int, err error) {
	start := int(r.dec.InputOffset())
	token, err = r.dec.Token()
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, 0, 0, err
	}

	for start < len(r.text) && bytes.IndexByte([]byte(" \t\r\n,:"), r.text[start]) >= 0 {
		start++
	}

	between := r.text[r.at:start]
	lines := bytes.Count(between, []byte("\n"))
	if lines > 0 {
		r.line += lines
		r.column = 1
		between = between[bytes.LastIndexByte(between, '\n')+1:]
	}
	r.column += utf8.RuneCount(between)
	r.at = start
	return token, r.line, r.column, nil
}
