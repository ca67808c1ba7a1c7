package members

import (
	"context"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// MinAutoremove is the shortest delay before an unresponsive member is removed automatically. It is
// longer than a restart takes.
const MinAutoremove = 10 * time.Second

// Autoremove returns the setting for removing lost members, or nil if it is off, which is the
// default. It is meant for deployments that replace failed machines automatically.
func (m *Members) Autoremove() *mutation.Autoremove {
	var a mutation.Autoremove
	if !m.Node.Image().System(applier.AutoremovePath, &a) {
		return nil
	}
	return &a
}

// SetAutoremove changes the autoremove setting to the value a, and returns the log index of the
// change. A zero delay turns automatic removal off. The parameter seen is the setting that the
// caller last read, or nil. If it is not nil, the call fails unless the current setting equals
// *seen or already has the new value. A retry with the same request ID changes nothing.
func (m *Members) SetAutoremove(ctx context.Context, id string, a mutation.Autoremove, seen *mutation.Autoremove, by access.Actor) (uint64, error) {
	if _, err := m.mayChange(ctx, by); err != nil {
		return 0, err
	}
	if err := checkAutoremove(a); err != nil {
		return 0, err
	}

	if err := m.Lock(ctx); err != nil { // makes the check and the update atomic
		return 0, err
	}
	defer m.Unlock()
	if err := m.Node.ConfirmLeadership(ctx); err != nil {
		return 0, err
	}

	var current mutation.Autoremove
	if set := m.Autoremove(); set != nil {
		current = *set
	}
	isRetry := m.Node.Image().Request(id) != nil
	conflicts := seen != nil && current != *seen && current != a
	if conflicts && !isRetry {
		return 0, store.Errorf(store.CodeConflict, "another admin changed the autoremove setting in the meantime; nothing was changed").
			WithHint("see: cpctl cluster autoremove")
	}

	return core.CommitRequest(ctx, m.Node, id, by.String(), mutation.SysAutoremove, a)
}

// checkAutoremove rejects settings that could remove restarting members, or all members.
func checkAutoremove(a mutation.Autoremove) error {
	const example = "for example: cpctl cluster autoremove --after 10m --min-voters 3"
	after := time.Duration(a.After)
	switch {
	case after == 0:
		return nil
	case after < MinAutoremove:
		return store.Errorf(store.CodeInvalid, "%s is too short: --after must be at least %s, so that a restart does not remove a member", after, MinAutoremove).WithHint(example)
	case a.MinVoters < 1:
		return store.Errorf(store.CodeInvalid, "--min-voters must be at least 1, not %d", a.MinVoters).WithHint(example)
	}

	return nil
}

// RemoveLost removes at most one member that has been unresponsive for the configured time. Only
// time in the current leadership term counts. The channel over is closed when that term ends. A
// voter is removed only if the remaining responsive voters are a majority and meet the configured
// minimum.
func (m *Members) RemoveLost(over <-chan struct{}) {
	a := m.Autoremove()
	if a == nil {
		return
	}

	all, index, err := m.Raft.Configuration()
	if err != nil {
		return
	}

	leaving := clusterinfo.Leaving(m.Node.Image())
	for _, member := range all {
		lost := m.SilentFor(over, member.ID)
		if member.ID == m.Node.ID() || leaving.Of(member.ID) != nil || lost < time.Duration(a.After) {
			continue
		}

		err := m.RemoveOneLost(a, all, index, member)
		if err == nil {
			m.Log.Warn("automatically removed an unreachable member",
				"name", member.Name, "lost", lost.Round(time.Second), "hint", "stop the servers that read its files, which get no more revocations and which --wait-all no longer covers")
			m.Record(audit.Event{Actor: core.System, Type: "member.remove", Target: "node/" + nameOf(member), Result: audit.OK,
				Message: fmt.Sprintf("lost for %s", lost.Round(time.Second))})
			return // the configuration has changed, so its index is outdated
		}
		if m.unremoved.Changed(err) {
			m.Log.Warn("cannot automatically remove an unreachable member", "name", member.Name, "lost", lost.Round(time.Second), "error", err)
		}
	}
}

// RemoveOneLost removes a lost member, unless it responds again or too few voters would remain.
func (m *Members) RemoveOneLost(a *mutation.Autoremove, all []cluster.Member, index uint64, member cluster.Member) error {
	ctx, cancel := context.WithTimeout(context.Background(), autoChangeTimeout)
	defer cancel()
	if err := m.Lock(ctx); err != nil {
		return err
	}
	defer m.Unlock()
	if err := m.Node.ConfirmLeadership(ctx); err != nil {
		return err
	}

	// 1. Poll the members again.
	q := m.quorumWithout(all, member)
	if q.answers {
		return store.Errorf(store.CodeRefused, "node %q is responding again", nameOf(member))
	}
	if member.Voter && (!q.holds() || q.working() < a.MinVoters) {
		return store.Errorf(store.CodeRefused, "%s; --min-voters requires %d responding voters that do not lag", q, a.MinVoters)
	}
	if member.Voter {
		if err := m.checkOthersStore(ctx, all, member); err != nil {
			return err
		}
	}

	_, current, err := m.Raft.Configuration()
	if err != nil || current != index {
		return store.Errorf(store.CodeUnavailable, "the membership changed in the meantime")
	}

	// 2. Remove it.
	leave := mutation.Leave{NodeID: member.ID, Name: member.Name, Why: mutation.Removal(core.System) + ": lost for more than " + a.After.String()}
	if err := m.decide(ctx, cluster.RemoveRequest{}, core.System, leave); err != nil {
		return err
	}

	_, err = m.finishLocked(ctx, mutation.Leaving{Leave: leave, Actor: core.System})
	return err
}
