package transport

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
)

// heldDisk blocks syncs while hold is locked.
type heldDisk struct {
	disk.Real
	hold  sync.Mutex
	asked atomic.Int64 // number of syncs started
}

func (d *heldDisk) Datasync(fd int) error {
	d.asked.Add(1)
	d.hold.Lock()
	defer d.hold.Unlock()
	return d.Real.Datasync(fd)
}

// countedConn counts calls to Write.
type countedConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c countedConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

// The leader counts an entry as stored only once it is synced. Until then no node
// applies it and the caller gets no response, even if the followers have it.
func TestEntryIsNotAppliedUntilTheLeaderSyncsIt(t *testing.T) {
	t.Parallel()
	ca := peers.NewCA(t)
	slow := new(heldDisk)
	var calls atomic.Int64
	leader := newWirePeerOn(t, ca, "n1", slow)
	// The test blocks inside a disk write, so it runs in real time. It starts the only election itself.
	leader.patient, leader.timeout = time.Hour, time.Minute
	leader.dialer = func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := port.DialTCP(ctx, address)
		return countedConn{conn, &calls}, err
	}
	leader.start()
	if err := leader.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{leader.server()}}).Error(); err != nil {
		t.Fatal(err)
	}
	campaign := &raft.TimeoutNowRequest{RPCHeader: heartbeatOf(leader, 0).RPCHeader}
	if err := leader.trans.TimeoutNow(leader.server().ID, leader.addr, campaign, new(raft.TimeoutNowResponse)); err != nil {
		t.Fatal(err)
	}
	leaderOf(t, leader)
	all := []*wirePeer{leader, newWirePeer(t, ca, "n2"), newWirePeer(t, ca, "n3")}
	for _, p := range all[1:] {
		p.patient = leader.patient
		p.start()
		if err := leader.raft.AddVoter(p.server().ID, p.addr, 0, time.Minute).Error(); err != nil {
			t.Fatal(err)
		}
	}
	if err := leader.raft.Apply([]byte("before"), time.Minute).Error(); err != nil {
		t.Fatal(err)
	}
	wantLines(t, []string{"before"}, all...)

	slow.hold.Lock()
	free := sync.OnceFunc(slow.hold.Unlock)
	defer free() // must run before the log is closed
	begun := slow.asked.Load()
	answered := make(chan error, 1)
	go func() { answered <- leader.raft.Apply([]byte("held"), time.Minute).Error() }()
	poll.Until(t, peers.Patience, "the leader's disk writes the entry", func() bool { return slow.asked.Load() > begun })
	told := calls.Load() + 10
	poll.Until(t, peers.Patience, "the followers would know of it", func() bool { return calls.Load() > told })
	for _, p := range all {
		if got := p.fsm.all(); len(got) != 1 {
			t.Errorf("%s has applied %q", p.name, got)
		}
	}
	if len(answered) > 0 {
		t.Error("the caller got a response before the sync")
	}

	free()
	if err := <-answered; err != nil {
		t.Error(err)
	}
	wantLines(t, []string{"before", "held"}, all...)
}
