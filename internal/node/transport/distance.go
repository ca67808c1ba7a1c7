package transport

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
)

// Raft sends nothing from one follower to another, so an election would begin with TCP and TLS
// handshakes. Between regions, they use up the election timeout, and then the new leader's lease.
// Followers therefore ping the other voters, which keeps connections open and measures the delay.
// The voter's transport responds, because Raft's main loop would add its wait for the disk.

const (
	pingInterval = 10 * time.Second

	// nearby is the round trip below which handshakes are too short to matter.
	nearby = 20 * time.Millisecond
)

// WatchDistance keeps connections to distant voters open, and warns once if a voter is too far away
// for the heartbeat timeout. It runs until stop is closed. current returns the transport in use.
func WatchDistance(stop <-chan struct{}, heartbeatTimeout time.Duration, current func() *Transport, log *slog.Logger) {
	var warning sync.Once
	for {
		select {
		case <-time.After(pingInterval):
		case <-stop:
			return
		}

		t := current()
		for _, voter := range t.pingTargets() {
			go func() {
				roundTrip, err := t.measure(voter)
				if err != nil || roundTrip < nearby {
					return
				}
				t.fillPool(voter, heartbeatTimeout)
				if 2*roundTrip > heartbeatTimeout {
					warning.Do(func() { warnOfDistance(log, voter, roundTrip) })
				}
			}()
		}
	}
}

func warnOfDistance(log *slog.Logger, voter raft.Server, roundTrip time.Duration) {
	_, address, _ := clusterinfo.SplitAddress(voter.Address) // it has just been dialed, so it is valid
	log.Warn("the round trip to a voter is too long for the heartbeat timeout, which can cause repeated elections",
		"voter", address, "round_trip", roundTrip.Round(time.Millisecond),
		"hint", fmt.Sprintf("restart each voter with --heartbeat-timeout %s", (4*roundTrip).Truncate(time.Second)+time.Second))
}

// pingTargets returns the other voters. It returns none on a non-voter, and none on the leader,
// which needs its connections for replication.
func (t *Transport) pingTargets() []raft.Server {
	voters := t.voters()
	isSelf := func(s raft.Server) bool { return s.ID == t.config.Self }
	if t.serves.Load().State() == raft.Leader || !slices.ContainsFunc(voters, isSelf) {
		return nil
	}
	return slices.DeleteFunc(voters, isSelf)
}

// measure returns the shortest of several round trips, because one may include a handshake.
func (t *Transport) measure(voter raft.Server) (time.Duration, error) {
	shortest := t.config.CallTimeout
	for i := 0; i < 3 && shortest >= nearby; i++ {
		began := time.Now()
		if err := t.ping(voter); err != nil {
			return 0, err
		}
		shortest = min(shortest, time.Since(began))
	}
	return shortest, nil
}

// fillPool opens connections by sending concurrent pings. They occupy the whole pool for a round trip,
// so it does nothing if an election has begun or is about to.
//
// The election needs only one connection, but the new leader needs several at once. Without them, a
// cluster's first failover takes two more round trips, and the leader can lose its lease.
func (t *Transport) fillPool(voter raft.Server, heartbeatTimeout time.Duration) {
	if t.serves.Load().State() != raft.Follower || time.Since(t.LastContact()) > heartbeatTimeout*2/3 {
		return
	}
	for range maxPool {
		go t.ping(voter)
	}
}

// respondToPing responds to an RPC if it is a ping, and reports whether it did.
func (t *Transport) respondToPing(call raft.RPC) bool {
	request, ok := call.Command.(*raft.AppendEntriesRequest)
	if !ok || request.Term != 0 {
		return false
	}
	call.Respond(&raft.AppendEntriesResponse{RPCHeader: t.self}, nil)
	return true
}

// ping sends a request of term 0, which changes no state.
func (t *Transport) ping(voter raft.Server) error {
	return retryOnDisconnect(func() error {
		return t.NetworkTransport.AppendEntries(voter.ID, voter.Address, &raft.AppendEntriesRequest{RPCHeader: t.self}, new(raft.AppendEntriesResponse))
	})
}
