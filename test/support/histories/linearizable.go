package histories

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// Verdict is the result of a linearizability check.
type Verdict int

const (
	Explained   Verdict = iota // linearizable
	Unexplained                // not linearizable
	Undecided                  // the search timed out
)

func (v Verdict) String() string {
	return [...]string{"explained", "not linearizable", "not decided"}[v]
}

// Linearizable checks the history of one document, as returned by [ByDocument].
// patience is the timeout of the search.
func Linearizable(ops []*Op, patience time.Duration) Verdict {
	switch porcupine.CheckOperationsTimeout(model, operations(ops), patience) {
	case porcupine.Ok:
		return Explained
	case porcupine.Illegal:
		return Unexplained
	}
	return Undecided
}

// ByDocument splits a history by document. A restore appears in the history of
// every document. Reads that need not be linearizable, and writes that
// certainly had no effect, are omitted.
func ByDocument(ops []*Op) map[string][]*Op {
	docs := map[string][]*Op{}
	var restores []*Op
	for _, o := range ops {
		switch {
		case o.Kind == Restore && o.Said != Unavailable && o.Said != Conflict:
			restores = append(restores, o)
		case o.Kind == Read && (o.Mode != Newest || o.Said == Unknown), o.Said == Unavailable:
		case o.Said == Conflict && o.If == 0: // an unconditional write gave up under contention, and had no effect
		case o.Doc != "":
			docs[o.Doc] = append(docs[o.Doc], o)
		}
	}
	for doc := range docs {
		for _, r := range restores {
			of := *r
			of.Doc, of.Found = doc, r.Archive[doc]
			docs[doc] = append(docs[doc], &of)
		}
	}
	for _, d := range slices.Collect(maps.Values(docs)) {
		slices.SortStableFunc(d, func(a, b *Op) int { return cmp.Compare(a.Call, b.Call) })
	}
	return docs
}

// operations converts a history for porcupine. Its visualization has one row
// per client ID, so overlapping operations get different IDs. An unanswered
// operation occupies its row forever.
func operations(ops []*Op) []porcupine.Operation {
	out := make([]porcupine.Operation, 0, len(ops))
	var free []int64 // the time at which each row becomes free
	rotations := 0
	for _, o := range ops {
		in := rankedOp{Op: o}
		if o.Kind == Rotate && o.Said == Unknown {
			rotations++
			in.rank = rotations
		}
		from, to := int64(o.Call), int64(o.Return)
		if o.Said == Unknown {
			to = math.MaxInt64
		}
		line := slices.IndexFunc(free, func(at int64) bool { return at < from })
		if line < 0 {
			line = len(free)
			free = append(free, 0)
		}
		free[line] = to
		out = append(out, porcupine.Operation{ClientId: line, Input: in, Call: from, Output: o, Return: to})
	}
	return out
}
