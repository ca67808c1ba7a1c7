package histories

import (
	"strings"
	"testing"
)

// from returns o with a different node.
func (o Op) from(node string) Op { o.Node = node; return o }

// by returns o with a different client.
func (o Op) by(client string) Op { o.Client = client; return o }

// as returns o with a different read mode.
func (o Op) as(m Mode) Op { o.Mode = m; return o }

func TestOrderDetectsRealTimeViolations(t *testing.T) {
	for _, c := range []struct {
		fact string
		ops  []*Op
		want string // "" for no violation
	}{
		{"all is well", []*Op{at(0, 1, create("a", 5)), at(2, 3, read("a", 5).from("n2")), at(4, 5, update("b", 6)), at(2, 9, read("a", 5))}, ""},
		{"a write at a revision that was taken", []*Op{at(0, 1, create("a", 5)), at(2, 3, update("b", 5))}, "a write is out of order"},
		{"a write at a revision that was read", []*Op{at(0, 1, read("a", 5)), at(2, 3, update("b", 5))}, "a write is out of order"},
		{"concurrent writes", []*Op{at(0, 9, create("a", 6)), at(2, 3, update("b", 5))}, ""},
		{"a read of another node that lacks the last write", []*Op{at(0, 1, create("a", 5)), at(2, 3, update("b", 6)), at(4, 5, read("a", 5).from("n2"))}, "a read is not of the newest state"},
		{"a read that begins when the write is answered", []*Op{at(0, 4, create("a", 5)), at(4, 5, read("", 3).from("n2"))}, ""},
		{"a stale read elsewhere", []*Op{at(0, 1, create("a", 5)), at(2, 3, update("b", 6)), at(4, 5, read("a", 5).from("n2").as(Stale))}, ""},
		{"a node goes back", []*Op{at(0, 1, read("b", 6).as(Stale)), at(2, 3, read("a", 5).as(Stale))}, "node n1 goes back"},
		{"what was written is not shown", []*Op{at(0, 1, create("a", 5).by("w1")), at(2, 3, read("", 4).by("w1").from("n2").as(MinIndex))}, "is not shown what it has written"},
		{"another client's write may be missing", []*Op{at(0, 1, create("a", 5).by("w1")), at(2, 3, read("", 4).by("w2").from("n2").as(MinIndex))}, ""},
		{"an unanswered write is ignored", []*Op{at(0, 1, create("a", 0).withOutcome(Unknown)), at(2, 3, update("b", 5))}, ""},
	} {
		t.Run(c.fact, func(t *testing.T) {
			got := strings.Join(Order(c.ops), "\n")
			if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("found %q, want %q", got, c.want)
			}
		})
	}
}
