package leadership

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// HoldAlone starts an election immediately if this node is the only voter. Raft would otherwise
// wait for a leader for up to twice the heartbeat timeout. fireTimer ends that wait.
func HoldAlone(r *raft.Raft, self raft.ServerID, fireTimer func() error) error {
	current := r.GetConfiguration()
	if err := current.Error(); err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	var voters []raft.ServerID
	for _, server := range current.Configuration().Servers {
		if server.Suffrage == raft.Voter {
			voters = append(voters, server.ID)
		}
	}
	if !slices.Equal(voters, []raft.ServerID{self}) {
		return nil
	}
	if err := fireTimer(); err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	return nil
}
