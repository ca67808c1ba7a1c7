package transport

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// slowLink limits all connections of a node to a total of rate bytes per second.
type slowLink struct {
	rate    int
	connect func(ctx context.Context, address string) (net.Conn, error)

	mu   sync.Mutex
	free time.Time // when the link is next idle
}

func (l *slowLink) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := l.connect(ctx, address)
	if err != nil {
		return nil, err
	}
	return slowConn{conn, l}, nil
}

type slowConn struct {
	net.Conn
	line *slowLink
}

func (c slowConn) Write(b []byte) (int, error) {
	c.line.mu.Lock()
	if now := time.Now(); c.line.free.Before(now) {
		c.line.free = now
	}
	c.line.free = c.line.free.Add(time.Duration(len(b)) * time.Second / time.Duration(c.line.rate))
	arrives := c.line.free
	c.line.mu.Unlock()

	time.Sleep(time.Until(arrives))
	return c.Conn.Write(b)
}

// The link is too slow to deliver the backlog, or even the first batch, within one RPC
// timeout.
func TestFollowerCatchesUpOverASlowLink(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		leader.dialer, leader.timeout = (&slowLink{rate: 400 << 10, connect: leader.dialer}).dial, time.Second
		leadingAlone(t, leader)

		var want []string
		for i := range 20 {
			want = append(want, fmt.Sprintf("%060000d", i))
			if err := leader.raft.Apply([]byte(want[i]), 5*time.Second).Error(); err != nil {
				t.Fatal(err)
			}
		}
		follower.start()
		if err := leader.raft.AddNonvoter(follower.server().ID, follower.addr, 0, 5*time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		wantLines(t, want, follower)
	})
}

// A failed write makes the leader go back by one entry too many. Its next request is truncated to an
// entry that the follower already has, so the deposed leader's entry after that one stays in the log.
func TestTruncatedRequestCommitsNoEntryOfADeposedLeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := peers.NewCA(t)
		leader, follower := newWirePeer(t, ca, "n1"), newWirePeer(t, ca, "n2")
		members := raft.Configuration{Servers: []raft.Server{leader.server(), follower.server()}}
		members.Servers[1].Suffrage = raft.Nonvoter

		shared, committed := strings.Repeat("a", firstCallBytes/2+1), strings.Repeat("b", firstCallBytes/2)
		for p, last := range map[*wirePeer]*raft.Log{
			leader:   {Index: 3, Term: 3, Data: []byte(committed)},
			follower: {Index: 3, Term: 2, Data: []byte("never committed")},
		} {
			require.NoError(t, p.logs.StoreLogs([]*raft.Log{
				{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)},
				{Index: 2, Term: 2, Data: []byte(shared)},
				last,
			}))
			require.NoError(t, p.logs.SetUint64([]byte("CurrentTerm"), last.Term))
		}
		failure := error(syscall.EIO)
		follower.deleting = func() (err error) {
			err, failure = failure, nil
			return err
		}

		leader.start()
		wantLines(t, []string{shared, committed}, leader)
		follower.start()
		poll.Until(t, peers.Patience, "the follower applies two commands", func() bool { return len(follower.fsm.all()) >= 2 })
		if got := follower.fsm.all()[1]; got != committed {
			t.Errorf("the follower applied %q", got)
		}
	})
}

// requestOf returns a request with entries of the given sizes.
func requestOf(sizes ...int) *raft.AppendEntriesRequest {
	var request raft.AppendEntriesRequest
	for i, size := range sizes {
		request.Entries = append(request.Entries, &raft.Log{Index: uint64(i + 1), Data: make([]byte, size)})
	}
	return &request
}

func TestBatchSizeAdaptsToTheLinkSpeed(t *testing.T) {
	const kib = 1 << 10
	var c callSizes
	limited := func(sizes ...int) int {
		request := requestOf(sizes...)
		c.limit("n2", request)
		return len(request.Entries)
	}
	for _, l := range []struct {
		fact  string
		sizes []int
		want  int
	}{
		{"nothing", nil, 0},
		{"within the limit", []int{256 * kib, 256 * kib}, 2},
		{"excess entries are dropped", []int{256 * kib, 256 * kib, 1, 1}, 2},
		{"one oversized entry", []int{600 * kib, 1}, 1},
	} {
		if got := limited(l.sizes...); got != l.want {
			t.Errorf("%s: %d entries, want %d", l.fact, got, l.want)
		}
	}

	for _, l := range []struct {
		fact string
		sent int
		took time.Duration
		err  error
		want int
	}{
		{"a quick call", 512 * kib, quickCall / 2, nil, 1024 * kib},
		{"a quick call that was not full", 100 * kib, quickCall / 2, nil, 1024 * kib},
		{"one in between", 1024 * kib, (quickCall + slowCall) / 2, nil, 1024 * kib},
		{"an offline follower", 1024 * kib, CallTimeout, os.ErrNotExist, 1024 * kib},
		{"a slow call", 1024 * kib, 2 * slowCall, nil, 512 * kib},
		{"a slow one that was not full", 200 * kib, 2 * slowCall, nil, 100 * kib},
		{"one that was not answered in time", 100 * kib, CallTimeout, fmt.Errorf("read: %w", os.ErrDeadlineExceeded), minCallBytes},
		{"a slow disk", 10 * kib, 2 * slowCall, nil, minCallBytes},
	} {
		c.adjust("n2", requestOf(l.sent), l.took, l.err)
		if got := c.of("n2"); got != l.want {
			t.Errorf("after %s a call carries %d bytes, want %d", l.fact, got, l.want)
		}
	}
	for range 20 {
		c.adjust("n2", requestOf(c.of("n2")), 0, nil)
	}
	if got := c.of("n2"); got != maxCallBytes {
		t.Errorf("over a fast line a call carries %d bytes, want %d", got, maxCallBytes)
	}
	if got := c.of("n3"); got != firstCallBytes {
		t.Errorf("to another follower it carries %d bytes, want %d", got, firstCallBytes)
	}
}
