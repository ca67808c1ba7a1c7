package node

import (
	"context"
	"encoding/json"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/disks"
	"github.com/cpctl/cpctl/pkg/node/internal/founding"
	"github.com/cpctl/cpctl/pkg/node/internal/home"
	"github.com/cpctl/cpctl/pkg/node/internal/leadership"
	"github.com/cpctl/cpctl/pkg/store"
)

// leaderTerm is one time of leading, from winning an election until losing it.
type leaderTerm struct {
	ready chan struct{} // closed once the epoch entry is applied: everything before is, too
	over  chan struct{} // closed when it ends
	lost  chan struct{} // closed after lostPatience more
}

// lostPatience is how long raft has to say what became of its entries when it no longer leads.
// While its disk hangs it says nothing.
const lostPatience = time.Second

// end says that the leadership is over.
func (l *leaderTerm) end() {
	close(l.over)
	time.AfterFunc(lostPatience, func() { close(l.lost) })
}

// leading returns once this node leads and has applied an entry of its own
// term. It does not wait for an election: another node may win it.
func (n *Node) leading(ctx context.Context) (*leaderTerm, error) {
	l := n.lead.Load()
	if l == nil {
		return nil, ErrNotLeader
	}
	if n.Drifted() != nil { // what it would decide is decided from a wrong state
		return nil, errDrifted
	}

	select {
	case <-l.ready:
		return l, nil
	default:
	}

	select {
	case <-l.ready:
		return l, nil
	case <-l.over:
		return nil, ErrNotLeader
	case <-ctx.Done():
		return nil, store.Errorf(store.CodeUnavailable, "node %s was just elected and is not ready yet", n.self.Name)
	}
}

// ErrNotLeader is the answer of a node that cannot decide: nothing was
// proposed, and another node may be asked.
var ErrNotLeader = core.ErrNotLeader

// errDrifted is the answer of a leader that is about to hand over.
var errDrifted = store.Errorf(store.CodeUnavailable, "the state of the leader is not that of the majority; another node is about to lead")

// follow turns raft's notes of leadership into epochs. Raft does not wait for a slow reader: the
// channel is deep, and nothing here blocks.
func (n *Node) follow(birth *founding.Record) {
	for {
		leads := false
		select {
		case leads = <-n.notes:
		case <-n.deposed:
			if _, _, elected := n.running.Load().transport.Successor(); !elected { // raft knows, and has sent a note
				continue
			}
		case <-n.closing:
			if old := n.lead.Swap(nil); old != nil {
				old.end()
			}
			return
		}

		if old := n.lead.Swap(nil); old != nil {
			old.end()
		}
		n.proposer.Suspend()
		if leads {
			l := &leaderTerm{ready: make(chan struct{}), over: make(chan struct{}), lost: make(chan struct{})}
			n.lead.Store(l)
			n.done.Go(func() { n.begin(l, birth) })
		}
	}
}

// begin writes the epoch entry: once it is applied, everything that earlier
// leaders committed is applied as well. The founder puts the cluster on record
// in the same entry's command.
func (n *Node) begin(l *leaderTerm, birth *founding.Record) {
	if birth == nil {
		n.clock.AwaitOthers(n.askAround, l.over)
	}
	for {
		err := n.epoch(birth)
		if err == nil {
			break
		}
		if n.Stopping() {
			return
		}

		n.cfg.Log.Warn("the first entry of this term was not committed", "error", err)
		select {
		case <-l.over:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}

	n.proposer.Resume(n.Image().Counters().Time)
	n.revokeOrphanedBindings()
	close(l.ready)
	n.askSoon() // what it knew of the others' disks as a follower is older than the last leader's writes
	n.cfg.Log.Info("this node leads", "term", n.raft().CurrentTerm())
	if n.self.Phase == home.PhaseFounding {
		if err := founding.End(n.dir, n.self); err != nil {
			n.cfg.Log.Error("the founding could not be noted", "error", err)
		}
	}
	n.tend(l)
}

func (n *Node) epoch(birth *founding.Record) error {
	payload, err := json.Marshal(mutation.Epoch{Node: n.self.NodeID, Term: n.raft().CurrentTerm()})
	if err != nil {
		return err
	}

	clock := n.clock.ForCommand()
	c := &mutation.Command{Op: string(mutation.SysEpoch), Actor: core.System, Level: n.level(),
		Time:      max(clock, complete.Real(n.Image().Counters().Time+1, clock)), // an entry before it may set back a time that is ahead
		Mutations: []mutation.Mutation{{Kind: mutation.SysEpoch, Payload: payload}}}
	founds := birth != nil && n.Image().Get(applier.ClusterPath) == nil
	if founds {
		first, err := birth.Mutations()
		if err != nil {
			return err
		}
		c.Mutations = append(first, c.Mutations...)
	}
	response, err := n.appendEntry(mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, c)}))()
	if err != nil {
		return err
	}

	outcome, ok := response.(*fsm.Outcome)
	if !ok {
		return fsm.ErrStopped
	}
	refusal := outcome.Results[0].Refusal
	switch {
	case refusal == nil:
		return nil
	case founds && refusal.Code == store.CodeExists: // by what the last start had left in the log
		return n.epoch(nil)
	}
	return refusal
}

// level is the level of rules that the state is at.
func (n *Node) level() uint32 { return complete.Level(n.Image()) }

// system proposes a command of the cluster's own and returns its result.
func (n *Node) system(ctx context.Context, id, actor string, ms ...mutation.Mutation) (applier.Result, uint64, error) {
	s := n.proposer.Propose(ctx, func(now store.Time) (*mutation.Command, error) {
		switch ms[0].Kind {
		case mutation.SysToken, mutation.SysTokenRevoke, mutation.SysEnrol: // tokens end by the clock
			now = complete.Real(now, n.clock.ForCommand())
		}
		return &mutation.Command{ID: id, Op: string(ms[0].Kind), Actor: actor, Time: now, Level: n.level(), Mutations: ms}, nil
	})
	if s.Err != nil {
		return applier.Result{}, 0, s.Err
	}
	if s.Result.Refusal != nil {
		return s.Result, s.Index, s.Result.Refusal
	}
	return s.Result, s.Index, nil
}

// tend does a leader's chores until its leadership ends.
func (n *Node) tend(l *leaderTerm) {
	tick := time.NewTicker(chores)
	defer tick.Stop()
	var failed time.Time // when retiring keys were last refused
	var yielding leadership.Backoff
	keys := n.writer.KeyKeeper()
	for {
		select {
		case <-l.over:
			return
		case <-tick.C:
		}

		if n.raft().State() != raft.Leader {
			continue
		}
		if n.Drifted() != nil {
			n.handover.Yield(&yielding)
			continue
		}
		if time.Since(failed) > retireBackoff && !n.writer.RetireKeys(l.over) {
			failed = time.Now()
		}
		keys.Tend()
		n.members.FinishRemovals()
		n.restorer.DropAbandoned()
		n.members.PromoteReady(l.over)
		n.members.RemoveLost(l.over)
		n.issuer.AdvanceRollover(n.alive)
		n.handover.Yield(&yielding)
	}
}

// unfitToLead says why this node cannot do what a leader has to (write its log and its files,
// seal, tell the time): the reason that its status gives, "" if it can.
func (n *Node) unfitToLead() string {
	files := n.files.Status()
	switch {
	case files.Degraded:
		return files.Reason
	case n.disk.LogDisk().Left(disks.Changes) <= 0:
		return "disk_full"
	case n.keys.Missing(n.Image()):
		return "cluster_key"
	case n.clock.Skew() != 0:
		return leadership.ClockSkew
	}

	return ""
}

// chores is how often the leader looks for keys whose time is over, members to
// promote, and whether another node should lead.
const (
	chores        = 250 * time.Millisecond
	retireBackoff = 5 * time.Second
)
