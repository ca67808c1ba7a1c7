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

// checkOthersStore refuses the removal of a voter unless a majority of the others can store a new entry. It commits
// an entry that changes nothing, because in an idle cluster, even a voter with a hung disk has the whole log. Such a
// voter would otherwise be noticed only after the removal is committed, and can no longer be canceled.
func (m *Members) checkOthersStore(ctx context.Context, all []cluster.Member, gone cluster.Member) error {
	nothing, err := clusterinfo.NewSystemMutation(mutation.SysAnswer, mutation.Answered{})
	if err != nil {
		return err
	}

	// As part of a removal, the entry may use the disk space that is reserved for membership changes.
	switch err := m.proposeRemoval(ctx, cluster.RemoveRequest{}, core.System, []mutation.Mutation{nothing}).Err; {
	case errors.Is(err, store.ErrUnknown): // the outcome of the removal itself is known
		return propose.NotProposed("a majority of the voters has not confirmed a new log entry")
	case err != nil:
		return err
	}

	behind := m.checkStored(votersWithout(all, gone))
	if behind == nil {
		return nil
	}
	if err := m.Node.ConfirmLeadership(ctx); err != nil { // a deposed leader no longer learns what the others store
		return err
	}
	return store.Errorf(store.CodeRefused, "node %q was not removed: %v", nameOf(gone), behind).
		WithHint("wait until they have caught up, or first remove those that make no progress; see: cpctl cluster status")
}
