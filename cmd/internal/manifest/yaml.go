package manifest

import (
	"bytes"
	"errors"
	"io"

	"go.yaml.in/yaml/v3"
)

// splitYAML splits text into YAML documents at "---" and "..." lines. These markers cannot occur
// inside a document, not even in a string (YAML 1.2, section 9.1.2).
func splitYAML(text []byte) []*part {
	var parts []*part
	start := 0          // offset of the current document
	line, first := 1, 1 // current line, and first line of the document
	begun := false      // the document has more than comments and directives
	add := func(end, next int) {
		parts = append(parts, &part{text: text[start:end], start: position{first, 1}})
		start = end
		first = next
		begun = false
	}

	for at := 0; at < len(text); line++ {
		length := bytes.IndexByte(text[at:], '\n') + 1
		if length == 0 {
			length = len(text) - at
		}

		one := text[at : at+length]
		switch {
		case isMark(one, "---"):
			if begun {
				add(at, line)
			}
			begun = true
		case isMark(one, "..."):
			add(at+length, line+1)
		case !begun:
			one = bytes.TrimSpace(one)
			begun = len(one) > 0 && one[0] != '#' && one[0] != '%'
		}
		at += length
	}

	add(len(text), line)
	return parts
}

func isMark(line []byte, mark string) bool {
	rest, found := bytes.CutPrefix(line, []byte(mark))
	return found && (len(rest) == 0 || bytes.IndexByte([]byte(" \t\n"), rest[0]) >= 0)
}

// parseYAML parses text as a single YAML document. It returns nil if the document is empty.
func parseYAML(text []byte) (*yaml.Node, error) {
	if err := checkTagDirectives(text); err != nil {
		return nil, err
	}
	root, err := parseFrom(bytes.NewReader(text))
	if err == nil {
		return root, nil
	}
	root, err = parseFrom(bytes.NewReader(repaired(text)))
	restoreBraces(root)
	return root, err
}

func parseFrom(r io.Reader) (*yaml.Node, error) {
	dec := yaml.NewDecoder(r)
	var doc yaml.Node
	if err := dec.Decode(&doc); err != nil {
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return nil, err
	}

	var more yaml.Node
	if err := dec.Decode(&more); !errors.Is(err, io.EOF) {
		if err == nil {
			err = errors.New("unexpected content after the document")
		}
		return nil, err
	}
	if len(doc.Content) == 0 || isEmptyNode(doc.Content[0]) {
		return nil, nil
	}
	return doc.Content[0], nil
}

// isEmptyNode reports whether n has no text, like an omitted value or a document that is only "---".
func isEmptyNode(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.Value == "" && n.Style == 0
}
