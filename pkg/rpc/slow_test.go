package rpc

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/base/hosts"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// slowTest has what the tests of slow servers and links share.
type slowTest struct {
	*testing.T
	net  *simnet.Network
	ca   *pki.Authority
	ana  pki.Credentials
	kind string // a key of everyCallKind
}

// forCallKinds runs test in simulated time, once for each of the given kinds of call.
func forCallKinds(t *testing.T, kinds []string, test func(s slowTest)) {
	t.Parallel()
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			simnet.Run(t, func(t *testing.T) {
				ca := newAuthority(t)
				test(slowTest{t, simnet.Of(t), ca, member(t, ca, access.Admin, "ana", 1, time.Now()), kind})
			})
		})
	}
}

var (
	retryLoops        = []string{"write", "once", "snapshot"} // one call for each of the client's loops
	linearizableReads = []string{"list", "snapshot"}
)

// node starts a server at the given distance from the client, and returns its address.
func (s slowTest) node(f *fake, roundTrip time.Duration) string {
	p := openPort(s.T, f, member(s.T, s.ca, access.Node, "n1", 1, time.Now()), nil, nil)
	s.net.SetRoundTrip(simnet.Client, p.host, roundTrip, 0)
	return p.address
}

// foreignNode starts a server of another cluster.
func (s slowTest) foreignNode() string {
	s.ca = newAuthority(s.T)
	return s.node(&fake{leads: true}, 0)
}

// call makes the test's call with a new client, and returns how long it took, to the nearest second.
func (s slowTest) call(o Options, timeout time.Duration) (time.Duration, error) {
	o.Credentials = &s.ana
	c := NewClient(o)
	defer c.Close()
	began := time.Now()
	err := everyCallKind(c)[s.kind](within(s.T, timeout))
	return time.Since(began).Round(time.Second), err
}

// wantSuccess fails the test unless a call succeeds within limit.
func (s slowTest) wantSuccess(o Options, limit time.Duration) {
	s.Helper()
	if took, err := s.call(o, patience); err != nil || took > limit {
		s.Errorf("call to %v = %v after %s, want success within %s", o.Servers, err, took, limit)
	}
}

func TestSlowLookupsDoNotPreventFailover(t *testing.T) {
	forCallKinds(t, retryLoops, func(s slowTest) {
		s.net.SetLookupDelay(5 * time.Second)
		s.net.SetName(service, "127.0.0.1")
		named := func(address string) string { return strings.Replace(address, "127.0.0.1", service, 1) }
		down, up := named(unusedAddress(s.T)), named(s.node(&fake{leads: true}, 0))

		s.wantSuccess(Options{Servers: []string{down}, Fallbacks: []string{up}}, 15*time.Second)
		s.wantSuccess(Options{Servers: []string{down, up}}, 5*time.Second) // the lookups overlap
	})
}

// Outside a cluster's network, queries for its members' names may get no response.
func TestHangingLookupsOfFallbacksDoNotUseUpTheTimeout(t *testing.T) {
	forCallKinds(t, retryLoops, func(s slowTest) {
		s.net.SetLookupDelay(time.Hour)
		server := s.node(&fake{leads: true}, 1300*time.Millisecond) // its first attempt fails
		fallbacks := []string{"n1.internal:7700", "n2.internal:7700"}
		s.wantSuccess(Options{Servers: []string{server}, Fallbacks: fallbacks}, 12*time.Second)
	})
}

func TestInterruptedLookupIsRepeated(t *testing.T) {
	simnet.Run(t, func(t *testing.T) {
		simnet.Of(t).SetLookupDelay(5 * time.Second)
		simnet.Of(t).SetName(service, "127.0.0.1", "127.0.0.2")
		c := NewClient(Options{Servers: []string{service + ":7700"}})
		c.serversInOrder(within(t, time.Second))
		if got := c.serversInOrder(within(t, patience)); len(got) != 2 {
			t.Errorf("servers = %v, want both addresses", got)
		}
	})
}

func TestCloseIncludesAConnectionThatIsBeingOpened(t *testing.T) {
	forCallKinds(t, []string{"once"}, func(s slowTest) {
		c := NewClient(Options{Servers: []string{s.node(&fake{leads: true}, time.Second)}, Credentials: &s.ana})
		defer c.Close()
		opened := make(chan error)
		go func() {
			_, _, err := c.connection(within(s.T, patience), false)
			opened <- err
		}()
		synctest.Wait()
		c.Close()
		if err := <-opened; err != nil {
			s.Fatal(err)
		}
		if conn, _ := c.connectionInUse(); conn != nil {
			s.Error("the connection is open after Close")
		}
	})
}

func TestStreamNamesTheServerThatItWaitsFor(t *testing.T) {
	forCallKinds(t, []string{"snapshot"}, func(s slowTest) {
		const server = "typo.example:7700"
		var got string
		s.call(Options{Servers: []string{server}, Waiting: func(server, _ string) { got = server }}, 5*time.Second)
		if got != server {
			s.Errorf("waiting for %q, want %q", got, server)
		}
	})
}

func TestCustomLookupIsNotCalledConcurrently(t *testing.T) {
	servers := []string{"n1.example:7700", "n2.example:7700"}
	for name, call := range map[string]func(context.Context, hosts.Lookup){
		"client": func(ctx context.Context, lookup hosts.Lookup) {
			NewClient(Options{Servers: servers, Lookup: lookup}).serversInOrder(ctx)
		},
		"enrollment": func(ctx context.Context, lookup hosts.Lookup) {
			Enrol(ctx, lookup, servers, pki.Token{}, cluster.EnrolRequest{})
		},
	} {
		simnet.Run(t, func(t *testing.T) {
			var calls, running atomic.Int32
			call(within(t, 3*time.Second), func(_ context.Context, host string) ([]string, error) {
				calls.Add(1)
				if running.Add(1) > 1 {
					t.Errorf("%s: the lookup of %s overlaps another", name, host)
				}
				defer running.Add(-1)
				time.Sleep(time.Second)
				return nil, nil
			})
			if got := int(calls.Load()); got < len(servers) {
				t.Errorf("%s: %d lookups, want at least %d", name, got, len(servers))
			}
		})
	}
}

func TestDistantServersAreReached(t *testing.T) {
	forCallKinds(t, retryLoops, func(s slowTest) {
		servers := func(roundTrip time.Duration) []string {
			return []string{s.node(&fake{leads: true}, roundTrip), s.node(&fake{leads: true}, roundTrip)}
		}
		s.wantSuccess(Options{Servers: servers(800 * time.Millisecond)}, 5*time.Second)
		s.wantSuccess(Options{Servers: servers(1300 * time.Millisecond)}, 10*time.Second) // needs a second pass
	})
}

func TestDenialWaitsForASlowServer(t *testing.T) {
	forCallKinds(t, retryLoops, func(s slowTest) {
		foreign, slow := s.foreignNode(), s.node(&fake{leads: true}, 1300*time.Millisecond)
		s.wantSuccess(Options{Servers: []string{foreign, slow}}, 5*time.Second)
		s.wantSuccess(Options{Servers: []string{slow, foreign}}, 5*time.Second)
	})
}

func TestDenialIsReportedBesideAnUnreachableServer(t *testing.T) {
	forCallKinds(t, retryLoops, func(s slowTest) {
		foreign, silent := s.foreignNode(), listen(s.T, "tcp", "127.0.0.1:0").Addr().String()
		for name, tt := range map[string]struct {
			servers       []string
			timeout, want time.Duration
		}{
			"connection refused":        {[]string{foreign, unusedAddress(s.T)}, patience, 0},
			"silent":                    {[]string{foreign, silent}, patience, firstDialTimeout + dialTimeout},
			"silent until the deadline": {[]string{foreign, silent}, 4 * time.Second, 4 * time.Second},
			"silent and listed first":   {[]string{silent, foreign}, 4 * time.Second, 4 * time.Second},
		} {
			took, err := s.call(Options{Servers: tt.servers}, tt.timeout)
			if !errors.Is(err, store.ErrDenied) || took != tt.want {
				s.Errorf("%s: got %v after %s, want a denial after %s", name, err, took, tt.want)
			}
		}
	})
}

// A backlog makes a fake node apply one entry per interval.
type backlog struct {
	began    time.Time
	interval time.Duration
}

// behind returns a node that has yet to apply the given number of entries.
func behind(entries uint64, interval time.Duration) *fake {
	img, _ := store.NewImage().Begin().Freeze(entries, 1)
	return &fake{leads: true, img: img, backlog: &backlog{time.Now(), interval}}
}

func (b *backlog) image() *store.Image {
	img, _ := store.NewImage().Begin().Freeze(uint64(time.Since(b.began)/b.interval), 1)
	return img
}

func (b *backlog) wait(ctx context.Context, index uint64) error {
	if !loop.Sleep(ctx, time.Duration(index)*b.interval-time.Since(b.began)) {
		return store.Errorf(store.CodeUnavailable, "index %d is not applied yet", index)
	}
	return nil
}

func TestStuckMemberLetsAnotherServeARead(t *testing.T) {
	forCallKinds(t, linearizableReads, func(s slowTest) {
		stuck, healthy := s.node(behind(1, time.Hour), 80*time.Millisecond), s.node(&fake{leads: true}, 0)
		s.wantSuccess(Options{Servers: []string{stuck}, Fallbacks: []string{healthy}}, 15*time.Second)
	})
}

// A retry would need a later read index, so these reads must succeed at the first attempt.
func TestSlowMemberKeepsItsReaders(t *testing.T) {
	forCallKinds(t, linearizableReads, func(s slowTest) {
		retried := func(_, why string) { s.Errorf("an attempt failed: %s", why) }
		steady := s.node(behind(4, 6*time.Second), 0)
		s.wantSuccess(Options{Servers: []string{steady, unusedAddress(s.T)}, Waiting: retried}, 24*time.Second)
		only := s.node(behind(1, 24*time.Second), 0)
		s.wantSuccess(Options{Servers: []string{only}, Waiting: retried}, 24*time.Second)
	})
}

func TestClientReportsThatItWaitsForALeader(t *testing.T) {
	forCallKinds(t, linearizableReads, func(s slowTest) {
		leaderless, notice := s.node(&fake{}, 0), ""
		waiting := func(server, why string) { notice += server + ": " + why }
		s.call(Options{Servers: []string{leaderless}, Waiting: waiting}, 2*waitNotice)
		if want := leaderless + `: node "n1" knows of no leader`; !strings.HasPrefix(notice, want) {
			s.Errorf("notice = %q, want the prefix %q", notice, want)
		}
	})
}

func TestTunnelWithoutATargetIsAFailureToConnect(t *testing.T) {
	forCallKinds(t, retryLoops, func(s slowTest) {
		tunnel := listen(s.T, "tcp", "127.0.0.1:0")
		go relay(tunnel, dialRaw(s.T, "tcp", unusedAddress(s.T)))
		_, err := s.call(Options{Servers: []string{tunnel.Addr().String()}}, time.Second)
		if want := "cannot connect to "; err == nil || !strings.HasPrefix(err.Error(), want) {
			s.Errorf("got %v, want the prefix %q", err, want)
		}
	})
}
