package history

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Point is a state that the cluster has had.
type Point struct {
	Revision uint64 `json:"revision"`
	Digest   string `json:"digest"` // the first 16 digits of the digest of its documents; "" stands for any
}

// State is a state of which a point can be taken.
type State interface {
	Counters() store.Counters
	DataSum() store.Digest
}

// PointOf returns the point of a state.
func PointOf(s State) Point {
	sum := s.DataSum()
	return Point{Revision: s.Counters().Revision, Digest: fmt.Sprintf("%016x", sum[len(sum)-1])}
}

// String returns the point as a cursor: 4712-9f86d081884c7d65.
func (p Point) String() string { return strconv.FormatUint(p.Revision, 10) + "-" + p.Digest }

// ParsePoint reads a cursor.
func ParsePoint(s string) (Point, error) {
	revision, digest, found := strings.Cut(s, "-")
	n, err := strconv.ParseUint(revision, 10, 64)
	if err != nil || !found || len(digest) != 16 || strings.Trim(digest, "0123456789abcdef") != "" {
		return Point{}, fmt.Errorf("%q is no cursor: it has the form 4712-9f86d081884c7d65", s)
	}
	return Point{Revision: n, Digest: digest}, nil
}

// is reports whether two points may be the same state.
func (p Point) is(other Point) bool {
	return p.Revision == other.Revision && (p.Digest == other.Digest || p.Digest == "" || other.Digest == "")
}

// Change is what a command has done to one object. A command that has changed several objects has
// as many changes, with the same point.
type Change struct {
	Point                // the state after the command
	More      bool       `json:"more,omitempty"` // further changes of the command follow
	Index     uint64     `json:"index"`          // of the log entry
	Time      store.Time `json:"time"`
	Actor     string     `json:"actor"`
	RequestID string     `json:"request_id,omitempty"`
	Operation string     `json:"operation"` // that was asked for, such as client.update or apply

	// TenantUID identifies the object's tenant after the command, or before it if the command deleted
	// the tenant. Earlier versions recorded none; see [Baseline]. FormerTenantUID is set if a restore
	// replaced the tenant, and Before then belongs to that one.
	TenantUID       string `json:"tenant_uid,omitempty"`
	FormerTenantUID string `json:"former_tenant_uid,omitempty"`

	// Object is the name, such as client/acme/web, with the document before and after the command as
	// output shows it: without hashes, private keys and sealed values. One that was created has none
	// before, and one that was deleted has none after.
	Object string          `json:"object,omitempty"`
	Before json.RawMessage `json:"before,omitempty"`
	After  json.RawMessage `json:"after,omitempty"`
}

// Ref returns the object.
func (c *Change) Ref() store.Ref {
	ref, _ := store.ParseRef(c.Object) // it was made from one
	return ref
}

// Difference returns how the fields of the object differ.
func (c *Change) Difference() ([]store.FieldDifference, error) {
	return store.Difference(c.Before, c.After)
}

// Effect is what a command has done to documents. The record keeps nothing of the command.
type Effect struct {
	Command       *mutation.Command
	Index         uint64
	Before, After Point
	Documents     []Document
	Again         bool // the node applies its log once more, after a start
}

// Document is a document before and after a command; nil: there was none.
type Document struct {
	Path     string
	Old, New *store.Doc

	// TenantUID and FormerTenantUID are as in [Change].
	TenantUID, FormerTenantUID string
}

// nameOf returns the name of the document at a path.
func nameOf(path string) string {
	ref, _ := store.ParsePath(path) // the state has it
	return ref.String()
}

// Changed reports whether the documents differ.
func (d Document) Changed() bool {
	return (d.Old == nil) != (d.New == nil) || d.Old != nil && d.Old.Sum != d.New.Sum
}

// Members that begin the parts of a line.
var (
	beforeMember = []byte(`,"before":`)
	afterMember  = []byte(`,"after":`)
)

// appendLine appends the line of a change. Its documents are given as the state has them.
func appendLine(b []byte, c *Change, old, now *store.Doc) ([]byte, error) {
	head, err := json.Marshal(c)
	if err != nil {
		return b, err
	}
	b = append(b, head[:len(head)-1]...)
	for _, part := range []struct {
		member []byte
		doc    *store.Doc
	}{{beforeMember, old}, {afterMember, now}} {
		if part.doc == nil {
			continue
		}
		b, err = appendShown(append(b, part.member...), part.doc.Bytes)
		if err != nil {
			return b, err
		}
	}
	return append(b, "}\n"...), nil
}

// readPoint reads the point at the beginning of a line, and whether further changes of its command follow.
func readPoint(line []byte) (at Point, more, ok bool) {
	rest, isLine := bytes.CutPrefix(line, []byte(`{"revision":`))
	number, rest, hasDigest := bytes.Cut(rest, []byte(`,"digest":"`))
	revision, err := strconv.ParseUint(string(number), 10, 64)
	if err != nil || !isLine || !hasDigest || len(rest) < 17 || rest[16] != '"' {
		return at, false, false
	}
	return Point{Revision: revision, Digest: string(rest[:16])}, bytes.HasPrefix(rest[17:], []byte(`,"more":true,`)), true
}

// readHead reads a line without its documents, which are most of it.
func readHead(line []byte) (*Change, error) {
	head := line
	for _, member := range [][]byte{beforeMember, afterMember} { // text in the head has its quotes escaped
		if at := bytes.Index(line, member); at >= 0 {
			head = append(line[:at:at], '}')
			break
		}
	}
	c := new(Change)
	return c, json.Unmarshal(head, c)
}
