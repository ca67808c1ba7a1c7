package redisstore

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/redistest"
	"github.com/cpctl/cpctl/test/support/storetest"
)

func TestMain(m *testing.M) {
	long.Waiting(8) // for the timers of the sentinels
	os.Exit(m.Run())
}

func open(t *testing.T, serverURL, password string) *Store {
	t.Helper()
	s, err := Open(serverURL, password)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

var inAnHour, put, wantValue = storetest.InAnHour, storetest.Put, storetest.Want

func TestStore(t *testing.T) { storetest.Run(t, open(t, redistest.Start(t).URL, "")) }

func TestSentinelFailover(t *testing.T) {
	t.Parallel()
	for name, password := range map[string]string{"planned": "", "master and sentinel hang": "hunter2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := redistest.StartGroup(t, password)
			// The store knows only the first sentinel, until that one names the others.
			s := open(t, "redis://"+g.Sentinels[0].Address+"/1?master_name=main", password)
			put(t, s, "key", []byte("value"), inAnHour())
			if password == "" {
				g.Failover(t)
				g.Servers[0].Stop()
			} else {
				g.AwaitReplica(t)
				g.Servers[0].Signal(syscall.SIGSTOP)
				g.Sentinels[0].Signal(syscall.SIGSTOP)
			}
			if err := poll.Retry(2*time.Minute, func() error { return s.Check(t.Context()) }); err != nil {
				t.Fatal(err)
			}
			wantValue(t, s, "key", []byte("value"))
		})
	}
}

func TestSilentServerDoesNotAffectTheMastersConnections(t *testing.T) {
	t.Parallel()
	for name, silent := range map[string]func(*redistest.Group) []*redistest.Server{
		"the replica":         func(g *redistest.Group) []*redistest.Server { return g.Servers[1:] },
		"the sentinel in use": func(g *redistest.Group) []*redistest.Server { return g.Sentinels[:1] },
		"all sentinels":       func(g *redistest.Group) []*redistest.Server { return g.Sentinels },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := redistest.StartGroup(t, "")
			s := open(t, "redis://"+g.Sentinels[0].Address+"?master_name=main", "")
			client := s.client.(*redis.Client)
			before, err := client.ClientID(t.Context()).Result()
			if err != nil {
				t.Fatal(err)
			}
			for _, server := range silent(g) {
				server.Signal(syscall.SIGSTOP)
			}

			// Like the store's periodic search for the master, this runs into the timeout of a silent sentinel.
			ctx, cancel := context.WithTimeout(t.Context(), defaultTimeout)
			defer cancel()
			if conn, err := client.Options().Dialer(ctx, "tcp", ""); err == nil {
				conn.Close()
			}

			put(t, s, "key", []byte("value"), inAnHour())
			if after := client.ClientID(t.Context()).Val(); after != before {
				t.Errorf("the store uses connection %d, want %d as before", after, before)
			}
		})
	}
}

func TestSilentMasterIsReplaced(t *testing.T) {
	t.Parallel()
	g := redistest.StartGroup(t, "")
	s := open(t, g.URL, "")
	put(t, s, "key", []byte("value"), inAnHour())
	g.AwaitReplica(t)
	g.Servers[0].Signal(syscall.SIGSTOP)
	if err := poll.Retry(2*time.Minute, func() error { return s.Check(t.Context()) }); err != nil {
		t.Fatal(err)
	}
	wantValue(t, s, "key", []byte("value"))
}

func TestSentinelFailoverIsNoticedAfterTheStoresSentinelHasDied(t *testing.T) {
	t.Parallel()
	g := redistest.StartGroup(t, "")
	s := open(t, "redis://"+g.Sentinels[0].Address+"?master_name=main", "")
	put(t, s, "key", []byte("value"), inAnHour())
	// Like a master that is cut off from the sentinels, this one keeps its role and its clients.
	if err := g.Servers[0].Client(t).ACLSetUser(t.Context(), "default", "-replicaof", "-slaveof", "-client|kill").Err(); err != nil {
		t.Fatal(err)
	}
	g.Sentinels[0].Stop()
	g.Failover(t)
	master := g.Servers[1].Client(t)
	poll.Until(t, time.Minute, "a write reaches the new master", func() bool {
		key := rand.Text()
		return s.Put(t.Context(), key, nil, inAnHour()) == nil && master.Exists(t.Context(), keyPrefix+key).Val() == 1
	})
}

// An outage must not look like a missing value, because a client discards a token that is rejected.
func TestRedisOutageIsAnErrorNotAMissingValue(t *testing.T) {
	server := redistest.Start(t)
	s := open(t, server.URL+"?pool_size=1", "")
	put(t, s, "key", []byte("value"), inAnHour())
	server.Stop()

	_, getErr := s.Get(t.Context(), "key")
	_, takeErr := s.Take(t.Context(), "key")
	_, swapErr := s.CompareAndSwap(t.Context(), "key", nil, nil, inAnHour())
	putErr := s.Put(t.Context(), "key", nil, inAnHour())
	for name, err := range map[string]error{"Get": getErr, "Take": takeErr, "CompareAndSwap": swapErr, "Put": putErr, "Ping": s.Ping(t.Context())} {
		if err == nil {
			t.Errorf("%s succeeded without a server", name)
		}
	}
}

// lossyConn closes the connection instead of delivering the next response, once drop is set.
type lossyConn struct {
	net.Conn
	drop *atomic.Bool
}

func (c lossyConn) Write(response []byte) (int, error) {
	if c.drop.Swap(false) {
		c.Close()
	}
	return c.Conn.Write(response)
}

func TestLostResponseIsAnErrorAndNotAConflict(t *testing.T) {
	server := redistest.Start(t)
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	var drop atomic.Bool
	go func() {
		for {
			client, err := proxy.Accept()
			if err != nil {
				return
			}
			if upstream, err := net.Dial("unix", server.Socket); err == nil {
				go io.Copy(upstream, client)
				go io.Copy(lossyConn{client, &drop}, upstream)
			}
		}
	}()

	s := open(t, "redis://"+proxy.Addr().String(), "")
	if _, err := s.CompareAndSwap(t.Context(), "key", nil, []byte("old"), inAnHour()); err != nil {
		t.Fatal(err)
	}
	drop.Store(true)
	if swapped, err := s.CompareAndSwap(t.Context(), "key", []byte("old"), []byte("new"), inAnHour()); err == nil {
		t.Errorf("swapped = %v without an error", swapped)
	}
	wantValue(t, s, "key", []byte("new"))
}

// tlsProxy forwards TLS connections to a server. Its certificate is self-signed, and valid only for its own address.
type tlsProxy struct {
	address     string
	certificate *x509.Certificate
	accepted    chan net.Conn
}

func startTLSProxy(t *testing.T, ip string, server *redistest.Server) *tlsProxy {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(ip)}, NotAfter: inAnHour()}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	proxy, err := tls.Listen("tcp", ip+":0", &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { proxy.Close() })
	accepted := make(chan net.Conn, 1000)
	go func() {
		for {
			client, err := proxy.Accept()
			if err != nil {
				return
			}
			if upstream, err := net.Dial("unix", server.Socket); err == nil {
				accepted <- client
				go io.Copy(upstream, client)
				go io.Copy(client, upstream)
			}
		}
	}()
	return &tlsProxy{proxy.Addr().String(), certificate, accepted}
}

func TestSentinelOverTLSVerifiesEachServerByItsOwnAddress(t *testing.T) {
	master := startTLSProxy(t, "127.0.0.2", redistest.Start(t))
	monitor := "sentinel monitor main " + strings.Replace(master.address, ":", " ", 1) + " 1"
	sentinel := startTLSProxy(t, "127.0.0.1", redistest.StartSentinel(t, monitor))

	check := func(trusted ...*tlsProxy) error {
		s := open(t, "rediss://"+sentinel.address+"?master_name=main", "")
		roots := x509.NewCertPool()
		for _, proxy := range trusted {
			roots.AddCert(proxy.certificate)
		}
		s.client.(*redis.Client).Options().TLSConfig.RootCAs = roots
		return s.Check(t.Context())
	}
	if err := check(sentinel, master); err != nil {
		t.Error(err)
	}
	if err := check(sentinel); err == nil {
		t.Error("a master with an unknown certificate was accepted")
	}
}

func TestCheckFindsEachMissingPermission(t *testing.T) {
	for _, command := range []string{"set", "get", "getdel", "del", "@scripting"} {
		server := redistest.Start(t, "user default on nopass ~* +@all -"+command)
		if err := open(t, server.URL, "").Check(t.Context()); err == nil || !strings.Contains(err.Error(), "NOPERM") {
			t.Errorf("without %s: %v", command, err)
		}
	}
}

func TestClosedTLSConnectionIsNotUsed(t *testing.T) {
	proxy := startTLSProxy(t, "127.0.0.1", redistest.Start(t))
	s := open(t, "rediss://"+proxy.address+"?skip_verify=true", "")
	put(t, s, "key", []byte("old"), inAnHour())
	wantValue(t, s, "key", []byte("old"))
	if len(proxy.accepted) != 1 {
		t.Fatalf("two commands used %d connections", len(proxy.accepted))
	}
	(<-proxy.accepted).Close()
	if swapped, err := s.CompareAndSwap(t.Context(), "key", []byte("old"), []byte("new"), inAnHour()); !swapped || err != nil {
		t.Errorf("swapped = %v, %v", swapped, err)
	}
}

func TestDeadConnectionsCostOnlyOneRequest(t *testing.T) {
	t.Parallel()
	const count = 5
	proxy := startTLSProxy(t, "127.0.0.1", redistest.Start(t))
	s := open(t, "rediss://"+proxy.address+"?skip_verify=true", "")
	var held []*redis.Conn
	for range count {
		conn := s.client.(*redis.Client).Conn()
		if err := conn.Ping(t.Context()).Err(); err != nil {
			t.Fatal(err)
		}
		held = append(held, conn)
	}
	for _, conn := range held {
		conn.Close() // returns it to the pool
		accepted := <-proxy.accepted
		defer accepted.Close()
		accepted.SetDeadline(time.Now()) // the proxy stops forwarding, but closes nothing
	}

	if err := s.Ping(t.Context()); err == nil {
		t.Fatal("a dead connection works")
	}
	for range count {
		put(t, s, "key", []byte("value"), inAnHour())
	}
	if len(proxy.accepted) != 1 {
		t.Errorf("the later commands used %d connections", len(proxy.accepted))
	}
}

func TestRequestToAHangingServerTimesOut(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // this listener never accepts a connection
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	var callers sync.WaitGroup
	for _, scheme := range []string{"redis", "rediss"} {
		s := open(t, scheme+"://"+silent.Addr().String()+"?pool_size=1", "")
		for range 3 {
			callers.Go(func() {
				start := time.Now()
				if _, err := s.Get(t.Context(), "key"); err == nil || time.Since(start) >= defaultTimeout+2*time.Second {
					t.Errorf("%s: got %v after %v", scheme, err, time.Since(start))
				}
			})
		}
	}
	callers.Wait()
}

func TestOpenUsesThePassword(t *testing.T) {
	server := redistest.Start(t, "requirepass correct-password")
	if err := open(t, server.URL+"\r\n", "correct-password").Ping(t.Context()); err != nil {
		t.Error(err)
	}
	if err := open(t, server.URL, "wrong-password").Ping(t.Context()); err == nil {
		t.Error("the server accepted a wrong password")
	}
}

func TestOpenRejectsInvalidURLsWithoutQuotingThePassword(t *testing.T) {
	for _, serverURL := range []string{"", "localhost:6379", "http://:hunter2@localhost", "redis://:hunter2%@localhost", "redis://:hunter2/x@localhost",
		"redis://:hunter2@localhost?master_name=", "redis://localhost?master_name=main&route_randomly=true"} {
		_, err := Open(serverURL, "")
		if assert.ErrorContains(t, err, "invalid Redis URL", "Open(%q)", serverURL) {
			assert.NotContains(t, err.Error(), "hunter2", "Open(%q)", serverURL)
		}
	}
}
