package node

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A node that has not requested votes for a while has pooled connections to peers that
// have since restarted. Its requests must still get through.
func TestVoteRequestsSurviveStaleConnections(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.agree()
		asks, away := c.leader(), ""
		for _, n := range c.running() {
			if n != asks {
				away = n.Name()
			}
		}
		tr := asks.newTransport(hclog.NewNullLogger()) // has its own connection pool
		defer tr.Close()
		vote := func() error {
			n := c.nodes[away]
			at := clusterinfo.JoinAddress(n.self.NodeID, n.Address())
			// The term is 0, so the vote is denied.
			args := &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{
				ProtocolVersion: raft.ProtocolVersionMax,
				ID:              []byte(asks.self.NodeID),
				Addr:            []byte(at),
			}}
			if err := tr.RequestVote(raft.ServerID(n.self.NodeID), at, args, &raft.RequestVoteResponse{}); err != nil {
				return err
			}
			pre := &raft.RequestPreVoteRequest{RPCHeader: args.RPCHeader}
			return tr.RequestPreVote(raft.ServerID(n.self.NodeID), at, pre, &raft.RequestPreVoteResponse{})
		}
		if err := vote(); err != nil {
			t.Fatal(err)
		}
		c.close(away)
		c.open(away, false)
		if err := vote(); err != nil {
			t.Errorf("after it was started again: %v", err)
		}
	})
}
