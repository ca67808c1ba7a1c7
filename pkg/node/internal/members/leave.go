package members

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/node/internal/home"
	"github.com/cpctl/cpctl/pkg/store"
)

// ErrLeft is the error of a node that has left the cluster, as it was told to.
var ErrLeft = errors.New("this node has left the cluster")

// Depart ends this node, which has left the cluster because an actor told it to. The
// cluster has decided so already.
func (m *Membership) Depart(by string) { m.end(fmt.Errorf("%w: as %s asked", ErrLeft, by)) }

// HoldDeparture holds back the end of a node that is about to leave until the caller who
// told it to has an answer. That is when release is called.
func (m *Membership) HoldDeparture() (release func()) {
	m.departing.Add(1)
	return func() { m.departing.Add(-1) }
}

// end stops a node that is no longer a member, and notes the reason in its directory, where a later start
// finds it: the node's data is old, and the others do not talk to it.
func (m *Membership) end(reason error) {
	phase := home.PhaseRemoved
	text := strings.TrimPrefix(reason.Error(), ErrRemoved.Error()+": ")
	if wasToldToLeave(reason) {
		phase = home.PhaseLeft
		text = strings.TrimPrefix(text, ErrLeft.Error()+": ")
		if who, ok := errtext.CutNodeLeft(text); ok { // the rest says the same as ErrLeft
			text = "as " + who
		}
		reason = fmt.Errorf("%w: %s", ErrLeft, text)
	}

	m.ending.Do(func() {
		if err := m.Dir.SaveGone(m.Identity, phase, text); err != nil {
			m.Log.Warn("that this node is no longer a member could not be noted", "error", err)
		}
		m.Node.Fail(reason)
	})
}

// wasToldToLeave reports whether a node is gone because it was told to leave.
func wasToldToLeave(reason error) bool {
	if errors.Is(reason, ErrRemoved) {
		if _, left := errtext.CutNodeLeft(reason.Error()); left {
			return true
		}
	}
	return errors.Is(reason, ErrLeft)
}

// howToRejoin says how a node comes back into a cluster that it is no member of.
func howToRejoin(d *home.Dir) string {
	return "what it has is of the past. To join again, as a new member of any name that is free, empty " + d.Path + "\n" +
		"and start it with --join (over the network with --token-file too; see: cpctl token create --help)"
}

// CheckNotGone refuses to start a node that is no longer a member. id is nil in an empty
// directory.
func CheckNotGone(d *home.Dir, id *home.Identity) error {
	switch {
	case id == nil:
	case id.Phase == home.PhaseLeft:
		return store.Errorf(store.CodeRefused, "node %q has left cluster %s: %s", id.Name, id.ClusterID, id.Gone).WithHint("%s", howToRejoin(d))
	case id.Phase == home.PhaseRemoved:
		return fmt.Errorf("%w: %w", ErrRemoved, store.Errorf(store.CodeDenied, "node %q of cluster %s: %s", id.Name, id.ClusterID, id.Gone).WithHint("%s", howToRejoin(d)))
	}
	return nil
}
