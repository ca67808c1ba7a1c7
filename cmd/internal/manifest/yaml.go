package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/cmd/internal/output"
)

// splitYAML divides a text into its YAML documents. Between them stand lines with "---"
// or "...", which there are not inside of a document, not even in a text (YAML 1.2,
// section 9.1.2).
func splitYAML(text []byte) []*part {
	var parts []*part
	start := 0          // of the document
	line, first := 1, 1 // the line that is looked at, and that of the start
	begun := false      // the document has more than comments and directives
	add := func(end, next int) {
		parts = append(parts, &part{text: text[start:end], start: place{first, 1}})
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

// parseYAML reads the one YAML document of a text, nil if it has none.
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
			err = errors.New("something follows the document")
		}
		return nil, err
	}
	if len(doc.Content) == 0 || isNothing(doc.Content[0]) {
		return nil, nil
	}
	return doc.Content[0], nil
}

// isNothing reports whether a document is but a "---".
func isNothing(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Value == "" && n.Style == 0 }

// fromYAML returns the YAML document of a part as JSON, nil if there are only comments,
// and its faults.
func fromYAML(p *part, room *budget) (json.RawMessage, []trap) {
	root, err := parseYAML(p.text)
	if err != nil {
		limit := maxSearch
		if p.inline {
			limit = maxInlineSearch
		}
		return nil, []trap{syntaxTrap(repaired(p.text), err, limit)}
	}
	if root == nil {
		return nil, nil
	}

	c := &converter{start: p.start, budget: room}
	c.value(root, false)
	if len(c.traps) > 0 || c.stopped {
		return nil, c.traps
	}
	return c.json, nil
}

const (
	// maxNesting bounds lists and objects inside of each other. The server takes 32.
	maxNesting = 500

	// maxBorrowed bounds what aliases add to a document, in bytes: a few lines of them
	// could stand for terabytes.
	maxBorrowed = 16 << 20

	// mergeCost is what a member that "<<" merges counts, in bytes: looking for names that
	// come twice takes time.
	mergeCost = 32

	// memberCost is what copying a merged member is charged to the budget, in bytes.
	memberCost = 16
)

// converter writes YAML nodes as JSON, and collects their faults.
type converter struct {
	start place // of the document in its file
	json  []byte
	traps []trap

	budget  *budget
	stopped bool // a limit was reached, and the output is incomplete

	depth    int
	aliases  map[*yaml.Node]bool // the anchors that are being followed
	borrowed int                 // bytes in what aliases stand for
}

func (c *converter) trap(n *yaml.Node, message string) {
	if c.stopped {
		return
	}
	if len(c.traps) == maxErrors {
		message = tooManyErrors
		c.stopped = true
	}
	c.traps = append(c.traps, trap{place{n.Line, n.Column}, message})
}

// spend charges bytes to the budget, and reports whether the conversion may continue.
func (c *converter) spend(size int) bool {
	if !c.budget.spend(size) {
		c.stopped = true
	}
	return !c.stopped
}

// value writes one value. lines says that the last line break of block text belongs to
// it.
func (c *converter) value(n *yaml.Node, lines bool) {
	size := 1 + len(n.Value)
	if len(c.aliases) > 0 && !c.borrow(n, size) {
		return
	}
	if n.Style&yaml.TaggedStyle != 0 {
		size += len(n.Tag)
	}
	if !c.spend(size) {
		return
	}

	c.depth++
	defer func() { c.depth-- }()
	if c.depth > maxNesting {
		c.trap(n, "is nested deeper than "+strconv.Itoa(maxNesting)+" levels")
		return
	}

	switch n.Kind {
	case yaml.AliasNode:
		if !c.follow(n) {
			return
		}
		c.value(n.Alias, lines)
		delete(c.aliases, n.Alias)
	case yaml.MappingNode:
		c.object(n, lines)
	case yaml.SequenceNode:
		c.json = append(c.json, '[')
		for i, item := range n.Content {
			if i > 0 {
				c.json = append(c.json, ',')
			}
			c.value(item, lines)
		}
		c.json = append(c.json, ']')
	default:
		c.scalar(n, lines)
	}
}

// borrow counts the nodes behind an alias, and reports whether there are not too many.
func (c *converter) borrow(n *yaml.Node, size int) bool {
	c.borrowed += size
	if c.borrowed > maxBorrowed {
		c.trap(n, fmt.Sprintf("the aliases stand for more than %d MiB", maxBorrowed>>20))
		c.stopped = true
	}
	return !c.stopped
}

// follow notes that an alias is replaced by what it stands for. The caller deletes it
// from c.aliases afterwards.
func (c *converter) follow(n *yaml.Node) bool {
	if c.aliases[n.Alias] {
		c.trap(n, "the anchor "+strconv.Quote(n.Value)+" contains itself")
		return false
	}
	if c.aliases == nil {
		c.aliases = map[*yaml.Node]bool{}
	}
	c.aliases[n.Alias] = true
	return true
}

func (c *converter) object(n *yaml.Node, lines bool) {
	c.json = append(c.json, '{')
	for i, m := range c.members(n) {
		if c.stopped {
			return
		}
		if i > 0 {
			c.json = append(c.json, ',')
		}
		c.json = append(c.json, output.Quoted(m.name)...)
		c.json = append(c.json, ':')
		c.value(m.value, lines || output.KeepsLines(m.name))
	}
	c.json = append(c.json, '}')
}

// yamlMember is a member of an object.
type yamlMember struct {
	name  string
	key   *yaml.Node
	value *yaml.Node
}

// members returns the members of an object, with those that "<<" merges into it.
func (c *converter) members(n *yaml.Node) []yamlMember {
	all := make([]yamlMember, 0, len(n.Content)/2)
	merges := false
	given := make(map[string]*yaml.Node, len(n.Content)/2)
	for i := 0; i+1 < len(n.Content); i += 2 {
		m := yamlMember{key: n.Content[i], value: n.Content[i+1]}
		if m.key.ShortTag() == "!!merge" {
			merges = true
			all = append(all, m)
			continue
		}

		m.name = c.name(m.key)
		if !c.spend(len(m.name)) { // a name may be an alias, too
			return nil
		}
		if first := given[m.name]; first != nil {
			at := c.start.plus(place{first.Line, first.Column})
			c.trap(m.key, fmt.Sprintf("mapping key %.200q already defined at [%d:%d]", m.name, at.line, at.column))
		}
		given[m.name] = m.key
		all = append(all, m)
	}

	if !merges {
		return all
	}

	// The object's own members win over merged ones, and an earlier one of several wins
	// over a later one.
	var merged []yamlMember
	for _, m := range all {
		if m.key.ShortTag() != "!!merge" {
			merged = append(merged, m)
			continue
		}
		for _, from := range c.merged(m.value) {
			if !c.spend(memberCost + len(from.name)) {
				return nil
			}
			if given[from.name] == nil {
				given[from.name] = from.key
				merged = append(merged, from)
			}
		}
	}
	return merged
}

// merged returns the members of what stands behind "<<": an object or a list of them.
func (c *converter) merged(n *yaml.Node) []yamlMember {
	size := mergeCost * (1 + len(n.Content))
	if !c.borrow(n, size) || !c.spend(size) {
		return nil
	}

	switch n.Kind {
	case yaml.AliasNode:
		if !c.follow(n) {
			return nil
		}
		all := c.merged(n.Alias)
		delete(c.aliases, n.Alias)
		return all
	case yaml.MappingNode:
		return c.members(n)
	case yaml.SequenceNode:
		var all []yamlMember
		for _, item := range n.Content {
			all = append(all, c.merged(item)...)
		}
		return all
	}

	c.trap(n, "<< takes an object, or a list of objects")
	return nil
}

// name returns the name of a member as it is written.
func (c *converter) name(key *yaml.Node) string {
	key = resolved(key)
	if key.Kind != yaml.ScalarNode {
		c.trap(key, "found an invalid key for this map: a name is text")
		return ""
	}
	if message := nameTrap(key); message != "" {
		c.trap(key, message)
	}
	return key.Value
}

// scalar writes text, a number, true, false or null.
func (c *converter) scalar(n *yaml.Node, lines bool) {
	text := n.Value
	if n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 && !lines {
		text = strings.TrimRight(text, "\n") // a document has no place for it
	}

	tag := n.ShortTag()
	isPlain := n.Style&^yaml.TaggedStyle == 0
	switch {
	case isPlain && n.Style == 0 && isJSONNumber(text):
		c.json = append(c.json, text...)
	case tag == "!!null":
		c.json = append(c.json, "null"...)
	case tag == "!!bool":
		isTrue := slices.Contains([]string{"true", "yes", "on", "y"}, strings.ToLower(text)) // all but true only with a tag
		c.json = strconv.AppendBool(c.json, isTrue)
	case tag == "!!int", tag == "!!float":
		c.number(n, tag)
	case len(tag) > 1 && tag[0] == '!' && tag[1] != '!': // for another program, such as !vault: the rest alone is not the value
		c.json = append(c.json, output.Quoted(strings.TrimSpace(tag+" "+text))...)
	default: // dates are text, too
		c.json = append(c.json, output.Quoted(text)...)
	}
}

// number writes a number that JSON writes in another way, such as 0x1F or .5.
func (c *converter) number(n *yaml.Node, tag string) {
	value, isNumber := readNumber(n.Value, tag)
	if !isNumber {
		c.json = append(c.json, output.Quoted(n.Value)...)
		return
	}
	if value == "" {
		c.trap(n, n.Value+" has no form in JSON")
		return
	}
	c.json = append(c.json, value...)
}

// readNumber returns a number of YAML as JSON has it, "" if JSON does not have it. Digits
// behind a zero that are not octal, such as a postcode, are text.
func readNumber(text, tag string) (value string, isNumber bool) {
	plain := strings.ReplaceAll(text, "_", "")
	if tag == "!!int" {
		if i, err := strconv.ParseInt(plain, 0, 64); err == nil {
			return strconv.FormatInt(i, 10), true
		}
		if u, err := strconv.ParseUint(plain, 0, 64); err == nil {
			return strconv.FormatUint(u, 10), true
		}
	}

	digits := strings.TrimLeft(plain, "+-")
	if len(digits) > 1 && digits[0] == '0' && digits[1] >= '0' && digits[1] <= '9' {
		return "", false
	}
	f, err := strconv.ParseFloat(strings.TrimPrefix(plain, "+"), 64)
	if err != nil {
		return "", strings.HasPrefix(digits, ".") // .inf and .nan
	}
	b, _ := json.Marshal(f) // is finite
	return string(b), true
}

// isJSONNumber reports whether a text is a number as JSON writes it.
func isJSONNumber(s string) bool {
	return s != "" && (s[0] == '-' || s[0] >= '0' && s[0] <= '9') && json.Valid([]byte(s))
}

// resolved returns what an alias stands for, and any other node itself.
func resolved(n *yaml.Node) *yaml.Node {
	for range 100 {
		if n == nil || n.Kind != yaml.AliasNode {
			return n
		}
		n = n.Alias
	}
	return nil
}

// member returns the value of a member of n, a node of the part, or nil if there is none.
// Merged members count. Each mapping is indexed once, since a document may have many errors.
func (p *part) member(n *yaml.Node, name string) *yaml.Node {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil
	}

	index := p.indexes[n]
	if index == nil {
		index = map[string]*yaml.Node{}
		for _, m := range slices.Backward(new(converter).members(n)) { // the first one wins
			index[m.name] = m.value
		}
		p.indexes[n] = index
	}
	return resolved(index[name])
}
