package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc/internal/forward"
	"github.com/cpctl/cpctl/pkg/store"
)

// publishTimeout is how long an answer waits until the files of this node show a
// change. After that the answer says that they do not show it yet.
const publishTimeout = 5 * time.Second

// onLeader carries out the leader's part of a call on this node. If that returns an error of CodeUnavailable, nothing
// was proposed, and onLeader calls the method of the leader instead. A call is forwarded only once.
func onLeader[A, R any](ctx context.Context, s *Server, by Caller, method string, here Handler[A, R], args A) (R, error) {
	v, err := here(s, ctx, by, args)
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

	ctx, end := forward.WhileLeading(ctx, m, s.node.Leader)
	defer end()
	v, err = callPeer[A, R](ctx, s.peers, m, method, &by.Actor, args)
	if said, heard := s.node.LastHeard(m.ID); heard && err != nil {
		err = forward.MentionOldLeader(err, said)
	}
	return v, err
}

// noLeaderError returns the error if this node knows no leader.
func (s *Server) noLeaderError() *store.Error {
	name, since, disks := s.node.Name(), s.node.SinceContact(), s.disksInTheWay()
	if since < 0 {
		return store.Errorf(store.CodeUnavailable, "node %q %s, and has not heard of one since it started%s", name, errtext.NoLeader, disks)
	}
	return store.Errorf(store.CodeUnavailable, "node %q %s; it last heard of one %s ago%s", name, errtext.NoLeader, since.Round(100*time.Millisecond), disks)
}

// recentReport is how old the last report of a member may be that disksInTheWay relies on. Without
// a leader, members ask each other every few seconds.
const recentReport = 10 * time.Second

// disksInTheWay names the full disks if a majority of the voters answers, but is one only with
// those that have too little disk space. Otherwise it returns "".
func (s *Server) disksInTheWay() string {
	voters, well := 0, 0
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
			well++
		}
	}

	majority := voters/2 + 1
	if well >= majority || well+len(full) < majority {
		return ""
	}
	return "; " + errtext.TooLittleSpace + " on " + strings.Join(full, " and ")
}

// write makes a change. It answers after the files of this node show the change, or
// says that they do not.
func (s *Server) write(ctx context.Context, by Caller, args mutation.Request) (*mutation.Answer, error) {
	a, err := onLeader(ctx, s, by, "Peer.Write", (*Server).writeHere, args)
	if err != nil {
		return nil, err
	}

	a.Published = !a.DryRun && s.published(ctx, a.Index)
	if !a.Published && !a.DryRun && s.node.Stopping() { // the files of another node show the change
		return nil, store.Errorf(store.CodeUnknown, "the change was made at index %d, and node %s stops before it shows it", a.Index, s.node.Name())
	}
	return a, nil
}

func (s *Server) writeHere(ctx context.Context, by Caller, args mutation.Request) (*mutation.Answer, error) {
	if err := s.checkReplay(ctx, by.Actor, args.ID); err != nil {
		return nil, err
	}
	return s.node.Write(ctx, &args, by.Actor)
}

// published waits until the files of this node show an index, but not longer than is
// useful.
func (s *Server) published(ctx context.Context, index uint64) bool {
	wait := publishTimeout
	if at, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(at)*3/4) // the answer itself has to arrive in time
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return s.node.WaitApplied(ctx, index) == nil && s.node.WaitPublished(ctx, index) == nil
}
