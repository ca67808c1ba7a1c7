package store

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/cpctl/cpctl/internal/jsontree"
)

// Element is one --set, --add or --remove: a dotted path of member names and a JSON
// value. Below labels and annotations the rest of the path is one key, because those
// keys contain dots.
type Element struct {
	Path  string          `json:"path"`
	Value json.RawMessage `json:"value"`
}

// Amend adds the changes of --set, --add and --remove to a merge patch.
//
// A set puts the value at its path. An add appends it to the list there, unless the
// list has it already. A remove takes it out of the list, and it is a fault if the list
// does not have it. The lists are those of the patch, or else those of current
// (canonical bytes, nil on create), and the returned patch has them whole.
//
// Without any changes the patch is returned as it is, and its faults are found where it
// is applied. The error is an *Error that lists every fault.
func Amend(current, patch []byte, set, add, remove []Element) ([]byte, error) {
	if len(set)+len(add)+len(remove) == 0 {
		return patch, nil
	}

	p := &patchEditor{
		patchDecoder: parsePatch(patch),
		members:      map[*jsontree.Node]map[string]int{},
		listOf:       map[*jsontree.Node]*editedList{},
	}
	if len(current) > 0 {
		p.current = parse(current, len(current), &p.faults)
	}
	if len(p.faults) > 0 {
		return nil, p.refusal("document")
	}

	for _, e := range set {
		if v, steps := p.parseElement(e); v != nil {
			p.setMember(e.Path, steps, v)
		}
	}

	for _, e := range add {
		if list, v := p.listFor(e); list != nil {
			list.add(v)
		}
	}

	for _, e := range remove {
		if list, v := p.listFor(e); list != nil && !list.remove(v) {
			p.add(e.Path, "%s is not in the list", quote(string(canonicalJSON(v))))
		}
	}

	if err := p.refusal("document"); err != nil {
		return nil, err
	}
	for _, list := range p.lists {
		list.Items = slices.DeleteFunc(list.Items, func(item *jsontree.Node) bool { return item == nil })
	}
	return p.root.Append(nil, jsontree.Compact), nil
}

// patchEditor applies elements to a patch. A request may have tens of thousands of them,
// so the editor indexes the objects and lists that it edits instead of searching them.
type patchEditor struct {
	*patchDecoder
	current *jsontree.Node // nil on create

	members map[*jsontree.Node]map[string]int // positions by name, for large objects
	lists   []*editedList
	listOf  map[*jsontree.Node]*editedList
}

// parseElement returns the value and the path of an element. The value is nil after a
// fault.
func (p *patchDecoder) parseElement(e Element) (*jsontree.Node, []string) {
	var fs faults
	if len(p.faults) > maxFaults {
		return nil, nil // enough faults are listed
	}

	v := parse(e.Value, maxPatch, &fs)
	if len(fs) > 0 {
		p.add(e.Path, "%s", fs[0].Message)
		return nil, nil
	}

	steps := strings.Split(e.Path, ".")
	if len(steps) > 2 && (steps[0] == "labels" || steps[0] == "annotations") {
		steps = []string{steps[0], strings.Join(steps[1:], ".")}
	}
	if len(steps) > jsontree.MaxDepth || contains(steps, "") || !utf8.ValidString(e.Path) {
		p.add(quote(e.Path), "is not a path such as token_policy.access_token_ttl")
		return nil, nil
	}
	return v, steps
}

// indexedMembers is the number of members from which an object gets an index.
const indexedMembers = 32

// position returns the position of a member in n, or -1.
func (p *patchEditor) position(n *jsontree.Node, name string) int {
	if len(n.Members) < indexedMembers {
		return slices.IndexFunc(n.Members, func(m jsontree.Member) bool { return m.Name == name })
	}

	index := p.members[n]
	if index == nil {
		index = map[string]int{}
		p.members[n] = index
	}
	for i := len(index); i < len(n.Members); i++ { // members are only ever appended
		index[n.Members[i].Name] = i
	}
	if i, found := index[name]; found {
		return i
	}
	return -1
}

// find returns the value at a path below n, or nil. n may be nil.
func (p *patchEditor) find(n *jsontree.Node, steps ...string) *jsontree.Node {
	if n == nil {
		return nil
	}
	for _, name := range steps {
		i := p.position(n, name)
		if i < 0 {
			return nil
		}
		n = n.Members[i].Value
	}
	return n
}

// setMember sets the member of the patch at a path, and creates the missing objects
// above it.
func (p *patchEditor) setMember(path string, steps []string, v *jsontree.Node) {
	n := p.root
	for _, name := range steps[:len(steps)-1] {
		next := p.find(n, name)
		if next == nil {
			next = jsontree.NewObject()
			n.Add(name, next)
		}
		if next.Kind != jsontree.Object {
			p.add(path, "cannot be set: %s is no object in the document given", quote(name))
			return
		}
		n = next
	}

	last := steps[len(steps)-1]
	if i := p.position(n, last); i >= 0 {
		n.Members[i].Value = v
		return
	}
	n.Add(last, v)
}

// listFor returns the list at an element's path and the element's value. On first use it
// copies the list into the patch. The list is nil after an error.
func (p *patchEditor) listFor(e Element) (*editedList, *jsontree.Node) {
	v, steps := p.parseElement(e)
	if v == nil {
		return nil, nil
	}

	n := p.find(p.root, steps...)
	if list := p.listOf[n]; list != nil {
		return list, v
	}
	if n == nil {
		n = p.find(p.current, steps...)
	}
	if n == nil || n.Kind == jsontree.Null {
		n = &jsontree.Node{Kind: jsontree.List}
	}
	if n.Kind != jsontree.List {
		p.add(e.Path, "is not a list; set it instead")
		return nil, nil
	}

	list := &editedList{&jsontree.Node{Kind: jsontree.List, Items: slices.Clone(n.Items)}, map[string][]int{}}
	for i, item := range list.Items {
		key := string(canonicalJSON(item))
		list.positions[key] = append(list.positions[key], i)
	}
	p.setMember(e.Path, steps, list.Node)
	p.lists = append(p.lists, list)
	p.listOf[list.Node] = list
	return list, v
}

// editedList is a list in a patch. Removed items stay in it as nil until Amend ends.
type editedList struct {
	*jsontree.Node
	positions map[string][]int // of the items, by their canonical JSON
}

// add appends v unless the list has it already.
func (l *editedList) add(v *jsontree.Node) {
	key := string(canonicalJSON(v))
	if len(l.positions[key]) == 0 {
		l.positions[key] = []int{len(l.Items)}
		l.Items = append(l.Items, v)
	}
}

// remove removes the first item that equals v, and reports whether there was one.
func (l *editedList) remove(v *jsontree.Node) bool {
	key := string(canonicalJSON(v))
	at := l.positions[key]
	if len(at) == 0 {
		return false
	}
	l.Items[at[0]] = nil
	l.positions[key] = at[1:]
	return true
}
