package histories

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Order checks real-time order across all documents, and returns the violations
// of these rules:
//   - A write has a higher revision than every write and linearizable read that
//     completed before it started.
//   - A linearizable read reflects all of those operations.
//   - A read with a minimum index reflects its client's completed writes.
//   - Reads from one node never go backward.
func Order(ops []*Op) (found []string) {
	var newest watermark
	nodes, clients := map[string]*watermark{}, map[string]*watermark{} // highest revision read from each node, and written by each client
	for _, m := range moments(ops) {
		o := m.op
		node, own := named(nodes, o.Node), named(clients, o.Client)
		if m.answered {
			if o.Writes() {
				own.add(o)
			} else {
				node.add(o)
			}
			if o.Writes() || o.Mode == Newest {
				newest.add(o)
			}
			continue
		}
		report := func(l *watermark, what string) {
			found = append(found, fmt.Sprintf("%s: %s; completed before it started: %s", what, o, l.op))
		}
		switch {
		case o.Writes():
			if o.Revision <= newest.revision {
				report(&newest, "a write is out of order")
			}
			continue
		case o.Mode == Newest && o.Revision < newest.revision:
			report(&newest, "a read is not of the newest state")
		case o.Mode == MinIndex && o.Revision < own.revision:
			report(own, "a client is not shown what it has written")
		}
		if o.Revision < node.revision {
			report(node, "node "+o.Node+" goes back")
		}
	}
	return found
}

// watermark is the highest revision in the responses so far.
type watermark struct {
	revision uint64
	op       *Op
}

func (l *watermark) add(o *Op) {
	if o.Revision > l.revision {
		l.revision, l.op = o.Revision, o
	}
}

func named(lines map[string]*watermark, name string) *watermark {
	if lines[name] == nil {
		lines[name] = new(watermark)
	}
	return lines[name]
}

// moment is the start or the end of an operation.
type moment struct {
	at       time.Duration
	answered bool
	op       *Op
}

// moments returns the starts and ends of the successful operations with a known
// revision, sorted by time. At equal times, starts come first, so that the
// operations count as concurrent.
func moments(ops []*Op) (out []moment) {
	for _, o := range ops {
		if o.Revision > 0 && o.Said == Done {
			out = append(out, moment{o.Call, false, o}, moment{o.Return, true, o})
		}
	}
	slices.SortStableFunc(out, func(a, b moment) int {
		if n := cmp.Compare(a.at, b.at); n != 0 || a.answered == b.answered {
			return n
		}
		if a.answered {
			return 1
		}
		return -1
	})
	return out
}
