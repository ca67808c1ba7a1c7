package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/check"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkTime adds a problem to result if the cluster time is ahead of the nodes' clocks. If repair
// is set, it also sets the cluster time back. It does nothing on a follower.
func (n *Node) checkTime(ctx context.Context, repair bool, result *cluster.SelfCheck) {
	state := n.Image().Counters().Time
	if n.clock.Ahead(state) == 0 || !n.Leads() {
		return
	}

	problem := fmt.Sprintf("the cluster time is %s, but the nodes' clocks show %s: a clock was wrong in the past",
		state.Std().Format(time.RFC3339), n.clock.ForCommand().Std().Format(time.RFC3339))
	if repair {
		err := n.setTimeBack(ctx)
		if err == nil {
			result.Add(check.TimeFault, true, "%s", problem)
			return
		}
		problem += fmt.Sprintf("; not set back: %v", err)
		if refusal, ok := errors.AsType[*store.Error](err); ok {
			result.Hint = refusal.Hint
		}
	}
	result.Add(check.TimeFault, false, "%s", problem)
}

// setTimeBack resets the cluster time to the nodes' clocks. This clears the request table, whose
// timestamps would otherwise lie in the future. From then on, retries of earlier requests are
// rejected. setTimeBack returns once enough time has passed that a new request cannot be mistaken
// for such a retry.
func (n *Node) setTimeBack(ctx context.Context) error {
	// 1. Check that the clocks are correct.
	if _, err := n.awaitLeaderTerm(ctx); err != nil {
		return err
	}
	if err := n.confirmLeadership(ctx); err != nil {
		return err
	}
	if err := n.checkClocks(); err != nil {
		return err
	}

	// 2. Commit the new time while other writes are blocked.
	was := n.Image().Counters().Time
	set := mutation.TimeSet{Time: n.clock.ForCommand(), Was: was}
	change, err := clusterinfo.NewSystemMutation(mutation.SysTime, set)
	if err != nil {
		return err
	}
	outcome := n.proposer.SetBack(ctx, &mutation.Command{
		Op:        string(mutation.SysTime),
		Actor:     core.System,
		Time:      set.Time,
		Level:     n.level(),
		Mutations: []mutation.Mutation{change},
	}, func() store.Time { return n.Image().Counters().Time })
	if outcome.Err != nil {
		return outcome.Err
	}
	if outcome.Result.Refusal != nil {
		return outcome.Result.Refusal
	}
	n.cfg.Log.Warn("set the cluster time back and discarded the results of earlier requests",
		"from", was, "to", set.Time)
	n.cfg.Record(audit.Event{
		Actor:    core.System,
		Type:     string(mutation.SysTime),
		Target:   "cluster",
		Index:    outcome.Index,
		Revision: outcome.Result.Revision,
		Result:   audit.OK,
		Message:  fmt.Sprintf("from %s to %s", was, set.Time),
	})

	// 3. Wait until new requests get later timestamps than the requests whose records were discarded.
	horizon := n.Image().Counters().Horizon
	for n.clock.ForCommand() <= horizon {
		if !loop.Sleep(ctx, 20*time.Millisecond) {
			return nil
		}
	}
	return nil
}

// checkClocks returns an error if the clocks may be wrong.
func (n *Node) checkClocks() error {
	const hint = "correct the clocks of all nodes and enable time synchronization; then run: cpctl cluster check --repair"
	switch {
	case n.clock.Skew() != 0:
		return store.Errorf(store.CodeRefused, "the leader's clock differs from the median of the voters' clocks").
			WithHint(hint)
	case n.clock.Unjudged():
		return store.Errorf(store.CodeRefused, "too few voters have reported their time").
			WithHint("see: cpctl cluster status")
	}
	return n.Issuer.CheckSigning() // fails for an unset clock, which is earlier than the CA's creation
}
