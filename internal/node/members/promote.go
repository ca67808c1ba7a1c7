package members

import (
	"context"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// An unresponsive voter still counts toward the quorum size, so only caught-up members are promoted.
const (
	MaxBehind        = 64              // maximum lag, in log entries
	defaultSteadyFor = 2 * time.Second // how long the member must respond and stay within MaxBehind
)

// PromoteReady promotes at most one non-voter that should be a voter and has caught up. The leader
// calls it periodically. The channel over is closed at the end of the leadership term.
func (m *Members) PromoteReady(over <-chan struct{}) {
	all, index, err := m.Raft.Configuration()
	if err != nil {
		return
	}

	for _, member := range all {
		if member.Voter || !m.wantsVote(member) || m.NotReady(over, member) != nil {
			continue
		}

		ctx, cancel := context.WithTimeout(context.Background(), autoChangeTimeout)
		err := m.addVoter(ctx, over, member, index)
		cancel()
		if err != nil {
			m.Log.Warn("failed to promote a member that has caught up", "name", member.Name, "error", err)
			continue
		}

		m.Log.Info("promoted a member that has caught up", "name", member.Name)
		m.Record(audit.Event{Actor: core.System, Type: "member.promote", Target: "node/" + member.Name, Result: audit.OK})
		return // the configuration has changed, so its index is outdated
	}
}

// wantsVote reports whether a member is recorded as an intended voter.
func (m *Members) wantsVote(member cluster.Member) bool {
	return clusterinfo.Nodes(m.Node.Image())[member.ID].Voter
}

// Obstacle is the reason why a member cannot be promoted.
type Obstacle struct {
	Reason string // a clause about the member, such as "it is being removed"
	Soon   bool   // the member only has to stay caught up a little longer
}

// NotReady returns the reason why a member cannot be promoted, or nil. The member must have been
// responsive and caught up for a while, be fit to lead, and have the active and next cluster keys.
func (m *Members) NotReady(over <-chan struct{}, member cluster.Member) *Obstacle {
	img := m.Node.Image()
	commit := m.Raft.CommitIndex()
	leaving := clusterinfo.Leaving(img)
	p, known := m.Peers.LastHeard(member.ID)

	switch {
	case clusterinfo.Nodes(img)[member.ID].Revoked:
		return &Obstacle{Reason: "its certificate was revoked"}
	case leaving.Of(member.ID) != nil:
		return &Obstacle{Reason: "it is being removed"}
	case !known || p.Seen.IsZero():
		return &Obstacle{Reason: "it is not responding at " + member.Address}
	case !IsFresh(p):
		return &Obstacle{Reason: fmt.Sprintf("it has not responded for %s at %s", time.Since(p.Seen).Round(time.Second), member.Address)}
	case p.Applied+MaxBehind < commit:
		return &Obstacle{Reason: fmt.Sprintf("it is %d entries behind (at %d of %d); the limit is %d", commit-p.Applied, p.Applied, commit, MaxBehind)}
	}

	if reason := missingKey(img, p); reason != "" {
		return &Obstacle{Reason: reason}
	}

	switch {
	case p.Hung:
		return &Obstacle{Reason: "the disk of its log does not respond"}
	case p.Drifted:
		return &Obstacle{Reason: "its state differs from the majority's"}
	case p.Degraded:
		return &Obstacle{Reason: fmt.Sprintf("its files cannot be written (%s)", p.Reason)}
	case p.Short:
		return &Obstacle{Reason: fmt.Sprintf("too little disk space is left for its log (%.1f MiB free at %s)", float64(p.LogFree)/(1<<20), p.LogDir)}
	case p.Standing != "":
		return &Obstacle{Reason: "its certificate is invalid (" + p.Standing + ")"}
	}

	// A replay can stall within MaxBehind entries of its end. A node publishes only after that replay.
	if _, index, err := m.Raft.Configuration(); p.Published == 0 && (err != nil || p.Applied < index) {
		return &Obstacle{Soon: true, Reason: "it is still joining"}
	}
	if well := m.KeptUpFor(over, member.ID); well < m.SteadyFor {
		return &Obstacle{Soon: true, Reason: fmt.Sprintf("it caught up with the leader only %s ago and must keep up for %s", well.Round(100*time.Millisecond), m.SteadyFor)}
	}
	return nil
}

// missingKey describes a required cluster key that a member lacks, or returns "". During a key
// rotation, the new key is required from the first step on.
func missingKey(img *store.Image, p cluster.Progress) string {
	keys := clusterinfo.ClusterKeys(img)
	if len(keys) == 0 {
		return "the cluster key has not been created yet"
	}
	if clusterinfo.Rollover(img).Phase != mutation.RollBegun {
		keys = keys[:1]
	}
	for _, key := range keys {
		if !p.HasKey(key) {
			return fmt.Sprintf("it does not have the cluster key %s", key.ID)
		}
	}

	return ""
}

// KeepsUp reports whether a member is within [MaxBehind] entries of the commit index.
func (m *Members) KeepsUp(p cluster.Progress) bool {
	return p.Applied+MaxBehind >= m.Raft.CommitIndex()
}

// promotePoll is the delay between Promote's readiness checks.
const promotePoll = 100 * time.Millisecond

// Promote makes a member a voter, even if it joined as a non-voter. It first commits the intent to
// promote, so that the next leader finishes the promotion if this leader fails. No request ID is
// needed, because a delayed duplicate call can only cause the same promotion.
func (m *Members) Promote(ctx context.Context, name string, by access.Actor) (*cluster.PromoteResult, error) {
	over, err := m.mayChange(ctx, by)
	if err != nil {
		return nil, err
	}
	if err := m.Node.ConfirmLeadership(ctx); err != nil {
		return nil, err
	}

	m.Peers.AskAll() // a new leader has not polled the members yet

	for {
		all, index, err := m.Raft.Configuration()
		if err != nil {
			return nil, err
		}

		member, ok := Find(all, name)
		if !ok {
			return nil, m.unknown(name)
		}
		if member.Voter {
			return m.promotion(all, member, false), nil
		}

		missing := m.NotReady(over, member)
		if missing == nil {
			return m.promoteNow(ctx, over, member, index, by)
		}
		if !missing.Soon && m.watched(over) > 0 {
			return nil, store.Errorf(store.CodeRefused, "node %q cannot be promoted yet: %s", nameOf(member), missing.Reason).
				WithHint("nothing was changed; see: cpctl cluster status")
		}

		select {
		case <-ctx.Done():
			return nil, store.Errorf(store.CodeUnavailable, "node %q is not a voter yet: %s; nothing was changed", nameOf(member), missing.Reason)
		case <-over:
			return nil, core.ErrNotLeader
		case <-time.After(promotePoll):
		}
	}
}

// promoteNow promotes a member that is ready.
func (m *Members) promoteNow(ctx context.Context, over <-chan struct{}, member cluster.Member, index uint64, by access.Actor) (*cluster.PromoteResult, error) {
	if !m.wantsVote(member) {
		if err := m.checkNewVoterStores(ctx, member); err != nil { // the intent cannot be withdrawn
			return nil, err
		}
		if _, err := core.CommitSystemMutation(ctx, m.Node, by.String(), mutation.SysVote, mutation.Vote{NodeID: member.ID}); err != nil {
			return nil, err
		}
	}

	if err := m.addVoter(ctx, over, member, index); err != nil {
		return nil, err
	}

	m.Log.Info("promoted a member to voter", "name", member.Name, "by", by.String())

	member.Voter = true
	all, _, err := m.Raft.Configuration()
	if err != nil {
		return nil, err
	}
	return m.promotion(all, member, true), nil
}

// promotion returns the response for a member that is a voter.
func (m *Members) promotion(all []cluster.Member, member cluster.Member, changed bool) *cluster.PromoteResult {
	return &cluster.PromoteResult{Member: member, Voters: CountVoters(all), CanLose: m.quorumWithout(all, cluster.Member{}).canLose(), Changed: changed}
}

// addVoter makes a member a voter. It checks readiness again under the lock, because a removal may
// have started in the meantime.
func (m *Members) addVoter(ctx context.Context, over <-chan struct{}, member cluster.Member, index uint64) error {
	if err := m.Lock(ctx); err != nil {
		return err
	}
	defer m.Unlock()

	if missing := m.NotReady(over, member); missing != nil {
		return propose.NotProposed(missing.Reason)
	}
	if err := m.checkNewVoterStores(ctx, member); err != nil {
		return err
	}
	return m.Raft.AddVoter(member, index)
}
