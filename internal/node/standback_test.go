package node

import (
	"errors"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// A leader whose disk hangs lets the others elect a new one, fails its pending writes,
// and follows once its disk recovers.
func TestLeaderWithAHungDiskIsReplaced(t *testing.T) {
	t.Parallel()
	c := trioIn(t, "")
	c.standstill = time.Second
	c.found("n1", "n2", "n3")
	disk := &slowDisk{well: make(chan struct{})}
	t.Cleanup(disk.heal) // must run before the nodes are closed
	c.logged = disk.wait
	name := c.others()[0].Name()
	c.restarted(name)
	c.logged = nil
	// After a slow restart, the leader refuses the transfer until it has reached the node again.
	c.until("transfer to "+name, func() error {
		_, err := c.transfer(cluster.TransferRequest{Name: name})
		return err
	})
	hung := c.node(name)

	disk.hangs.Store(true)
	answered := make(chan error, 1)
	go func() { answered <- changeAt(hung) }()
	c.until("another leader", func() error {
		if leader, _ := hung.Leader(); leader.ID == hung.ID() || leader.ID == "" {
			return errors.New("there is none, as far as " + name + " knows")
		}
		return nil
	})
	c.must(tenantNamed("later"))
	err := <-answered
	retryable := errors.Is(err, store.ErrUnknown) || errors.Is(err, store.ErrUnavailable)
	if err != nil && !retryable {
		t.Errorf("the change that waited for the disk: %v, want success, ErrUnknown or ErrUnavailable", err)
	}

	disk.heal()
	c.agree()
}

// The others need time to notice that the leader is silent, and to hold an election.
func TestHeartbeatPauseOutlastsAnElection(t *testing.T) {
	for _, tt := range []struct{ heartbeat, election, want time.Duration }{
		{0, 0, 10 * time.Second},
		{time.Second, 0, 10 * time.Second},
		{5 * time.Second, 0, 25 * time.Second},
		{10 * time.Second, 0, 50 * time.Second},
		{time.Second, 20 * time.Second, 43 * time.Second},
	} {
		cfg := Config{Name: "n1", HeartbeatTimeout: tt.heartbeat, ElectionTimeout: tt.election}.withDefaults()
		if got := cfg.standBackTime(); got != tt.want {
			t.Errorf("with timeouts of %s and %s it is silent for %s, want %s",
				cfg.HeartbeatTimeout, cfg.ElectionTimeout, got, tt.want)
		}
	}
}
