package requests

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// entry is a request record and its line, which starts with the request ID.
type entry struct {
	Record
	line string
}

func newEntry(sequence uint64, id string) entry {
	mark := Mark{Time: int64(1 + sequence), Sum: [4]uint64{sequence}}
	return entry{Record{Sequence: sequence, ID: id, Mark: mark}, id + " client.create\n"}
}

// tableCopy pairs a table with the records that it is expected to contain.
type tableCopy struct {
	Table
	want []entry
}

func (c *tableCopy) add(e entry) {
	c.Add(e.Record, []byte(e.line))
	c.want = append(c.want, e)
}

// get looks up a record by ID the way a real caller does.
func (c *tableCopy) get(id string) (line string, m Mark) {
	for line, m := range c.Find(id) {
		if bytes.HasPrefix(line, []byte(id+" ")) {
			return string(line), m
		}
	}
	return "", Mark{}
}

func (c *tableCopy) check(t *testing.T, gone []entry) {
	t.Helper()
	i := 0
	for line, m := range c.All() {
		if i == len(c.want) || string(line) != c.want[i].line || m != c.want[i].Mark {
			t.Fatalf("record %d of %d is %q with %v", i, len(c.want), line, m)
		}
		i++
	}
	if i != len(c.want) || c.Len() != len(c.want) {
		t.Fatalf("the table has %d records and counts %d, want %d", i, c.Len(), len(c.want))
	}
	for _, e := range c.want {
		if line, m := c.get(e.ID); line != e.line || m != e.Mark {
			t.Fatalf("asked for request %s of %d: %q with %v", e.ID, len(c.want), line, m)
		}
	}
	for _, e := range gone {
		if line, _ := c.get(e.ID); line != "" {
			t.Fatalf("request %s was deleted, and is there: %q", e.ID, line)
		}
	}
}

// The test covers IDs whose lookup keys collide, gaps in the sequence numbers, and copies of a
// table that change independently.
func TestTableReturnsTheAddedRecords(t *testing.T) {
	for seed := range uint64(3) {
		r := rand.New(rand.NewPCG(seed, 0))
		var now tableCopy
		var copies []tableCopy
		var gone []entry
		keys := map[uint64]bool{}
		sequence := r.Uint64N(3)
		for range 12 {
			for range r.IntN(400) {
				id := fmt.Sprintf("0197a3b4-c5d6-7%03x-8000-%012x", r.IntN(1<<12), r.Int64N(1<<48))
				if r.IntN(10) == 0 {
					id = fmt.Sprintf("deploy-%d", sequence)
				}
				now.add(newEntry(sequence, id))
				key, _ := keyOf(id)
				keys[key] = true
				sequence++
				if r.IntN(200) == 0 {
					sequence += 1 + r.Uint64N(100)
				}
			}
			for range r.IntN(min(300, len(now.want)+1)) {
				if m := now.Oldest(); *m != now.want[0].Mark {
					t.Fatalf("the oldest has %v, want %v", *m, now.want[0].Mark)
				}
				now.RemoveOldest()
				gone = append(gone, now.want[0])
				now.want = now.want[1:]
			}
			now.check(t, gone)

			copied := tableCopy{now.Fork(), slices.Clone(now.want)}
			switch r.IntN(3) {
			case 0: // add a record, then roll it back
				undone := newEntry(sequence, "undone")
				now.Add(undone.Record, []byte(undone.line))
				now.Table = copied.Fork()
			case 1: // add a record only to the copy
				copied.Table = copied.Fork()
				copied.add(newEntry(sequence, "own"))
			}
			copies = append(copies, copied)
		}
		for i := range copies {
			copies[i].check(t, nil)
		}
		if len(keys) == len(gone)+len(now.want) && len(keys) > 2000 {
			t.Errorf("seed %d: none of %d ids had the key of another", seed, len(keys))
		}
	}
}

// The leader validates several requests concurrently against the same state.
func TestOverlaysOfATableAreIndependent(t *testing.T) {
	var original tableCopy
	for i := range uint64(70) {
		original.add(newEntry(i, fmt.Sprintf("r%d", i)))
	}
	frozen := tableCopy{original.Fork(), original.want}
	overlays := []tableCopy{{frozen.Overlay(), slices.Clone(frozen.want)}, {frozen.Overlay(), slices.Clone(frozen.want)}}
	for i := range overlays {
		overlays[i].add(newEntry(70, fmt.Sprintf("own%d", i)))
	}
	for _, c := range append(overlays, frozen) {
		c.check(t, nil)
	}
	if reflect.DeepEqual(overlays[0].want, overlays[1].want) {
		t.Fatal("the overlays got the same record")
	}
}
