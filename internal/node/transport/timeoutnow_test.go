package transport

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Raft accepts no writes during a leadership transfer, which lasts until the target
// responds to TimeoutNow. A hung target must not block the cluster for long.
func TestTimeoutNowGivesUpOnAHungVoter(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, hung := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		hung.transportAlone() // without Raft, n2 accepts connections but never responds
		leader.timeout = CallTimeout
		calls := leader.newTransport(hclog.NewNullLogger())
		defer calls.Close()
		calls.config.ElectionTimeout = 100 * time.Millisecond

		began := time.Now()
		err := calls.TimeoutNow(hung.server().ID, hung.addr, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
		if took := time.Since(began); err == nil || took > CallTimeout/2 {
			t.Errorf("it took %s: %v", took, err)
		}
	})
}
