package store

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// Element is the argument of one --set, --add or --remove flag: a dotted path of field names and a
// JSON value. Under labels, annotations and workload.claims the rest of the path is a single key,
// because those keys may contain dots.
type Element struct {
	Path  string          `json:"path"`
	Value json.RawMessage `json:"value"`
}

// Amend folds the --set, --add and --remove flags into a merge patch.
//
// A set stores the value at its path. An add appends the value to the list at its path, unless the
// list already contains it. A remove deletes the value from the list, and fails if the list does
// not contain it. Each list is taken from the patch, or else from current (the canonical document,
// nil on create). The returned patch contains every edited list in full.
//
// If there are no elements, the patch is returned unchanged and is validated later, when it is
// applied. The error is an [*Error] that lists every invalid field.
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
		p.current = parse(current, len(current), &p.fieldErrors)
	}
	if len(p.fieldErrors) > 0 {
		return nil, p.asError("document")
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
			text := v.Text
			if v.Kind != jsontree.String {
				text = string(canonicalJSON(v))
			}
			p.add(e.Path, "%s is not in the list", quote(text))
		}
	}

	if err := p.asError("document"); err != nil {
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
	current *jsontree.Node // the stored document; nil on create

	members map[*jsontree.Node]map[string]int // for each large JSON object, the positions of its fields by name
	lists   []*editedList
	listOf  map[*jsontree.Node]*editedList
}

// parseElement returns an element's value and the steps of its path. If the element is invalid,
// parseElement records an error and returns a nil value.
func (p *patchDecoder) parseElement(e Element) (*jsontree.Node, []string) {
	var errs fieldErrors
	if len(p.fieldErrors) > maxFieldErrors {
		return nil, nil // the error list is full
	}

	v := parse(e.Value, maxPatch, &errs)
	if len(errs) > 0 {
		p.add(e.Path, "%s", errs[0].Message)
		return nil, nil
	}

	steps := strings.Split(e.Path, ".")
	keysMayHaveDots := steps[0] == "labels" || steps[0] == "annotations"
	if keysMayHaveDots && len(steps) > 2 {
		steps = []string{steps[0], strings.Join(steps[1:], ".")}
	}
	if name, isClaim := strings.CutPrefix(e.Path, "workload.claims."); isClaim {
		steps = []string{"workload", "claims", name}
	}
	malformed := contains(steps, "") || !utf8.ValidString(e.Path)
	if malformed || len(steps) > jsontree.MaxDepth {
		p.add(quote(e.Path), "must be a field path such as token_policy.access_token_ttl")
		return nil, nil
	}
	return v, steps
}

// indexedMembers is the number of fields at which an object becomes large enough to index.
const indexedMembers = 32

// position returns the index of the named field in n.Members, or -1.
func (p *patchEditor) position(n *jsontree.Node, name string) int {
	if len(n.Members) < indexedMembers {
		return slices.IndexFunc(n.Members, func(m jsontree.Member) bool { return m.Name == name })
	}

	index := p.members[n]
	if index == nil {
		index = map[string]int{}
		p.members[n] = index
	}
	for i := len(index); i < len(n.Members); i++ { // fields are only ever appended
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

// setMember sets the field at a path in the patch, creating parent objects as needed.
func (p *patchEditor) setMember(path string, steps []string, v *jsontree.Node) {
	n := p.root
	for _, name := range steps[:len(steps)-1] {
		next := p.find(n, name)
		if next == nil {
			next = jsontree.NewObject()
			n.Add(name, next)
		}
		if next.Kind != jsontree.Object {
			p.add(path, "cannot be set: %s is not an object in the input", quote(name))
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
		p.add(e.Path, "is not a list; use --set instead")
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

// editedList is a list in a patch. Removed items are set to nil, and [Amend] drops them at the end.
type editedList struct {
	*jsontree.Node
	positions map[string][]int // item indexes, keyed by the item's canonical JSON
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
