// Package jsontree parses JSON into a tree that preserves the order of object members, and reports
// the position of each error. It also encodes such trees in the format of stored documents. Start
// reading at [Parse]. [EachField] and [Field] read a stored document's top-level fields without parsing it.
package jsontree

import "slices"

// Kinds of a JSON value.
const (
	Null   = 'n'
	Bool   = 'b'
	Number = '0'
	String = '"'
	List   = '['
	Object = '{'
)

// Node is a JSON value. Object members are kept in source order.
type Node struct {
	Kind    byte
	Text    string // the decoded string, or the literal text of a number, boolean or null
	Items   []*Node
	Members []Member
}

// Member is a named value of an object.
type Member struct {
	Name  string
	Value *Node
}

// NewObject returns an empty object.
func NewObject() *Node { return &Node{Kind: Object} }

// NewNull returns the value null.
func NewNull() *Node { return &Node{Kind: Null, Text: "null"} }

// NewString returns a string.
func NewString(text string) *Node { return &Node{Kind: String, Text: text} }

// Get returns the value of the named member. It returns nil if there is no such member, or if n is
// nil or not an object.
func (n *Node) Get(name string) *Node {
	if n != nil {
		for _, m := range n.Members {
			if m.Name == name {
				return m.Value
			}
		}
	}
	return nil
}

// Add appends a member. The caller must ensure that the name is not already present.
func (n *Node) Add(name string, value *Node) { n.Members = append(n.Members, Member{name, value}) }

// Remove removes a member. n may be nil.
func (n *Node) Remove(name string) {
	if n != nil {
		n.Members = slices.DeleteFunc(n.Members, func(m Member) bool { return m.Name == name })
	}
}
