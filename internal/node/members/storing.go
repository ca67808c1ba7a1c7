package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// The voters change only if a majority of the new set has stored all committed entries, which include one of the
// leader's term. A response to a poll does not prove that, for two reasons:
//
//   - A voter with a hung disk still responds. If the new majority needed it, all writes would stop, including the
//     one that removes it.
//   - A former leader may still have its own uncommitted configuration. It can then deny its vote to the only other
//     voter, so that neither is ever elected.

// votersWithout returns the voters that remain after the member gone is removed.
func votersWithout(all []cluster.Member, gone cluster.Member) []cluster.Member {
	return slices.DeleteFunc(slices.Clone(all), func(m cluster.Member) bool { return !m.Voter || m.ID == gone.ID })
}

// checkStored returns an error unless a majority of the given voters has stored all committed entries.
func (m *Members) checkStored(voters []cluster.Member) error {
	behind := m.Handover.AwaitMajority(voters)
	if behind == nil {
		return nil
	}

	var names []string
	for _, member := range behind {
		names = append(names, nameOf(member))
	}
	return fmt.Errorf("a majority would depend on voters that have not stored the latest changes (%s)", strings.Join(names, ", "))
}

// commitNothing commits an entry that changes nothing, so that checkStored then proves that the voters can store a new
// entry. In an idle cluster, even a voter with a hung disk has the whole log.
func (m *Members) commitNothing(ctx context.Context) error {
	nothing, err := clusterinfo.NewSystemMutation(mutation.SysAnswer, mutation.Answered{})
	if err != nil {
		return err
	}

	// Proposed like a removal, the entry may use the disk space that is reserved for membership changes.
	err = m.proposeRemoval(ctx, cluster.RemoveRequest{}, core.System, []mutation.Mutation{nothing}).Err
	if errors.Is(err, store.ErrUnknown) { // the caller's own change has not been proposed yet
		return propose.NotProposed("a majority of the voters has not confirmed a new log entry")
	}
	return err
}

// checkOthersStore refuses the removal of a voter unless a majority of the others can store a new entry. Call it
// before the removal is recorded, because that cannot be canceled.
func (m *Members) checkOthersStore(ctx context.Context, all []cluster.Member, gone cluster.Member) error {
	if err := m.commitNothing(ctx); err != nil {
		return err
	}
	reason := m.checkStored(votersWithout(all, gone))
	if reason == nil {
		return nil
	}
	if err := m.Node.ConfirmLeadership(ctx); err != nil { // a deposed leader no longer learns what the others store
		return err
	}
	return store.Errorf(store.CodeRefused, "node %q was not removed: %v", nameOf(gone), reason).
		WithHint("wait until they have caught up, or first remove those that make no progress; see: cpctl cluster status")
}

// checkNewVoterStores returns an error unless a member can store a new entry. Together with the voters that have
// committed that entry, the member then forms a majority of the new set.
func (m *Members) checkNewVoterStores(ctx context.Context, member cluster.Member) error {
	if err := m.commitNothing(ctx); err != nil {
		return err
	}
	if m.checkStored([]cluster.Member{member}) != nil {
		return propose.NotProposed(fmt.Sprintf("node %q has not stored the latest changes", nameOf(member)))
	}
	return nil
}
