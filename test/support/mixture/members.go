package mixture

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// join adds a node, without waiting until it is a voter.
func join(m *Mixture, p plan) (string, func()) {
	up := m.staying()
	if len(up) == 0 || len(m.members()) > m.voters+1 {
		return "", nil
	}
	through := up[p.pick.IntN(len(up))]
	m.contacts[through] = true
	n := m.Add(append([]string{"--join", through.Server()}, m.opts.Flags...)...)
	n.Start()
	return n.Name + " through " + through.Name, nil
}

// leave requests the removal of a random member. It skips one that a new node joins through,
// because that node knows no other address. It also skips the last member that was not asked to
// leave, because [Mixture.resolveRemovals] needs a node that cannot exit.
func leave(m *Mixture, p plan) (string, func()) {
	members, up := m.members(), m.up()
	if len(members) < 4 || len(up) < 2 {
		return "", nil
	}
	n := members[p.pick.IntN(len(members))]
	if m.contacts[n] {
		return "", nil
	}
	if slices.Equal(m.certainMembers(), []*live.Node{n}) {
		return "", nil
	}
	up = slices.DeleteFunc(up, func(o *live.Node) bool { return o == n })
	through := up[p.pick.IntN(len(up))]
	m.leaving[n] = true // the removal may succeed even if it returns an error
	return n.Name + " through " + through.Name + ": " + m.remove(n, through), nil
}

// remove asks the cluster to remove a node, and describes the outcome.
func (m *Mixture) remove(n, through *live.Node) string {
	const timeout = 5 * time.Second
	if m.Simulated() {
		conn := m.conn(through)
		defer conn.Close()
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		if _, err := conn.Remove(ctx, cluster.RemoveRequest{Name: n.Name}); err != nil {
			return err.Error()
		}
		return "removed"
	}

	r, err := live.Run(m.Dir, nil, "cluster", "remove", n.Name, "--yes", "-s", through.Server(), "--timeout", timeout.String())
	if err != nil {
		m.t.Fatal(err)
	}
	if r.Exit != 0 {
		return fmt.Sprintf("exit %d, %s", r.Exit, strings.SplitN(r.Stderr, "\n", 2)[0])
	}
	return "exit 0"
}

// certainMembers returns the members that were not asked to leave, whether or not they are running.
func (m *Mixture) certainMembers() []*live.Node {
	return slices.DeleteFunc(m.members(), func(n *live.Node) bool { return m.leaving[n] })
}

// resolveRemovals determines which removals have taken effect. The other nodes
// remain members.
func (m *Mixture) resolveRemovals() {
	if len(m.leaving) == 0 {
		return
	}
	view := m.As(m.t)
	view.Nodes = m.certainMembers()
	for _, n := range view.Nodes {
		m.start(n)
	}
	view.Await(view.Nodes...)
	for n := range m.leaving {
		var left, decided bool
		poll.Until(m.t, live.Patience, "it is known whether node "+n.Name+" has left", func() bool {
			st := view.Status()
			left, decided = true, false // keep waiting while a removal is in progress
			for _, is := range st.Nodes {
				if is.Name == n.Name {
					left, decided = false, is.Leaving != nil
				}
			}
			return st.Leader != "" && !decided
		})
		delete(m.leaving, n)
		if left {
			n.Off()
			m.gone[n] = true
			delete(m.away, n)
		} else if n.Deserted() {
			n.Off()
			m.away[n] = true
		}
	}
}
