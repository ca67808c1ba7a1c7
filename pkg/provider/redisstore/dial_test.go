package redisstore

import (
	"context"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestDialOutlastsASlowLookup(t *testing.T) {
	simnet.Run(t, func(t *testing.T) {
		simnet.Of(t).SetName("redis.example", "127.0.0.1")
		simnet.Of(t).SetLookupDelay(5 * time.Second)
		if _, err := network.For(t.TempDir()).Listen("tcp", "127.0.0.1:6379"); err != nil {
			t.Fatal(err)
		}
		s, err := openServer("redis://127.0.0.1:6379", func() string { return "" }) // go-redis would look up a name in the real DNS
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()

		// Dial as the pool does. Its own context would not select the simulated network.
		options := s.client.(*redis.Client).Options()
		ctx, cancel := context.WithTimeout(simnet.Context(t), options.DialTimeout)
		defer cancel()
		if _, err := options.Dialer(ctx, "tcp", "redis.example:6379"); err != nil {
			t.Errorf("dial: %v", err)
		}
		if s.timeout != defaultTimeout {
			t.Errorf("an operation may take %s, want %s", s.timeout, defaultTimeout)
		}
	})
}

func TestSentinelIsAbandonedOnlyIfItsLookupHangs(t *testing.T) {
	for _, test := range []struct {
		delay    time.Duration
		wantDial bool
	}{
		{delay: 5 * time.Second, wantDial: true},
		{delay: time.Minute, wantDial: false},
	} {
		simnet.Run(t, func(t *testing.T) {
			simnet.Of(t).SetName("sentinel.example", "127.0.0.1")
			simnet.Of(t).SetLookupDelay(test.delay)
			if _, err := network.For(t.TempDir()).Listen("tcp", "127.0.0.1:26379"); err != nil {
				t.Fatal(err)
			}

			search, cancel := context.WithTimeout(simnet.Context(t), 5*defaultTimeout) // as in openSentinel
			defer cancel()
			_, err := newSentinelDialer(defaultTimeout, nil)(search, "tcp", "sentinel.example:26379")
			if dialed := err == nil; dialed != test.wantDial {
				t.Errorf("lookup of %s: dial returned %v, want success: %t", test.delay, err, test.wantDial)
			}
			if search.Err() != nil {
				t.Errorf("lookup of %s: the dial took the whole search, want time for another sentinel", test.delay)
			}
		})
	}
}

// dialLoopback opens a connection as a store would whose URL ends in query.
func dialLoopback(t *testing.T, query string) net.Conn {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	s, err := Open("redis://"+l.Addr().String()+query, "")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	conn, err := s.client.(*redis.Client).Options().Dialer(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatalf("dial with %q: %v", query, err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestDialSucceedsWithItsTimeoutDisabled(t *testing.T) {
	for _, value := range []string{"0", "0s", "-1"} {
		dialLoopback(t, "?dial_timeout="+value)
	}
}

func TestDialSetsKeepAlive(t *testing.T) {
	socket, err := dialLoopback(t, "").(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var probes int
	socket.Control(func(fd uintptr) { probes, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPCNT) })
	if err != nil || probes != 3 {
		t.Errorf("TCP_KEEPCNT = %d, %v; want 3", probes, err)
	}
}
