package members

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/store"
)

// ErrLeft means that this node has left the cluster on request.
var ErrLeft = errors.New("this node has left the cluster")

// Depart stops this node after the cluster has committed its departure. by is the requesting actor.
func (m *Membership) Depart(by string) { m.end(fmt.Errorf("%w: requested by %s", ErrLeft, by)) }

// HoldDeparture delays the shutdown of a leaving node until release is called, so that the
// requester can receive its response.
func (m *Membership) HoldDeparture() (release func()) {
	m.departing.Add(1)
	return func() { m.departing.Add(-1) }
}

// end stops a node that is no longer a member. It saves the reason in the data directory to prevent
// a restart, because the node's data is stale and the members reject it.
func (m *Membership) end(reason error) {
	phase := nodedir.PhaseRemoved
	text := strings.TrimPrefix(reason.Error(), ErrRemoved.Error()+": ")
	if wasToldToLeave(reason) {
		phase = nodedir.PhaseLeft
		text = strings.TrimPrefix(text, ErrLeft.Error()+": ")
		if who, ok := errtext.CutNodeLeft(text); ok { // keep only who asked; ErrLeft already says that the node left
			text = "as " + who
		}
		reason = fmt.Errorf("%w: %s", ErrLeft, text)
	}

	m.ending.Do(func() {
		if err := m.Dir.SaveGone(m.Identity, phase, text); err != nil {
			m.Log.Warn("failed to record that this node is no longer a member", "error", err)
		}
		m.Node.Fail(reason)
	})
}

// wasToldToLeave reports whether reason is a requested departure rather than a removal.
func wasToldToLeave(reason error) bool {
	if errors.Is(reason, ErrRemoved) {
		if _, left := errtext.CutNodeLeft(reason.Error()); left {
			return true
		}
	}
	return errors.Is(reason, ErrLeft)
}

// howToRejoin returns the hint for a node that is no longer a member.
func howToRejoin(d *nodedir.Dir) string {
	return "its data is out of date. To rejoin as a new member with any unused name,\n" +
		"stop its service, move the contents of its data directory aside (" + d.Path + "),\n" +
		"and start the node with --join (over the network, add --token-file; see: cpctl token create --help)"
}

// CheckNotGone refuses to start a node that is no longer a member. id is nil in an empty
// directory.
func CheckNotGone(d *nodedir.Dir, id *nodedir.Identity) error {
	switch {
	case id == nil:
	case id.Phase == nodedir.PhaseLeft:
		return store.Errorf(store.CodeRefused, "node %q has left cluster %s: %s", id.Name, id.ClusterID, id.Gone).WithHint("%s", howToRejoin(d))
	case id.Phase == nodedir.PhaseRemoved:
		return fmt.Errorf("%w: %w", ErrRemoved, store.Errorf(store.CodeDenied, "node %q of cluster %s: %s", id.Name, id.ClusterID, id.Gone).WithHint("%s", howToRejoin(d)))
	}
	return nil
}
