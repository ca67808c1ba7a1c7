package jsontree

import (
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"
)

// MaxDepth is the maximum nesting depth of lists and objects.
const MaxDepth = 32

// Fault is an error in a JSON text, and its position. Path is empty if the error applies to the
// whole text.
type Fault struct{ Path, Message string }

// maxFaults is the maximum number of errors reported for one text.
const maxFaults = 101

// Parse parses one JSON value. It is stricter than encoding/json: it rejects invalid UTF-8, lone
// surrogates (which would become U+FFFD), duplicate member names, and nesting deeper than
// [MaxDepth]. The node is nil if the text cannot be parsed at all.
func Parse(b []byte) (*Node, []Fault) {
	p := parser{b: string(b)}
	n := p.document()
	if n == nil {
		return nil, []Fault{{Message: describeParseError(b)}}
	}
	return n, p.faults
}

// describeParseError returns the message for text that cannot be parsed.
func describeParseError(b []byte) string {
	switch {
	case !utf8.Valid(b):
		return "is not valid UTF-8"
	case exceedsDepth(b, MaxDepth):
		return fmt.Sprintf("is nested deeper than %d levels", MaxDepth)
	}
	return "is not valid JSON: " + syntaxError(b)
}

// syntaxError describes the syntax error in b, with its byte offset.
func syntaxError(b []byte) string {
	var whole json.RawMessage
	err := json.Unmarshal(b, &whole)
	if message, offset, ok := SyntaxError(b, err); ok {
		return fmt.Sprintf("%s at byte %d", message, min(offset+1, len(b)))
	}
	return fmt.Sprint(err)
}

// exceedsDepth reports whether objects and lists are nested deeper than limit.
func exceedsDepth(b []byte, limit int) bool {
	depth := 0
	inString := false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && (c == '{' || c == '['):
			depth++
			if depth > limit {
				return true
			}
		case !inString && (c == '}' || c == ']'):
			depth--
		}
	}

	return false
}

// parser builds the nodes and checks the text in one pass, which is faster than a pass
// for each check. It accepts the same texts as json.Valid (RFC 8259), except for
// invalid UTF-8 and deep nesting.
type parser struct {
	b         string // the input; node strings are slices of it
	i         int
	depth     int
	nonASCII  bool   // the text has bytes above 0x7f
	invalid   bool   // the text is not JSON, so all nodes must be discarded
	freeNodes []Node // preallocated nodes
	path      Path
	faults    []Fault
}

// addError records an error at the current path.
func (p *parser) addError(message string) {
	if len(p.faults) < maxFaults {
		p.faults = append(p.faults, Fault{p.path.String(), message})
	}
}

// document parses the whole text as one value. It returns nil if that fails.
func (p *parser) document() *Node {
	n := p.value()
	if p.invalid {
		return nil
	}
	p.skipSpace()
	if p.i < len(p.b) || (p.nonASCII && !utf8.ValidString(p.b)) {
		return nil
	}
	return n
}

// skipSpace skips white space and returns the first byte of the next token, or 0 at the
// end.
func (p *parser) skipSpace() byte {
	for ; p.i < len(p.b); p.i++ {
		switch c := p.b[p.i]; c {
		case ' ', '\t', '\r', '\n':
		default:
			return c
		}
	}
	return 0
}

// expect skips white space and the byte c. The text is invalid if another byte is next.
func (p *parser) expect(c byte) {
	if p.skipSpace() != c {
		p.invalid = true
		return
	}
	p.i++
}

// newNode returns a new node.
func (p *parser) newNode(kind byte, text string) *Node {
	if len(p.freeNodes) == 0 {
		p.freeNodes = make([]Node, 16)
	}
	n := &p.freeNodes[0]
	p.freeNodes = p.freeNodes[1:]
	n.Kind = kind
	n.Text = text
	return n
}

// value parses the next value. The caller must check p.invalid before it continues.
func (p *parser) value() *Node {
	switch c := p.skipSpace(); c {
	case '{', '[':
		p.depth++
		if p.depth > MaxDepth {
			p.invalid = true
			return nil
		}

		var n *Node
		if c == '{' {
			n = p.object()
		} else {
			n = p.list()
		}
		p.depth--
		return n
	case '"':
		return p.newNode(String, p.stringText())
	case 'n':
		return p.newNode(Null, p.literal("null"))
	case 't':
		return p.newNode(Bool, p.literal("true"))
	case 'f':
		return p.newNode(Bool, p.literal("false"))
	}

	return p.newNode(Number, p.number())
}

// literal parses null, true or false.
func (p *parser) literal(text string) string {
	if !strings.HasPrefix(p.b[p.i:], text) {
		p.invalid = true
		return ""
	}
	p.i += len(text)
	return text
}

// number parses a number: -?(0|[1-9][0-9]*)(\\.[0-9]+)?([eE][+-]?[0-9]+)?
func (p *parser) number() string {
	start := p.i
	p.acceptOneOf("-")
	if !p.acceptOneOf("0") {
		p.digits()
	}
	if p.acceptOneOf(".") {
		p.digits()
	}
	if p.acceptOneOf("eE") {
		p.acceptOneOf("+-")
		p.digits()
	}
	return p.b[start:p.i]
}

// acceptOneOf skips the next byte if it is in set.
func (p *parser) acceptOneOf(set string) bool {
	if p.i >= len(p.b) || strings.IndexByte(set, p.b[p.i]) < 0 {
		return false
	}
	p.i++
	return true
}

// digits skips one or more digits.
func (p *parser) digits() {
	start := p.i
	for p.i < len(p.b) && '0' <= p.b[p.i] && p.b[p.i] <= '9' {
		p.i++
	}
	p.invalid = p.invalid || p.i == start
}

// object parses the object at the current position.
func (p *parser) object() *Node {
	n := p.newNode(Object, "")
	if p.depth == 1 {
		n.Members = make([]Member, 0, 32) // most documents have fewer than 32 fields
	}
	var seen map[string]bool // detects duplicate names; created only for large objects
	p.i++
	for first := true; p.skipSpace() != '}' && !p.invalid; first = false {
		if !first {
			p.expect(',')
		}
		if p.skipSpace() != '"' {
			p.invalid = true
			return nil
		}

		name := p.stringText()
		p.expect(':')
		if p.invalid {
			return nil
		}

		p.path.PushMember(name)
		value := p.value()
		if seen == nil && len(n.Members) == 64 {
			seen = make(map[string]bool, 256)
			for _, m := range n.Members {
				seen[m.Name] = true
			}
		}
		if seen[name] || (seen == nil && n.Get(name) != nil) {
			p.addError("is specified more than once")
		} else {
			n.Members = append(n.Members, Member{name, value})
		}
		if seen != nil {
			seen[name] = true
		}
		p.path.Pop()
	}

	p.expect('}')
	return n
}

// list parses the list at the current position.
func (p *parser) list() *Node {
	n := p.newNode(List, "")
	p.i++
	for p.skipSpace() != ']' && !p.invalid {
		if len(n.Items) > 0 {
			p.expect(',')
		}
		if p.invalid {
			return nil
		}

		p.path.PushIndex(len(n.Items))
		n.Items = append(n.Items, p.value())
		p.path.Pop()
	}

	p.expect(']')
	return n
}

// stringText parses the string at the current position and returns its decoded value.
func (p *parser) stringText() string {
	start, plain := p.i, true
	for p.i++; p.i < len(p.b) && p.b[p.i] != '"'; p.i++ {
		switch c := p.b[p.i]; {
		case c < ' ':
			p.invalid = true
		case c == '\\':
			plain = false
			p.escape()
		case c >= utf8.RuneSelf:
			p.nonASCII = true
		}
	}

	if p.i >= len(p.b) || p.invalid {
		p.invalid = true
		return ""
	}

	p.i++
	s := p.b[start+1 : p.i-1]
	if !plain {
		s = unescape(p.b[start:p.i])
	}
	if (p.nonASCII || !plain) && strings.ContainsRune(s, utf8.RuneError) {
		p.addError("contains a character that could not be decoded (U+FFFD)")
	}
	return s
}

// unescape decodes a string that the parser has checked.
func unescape(quoted string) (s string) {
	_ = json.Unmarshal([]byte(quoted), &s)
	return s
}

// escape validates an escape sequence and advances to its last byte.
func (p *parser) escape() {
	p.i++
	switch {
	case p.i >= len(p.b):
	case p.b[p.i] == 'u':
		for range 4 {
			p.i++
			p.invalid = p.invalid || p.i >= len(p.b) || strings.IndexByte("0123456789abcdefABCDEF", p.b[p.i]) < 0
		}
	default:
		p.invalid = p.invalid || strings.IndexByte(`"\/bfnrt`, p.b[p.i]) < 0
	}
}
