package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// publishTimeout is how long a response waits for this node to publish a change. After that, the
// response reports the change as not yet published.
const publishTimeout = 5 * time.Second

// onLeader runs the part of a call that must run on the leader. It first tries the handler on this
// node. If that returns CodeUnavailable, nothing was proposed to Raft, and onLeader forwards the call
// to the leader. A call is forwarded at most once.
func onLeader[A, R any](ctx context.Context, s *Server, by Caller, method *Method[A, R], args A) (R, error) {
	v, err := method.handle(s, ctx, by, args)
	if !errors.Is(err, store.ErrUnavailable) {
		return v, err
	}

	m, known := s.node.Leader()
	if !known {
		return v, s.noLeaderError()
	}
	if m.ID == s.node.ID() {
		return v, err
	}

	ctx, end := whileLeading(ctx, m, s.node.Leader)
	defer end()
	v, err = callPeer(ctx, s.peers, m, method, &by.Actor, args)
	if wire.IsUnknownMethod(err, method.Name) {
		return v, store.Errorf(store.CodeRefused, "the leader runs an earlier version of cpctl that %s",
			cmp.Or(method.olderLeader, "does not support this command")).
			WithHint("upgrade every node first; see: cpctl cluster status")
	}
	if report, ok := s.node.LastHeard(m.ID); ok && err != nil {
		err = mentionOldLeader(err, report)
	}
	return v, err
}

// noLeaderError returns the error for a node that has no known leader.
func (s *Server) noLeaderError() *store.Error {
	name, since, disks := s.node.Name(), s.node.SinceContact(), s.describeFullDisks()
	if since < 0 && len(s.node.Members()) == 0 { // omit errtext.NoLeader, for which clients suggest a recovery
		return store.Errorf(store.CodeUnavailable,
			"node %q has not joined its cluster yet; check its log, and that the members can reach its --listen or --advertise address",
			name)
	}
	if since < 0 {
		return store.Errorf(store.CodeUnavailable,
			"node %q %s and has had no contact with a leader since it started%s", name, errtext.NoLeader, disks)
	}
	return store.Errorf(store.CodeUnavailable, "node %q %s; its last contact with a leader was %s ago%s",
		name, errtext.NoLeader, since.Round(100*time.Millisecond), disks)
}

// recentReport is the maximum age of the progress reports that describeFullDisks uses. Without a
// leader, members poll each other every few seconds.
const recentReport = 10 * time.Second

// describeFullDisks explains when full disks are the reason that there is no leader: a majority of
// the voters is reachable, but too few of them have disk space. It returns a message suffix that
// names the voters with full disks, or "" if that is not the reason.
func (s *Server) describeFullDisks() string {
	voters, healthy := 0, 0
	var full []string
	for _, m := range s.node.Members() {
		if !m.Voter {
			continue
		}

		voters++
		p, heard := s.node.LastHeard(m.ID)
		switch {
		case !heard || time.Since(p.Seen) > recentReport:
		case p.Short:
			full = append(full, fmt.Sprintf("%s (%.1f MiB free at %s)", m.Name, float64(p.LogFree)/(1<<20), p.LogDir))
		default:
			healthy++
		}
	}

	majority := voters/2 + 1
	if healthy >= majority || healthy+len(full) < majority {
		return ""
	}
	return "; " + errtext.TooLittleSpace + " on " + strings.Join(full, " and ")
}

// write submits a change and waits for this node to publish it. The response reports whether the
// change was published in time.
func (s *Server) write(ctx context.Context, by Caller, args mutation.Request) (*mutation.Answer, error) {
	a, err := onLeader(ctx, s, by, peerWrite, args)
	if err != nil {
		return nil, err
	}

	a.Published = !a.DryRun && s.published(ctx, a.Index)
	unpublished := !a.Published && !a.DryRun
	if unpublished && s.node.Stopping() { // make the client retry on a node that can publish it
		return nil, store.Errorf(store.CodeUnknown,
			"the change was committed at index %d, but node %s is stopping and has not published it",
			a.Index, s.node.Name())
	}
	return a, nil
}

func (s *Server) writeHere(ctx context.Context, by Caller, args mutation.Request) (*mutation.Answer, error) {
	if err := s.checkReplay(ctx, by.Actor, args.ID); err != nil {
		return nil, err
	}
	return s.node.Write(ctx, &args, by.Actor)
}

// published waits up to publishTimeout for this node to publish an index, and reports whether it did.
func (s *Server) published(ctx context.Context, index uint64) bool {
	wait := publishTimeout
	if at, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(at)*3/4) // leave time for the response
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return s.node.WaitApplied(ctx, index) == nil && s.node.WaitPublished(ctx, index) == nil
}
