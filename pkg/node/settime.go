package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/check"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkTime reports a time of the cluster that is ahead of its clocks, and sets it back in a repair.
// Only the leader does it.
func (n *Node) checkTime(ctx context.Context, repair bool, result *cluster.SelfCheck) {
	state := n.Image().Counters().Time
	if n.clock.Ahead(state) == 0 || !n.Leads() {
		return
	}

	problem := fmt.Sprintf("the time of the cluster is %s, and its clocks say %s: one was wrong before",
		state.Std().Format(time.RFC3339), n.clock.ForCommand().Std().Format(time.RFC3339))
	if repair {
		level := n.level()
		err := n.setTimeBack(ctx)
		if raised := n.level(); raised > level {
			problem += "; " + cluster.SideEffects{RaisedLevel: raised}.LevelNotes(false)[0]
		}
		if err == nil {
			result.Add(check.TimeFault, true, "%s", problem)
			return
		}
		problem += fmt.Sprintf("; not set back: %v", err)
		var refusal *store.Error
		if errors.As(err, &refusal) {
			result.Hint = refusal.Hint
		}
	}
	result.Add(check.TimeFault, false, "%s", problem)
}

// setTimeBack sets the time of the cluster to that of its clocks. The request table is emptied, because
// its records would be later than the state. Earlier requests are refused from then on, so it waits until
// new requests can be told from them by their times.
func (n *Node) setTimeBack(ctx context.Context) error {
	// 1. Only with clocks that are right.
	if _, err := n.leading(ctx); err != nil {
		return err
	}
	if err := n.confirmed(ctx); err != nil {
		return err
	}
	if err := n.checkClocks(); err != nil {
		return err
	}
	if err := n.levels.Raise(ctx, timeLevel, "setting the time of the cluster back"); err != nil {
		return err
	}

	// 2. Other changes wait.
	was := n.Image().Counters().Time
	set := mutation.TimeSet{Time: n.clock.ForCommand(), Was: was}
	change, err := records.Change(mutation.SysTime, set)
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
	n.cfg.Log.Warn("the time of the cluster was set back; what became of earlier requests is forgotten", "from", was, "to", set.Time)
	n.cfg.Record(audit.Event{Actor: core.System, Type: string(mutation.SysTime), Target: "cluster", Index: outcome.Index, Revision: outcome.Result.Revision, Result: audit.OK,
		Message: fmt.Sprintf("from %s to %s", was, set.Time)})

	// 3. New requests are later than those that are forgotten.
	horizon := n.Image().Counters().Horizon
	for n.clock.ForCommand() <= horizon {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(20 * time.Millisecond):
		}
	}
	return nil
}

// timeLevel is the level of rules with which sys.time came.
const timeLevel = 3

// checkClocks returns an error if the clocks may be wrong.
func (n *Node) checkClocks() error {
	const hint = "set the clocks of all nodes right, and see to time synchronization; then: cpctl cluster check --repair"
	switch {
	case n.clock.Skew() != 0:
		return store.Errorf(store.CodeRefused, "the clock of the leader is off the median of the voters").WithHint(hint)
	case n.clock.Unjudged():
		return store.Errorf(store.CodeRefused, "too few voters say what time it is").WithHint("see: cpctl cluster status")
	}
	return n.issuer.CheckSigning() // a clock of before the cluster was founded is not set yet
}
