package histories

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// state is the state of a document between two operations. Later writes must have a revision
// above the field last.
type state struct {
	Doc
	last uint64
}

// model is the sequential specification of one document. A write without a response takes
// effect wherever porcupine places it, if it is valid there. It has no end time, so porcupine
// can place it last if it never took effect.
var model = porcupine.Model{
	Init: func() any { return search{} },
	Step: func(s, in, _ any) (bool, any) { return s.(search).place(in.(rankedOp)) },
	DescribeOperation: func(in, _ any) string {
		return in.(rankedOp).String()
	},
	DescribeState: func(s any) string {
		return fmt.Sprintf("%s, revisions up to %d are taken", s.(search).Doc, s.(search).last)
	},
}

// rankedOp is an operation with its position among the unanswered rotations, from 1. Other operations have rank 0.
type rankedOp struct {
	*Op
	rank int
}

// search is a state, and the number of unanswered rotations that porcupine has placed to reach it.
type search struct {
	state
	rotations int
}

// place is like [state.step], but accepts unanswered rotations only in the order of their calls. They all have
// the same effect, so no other order explains more, and trying every subset would take exponential time.
func (s search) place(o rankedOp) (ok bool, next search) {
	if o.rank != 0 && o.rank != s.rotations+1 {
		return false, s
	}
	ok, after := s.step(o.Op)
	return ok, search{after, max(s.rotations, o.rank)}
}

// step reports whether the operation's response is possible in this state, and
// returns the next state.
func (s state) step(o *Op) (bool, state) {
	if o.Kind == Read {
		return s.reads(o)
	}
	expected := o.If == 0 || o.If == s.Revision
	switch o.Said {
	case Exists:
		return o.Kind == Create && s.There, s
	case NotFound:
		return (o.Kind == Update || o.Kind == Delete) && !s.There, s
	case Conflict:
		return s.There && !expected, s
	case Unchanged:
		if o.Kind == Restore {
			return s.shows(o.Found)
		}
		return o.Kind == Update && s.There && expected && s.Value == o.Value, s
	}
	may := true
	after := state{Doc{There: true, Revision: o.Revision, Value: o.Value}, max(s.last, o.Revision)}
	switch o.Kind {
	case Create:
		may = !s.There
	case Update:
		may = s.There && expected && s.Value != o.Value
	case Delete:
		may = s.There && expected
		after.Doc = Doc{}
	case Rotate:
		after.Keys = max(s.Keys+1, 2) // the first rotation creates the active and the next key
	case Restore:
		after.Doc = o.Found.content()
	}
	if o.Said == Unknown {
		if !may { // the write was rejected or was a no-op
			return true, s
		}
		return true, after
	}
	return may && o.Revision > s.last, after
}

// reads is like step, for a read operation.
func (s state) reads(o *Op) (bool, state) {
	if o.Said == NotFound {
		return !s.There, s
	}
	return s.shows(o.Found)
}

// shows reports whether a read can return d. The first read after an unanswered
// write determines that write's revision.
func (s state) shows(d Doc) (bool, state) {
	d = d.content()
	if s.There && s.Revision == 0 && d.Revision > s.last {
		s.Revision, s.last = d.Revision, d.Revision
	}
	return s.Doc == d, s
}
