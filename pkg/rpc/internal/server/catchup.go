package server

import (
	"context"
	"time"
)

const (
	// stuckAfter is how long a node may apply nothing before it lets another member serve a read. It is well
	// above the sync time of a slow disk, and a third of a command's default timeout.
	stuckAfter = 10 * time.Second

	// progressInterval is the delay between checks for applied entries.
	progressInterval = time.Second
)

type failoverKey struct{}

// withFailover records whether the caller of a request has other servers.
func withFailover(ctx context.Context, canFailOver bool) context.Context {
	if !canFailOver {
		return ctx
	}
	return context.WithValue(ctx, failoverKey{}, true)
}

// catchUp waits until this node has applied the index that a read needs. A node with a hung disk still responds
// to pings, so its callers would never leave it. If the caller has other servers, catchUp therefore fails with
// CodeUnavailable once the node is stuck. All other callers keep waiting, because a retry would get a later read
// index, which a slow node might never reach.
func (s *Server) catchUp(ctx context.Context, index uint64) error {
	applied := s.node.Image().Index
	if applied >= index || ctx.Value(failoverKey{}) == nil {
		return s.node.WaitApplied(ctx, index)
	}

	for progressed := time.Now(); ; {
		step, cancel := context.WithTimeout(ctx, progressInterval)
		err := s.node.WaitApplied(step, index)
		stillWaiting := err != nil && step.Err() != nil && ctx.Err() == nil
		cancel()
		if latest := s.node.Image().Index; latest != applied {
			applied, progressed = latest, time.Now()
		}
		if !stillWaiting || time.Since(progressed) >= stuckAfter {
			return err
		}
	}
}
