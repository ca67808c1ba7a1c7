package node

import (
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// These methods give the node's components access to Raft and the other members. They always use
// the current Raft instance, which changes when Raft is restarted.

var (
	_ leadership.Raft   = host{}
	_ leadership.Peers  = host{}
	_ members.Raft      = host{}
	_ members.RaftState = host{}
)

func (h host) IsLeader() bool      { return h.raft().State() == raft.Leader }
func (h host) Term() uint64        { return h.raft().CurrentTerm() }
func (h host) CommitIndex() uint64 { return h.raft().CommitIndex() }
func (h host) LastIndex() uint64   { return h.raft().LastIndex() }

func (h host) TransferLeadership(to cluster.Member) error {
	h.raftInstance.Load().transport.BeginTransfer()
	return h.runRaftOperation(func(r *raft.Raft) raft.Future {
		return r.LeadershipTransferToServer(raft.ServerID(to.ID), clusterinfo.JoinAddress(to.ID, to.Address))
	})
}

// RefusesChanges reports whether Raft is rejecting writes because of a leadership transfer. It
// submits a configuration change with a nonexistent index, which can never succeed. Raft checks for
// a transfer before it checks the index, so the error reveals whether one is in progress.
func (h host) RefusesChanges() bool {
	const none = math.MaxUint64
	err := h.runRaftOperation(func(r *raft.Raft) raft.Future { return r.RemoveServer("", none, enqueueTimeout) })
	return errors.Is(err, raft.ErrLeadershipTransferInProgress)
}

func (h host) AskAll() { h.pollMembers() }

func (h host) ClockOffset(nodeID string) time.Duration { return h.clock.SkewOf(nodeID) }

// Configuration returns the members and the log index of the current Raft configuration. It reads
// the index from the log, because Raft does not expose it (see [raftlog.Store.Membership]). It
// fails if the configuration in the log differs from the one that Raft is using.
func (h host) Configuration() ([]cluster.Member, uint64, error) {
	current := h.raft().GetConfiguration()
	if err := current.Error(); err != nil {
		return nil, 0, propose.NotProposed(err.Error())
	}

	logged, err := h.logs.Membership()
	if err != nil {
		return nil, 0, err
	}
	if c := current.Configuration(); logged.Index == 0 || !slices.Equal(c.Servers, logged.Configuration.Servers) {
		return nil, 0, propose.NotProposed("a membership change is in progress")
	}
	return clusterinfo.Members(current.Configuration(), h.Image()), logged.Index, nil
}

func (h host) AddVoter(m cluster.Member, index uint64) error {
	return h.reconfigure(func(r *raft.Raft) raft.IndexFuture {
		return r.AddVoter(raft.ServerID(m.ID), clusterinfo.JoinAddress(m.ID, m.Address), index, changeTimeout)
	})
}

// AddNonvoter adds a non-voter. For an existing member, it only updates the address.
func (h host) AddNonvoter(m cluster.Member, index uint64) error {
	return h.reconfigure(func(r *raft.Raft) raft.IndexFuture {
		return r.AddNonvoter(raft.ServerID(m.ID), clusterinfo.JoinAddress(m.ID, m.Address), index, changeTimeout)
	})
}

func (h host) RemoveMember(m cluster.Member, index uint64) error {
	return h.reconfigure(func(r *raft.Raft) raft.IndexFuture {
		return r.RemoveServer(raft.ServerID(m.ID), index, changeTimeout)
	})
}

// reconfigure makes a membership change. If the change was based on an outdated Raft configuration,
// it returns a [propose.NotProposed] error.
func (h host) reconfigure(ask func(*raft.Raft) raft.IndexFuture) error {
	err := h.runRaftOperation(func(r *raft.Raft) raft.Future { return ask(r) })
	if isStaleConfiguration(err) {
		return propose.NotProposed(err.Error())
	}
	return propose.Classify(err)
}

// isStaleConfiguration reports whether Raft rejected a membership change because the configuration
// has changed since the given index. Raft has no typed error for this.
func isStaleConfiguration(err error) bool {
	return err != nil && strings.HasPrefix(err.Error(), "configuration changed since")
}
