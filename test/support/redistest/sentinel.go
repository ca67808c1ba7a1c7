package redistest

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/loopback"
)

const masterName = "main"

// Group is a master, a replica and three sentinels on loopback addresses.
type Group struct {
	URL       string    // for --redis, without the password
	Servers   []*Server // the first starts as the master
	Sentinels []*Server
}

// StartGroup starts a group that runs until the test ends. If password is not empty, the servers and
// the sentinels require it. The sentinels replace a master that has been silent for three seconds.
func StartGroup(t testing.TB, password string) *Group {
	t.Helper()
	g := &Group{}
	listen := func(mode string, settings ...string) *Server {
		address := loopback.FreeAddress(t)
		host, port, _ := net.SplitHostPort(address)
		announce := "replica-announce-ip "
		if mode != "" {
			announce = "sentinel announce-ip "
		}
		settings = append(settings, "bind "+host, "port "+port, announce+host, "protected-mode no", fmt.Sprintf("requirepass %q", password))
		s := start(t, mode, settings)
		s.Address, s.password = address, password
		return s
	}

	replication := []string{fmt.Sprintf("masterauth %q", password), "repl-diskless-sync-delay 0"}
	master := listen("", replication...)
	hostAndPort := strings.Replace(master.Address, ":", " ", 1)
	g.Servers = []*Server{master, listen("", append(replication, "replicaof "+hostAndPort)...)}
	g.AwaitReplica(t) // otherwise the sentinels would find it only after ten seconds
	for range 3 {
		settings := []string{"sentinel monitor main " + hostAndPort + " 2", "sentinel down-after-milliseconds main 3000", "sentinel failover-timeout main 5000"}
		if password != "" {
			settings = append(settings, "sentinel auth-pass main "+password)
		}
		g.Sentinels = append(g.Sentinels, listen("--sentinel", settings...))
	}
	g.URL = fmt.Sprintf("redis://%s?addr=%s&addr=%s&master_name=%s", g.Sentinels[0].Address, g.Sentinels[1].Address, g.Sentinels[2].Address, masterName)
	for _, s := range g.Sentinels {
		client := s.sentinelClient()
		defer client.Close()
		poll.Until(t, time.Minute, "a sentinel knows the group", func() bool {
			known := client.Master(t.Context(), masterName).Val()
			return known["num-slaves"] == "1" && known["num-other-sentinels"] == "2"
		})
	}
	return g
}

func (s *Server) sentinelClient() *redis.SentinelClient { return redis.NewSentinelClient(s.options()) }

// Master returns the server that the last sentinel considers the master.
func (g *Group) Master(t testing.TB) *Server {
	t.Helper()
	client := g.Sentinels[2].sentinelClient()
	defer client.Close()
	address, err := client.GetMasterAddrByName(t.Context(), masterName).Result()
	for _, s := range g.Servers {
		if s.Address == strings.Join(address, ":") {
			return s
		}
	}
	t.Fatalf("the master is %q: %v", address, err)
	return nil
}

// AwaitReplica waits until one server is the replica of the other, and has everything that was written before the call.
func (g *Group) AwaitReplica(t testing.TB) {
	t.Helper()
	poll.Until(t, time.Minute, "the replica has caught up", func() bool {
		for _, s := range g.Servers {
			client := redis.NewClient(s.options())
			defer client.Close()
			// WAIT covers only the writes of its own connection.
			if client.Set(t.Context(), "redistest", "", time.Second).Err() == nil && client.Wait(t.Context(), 1, 100*time.Millisecond).Val() == 1 {
				return true
			}
		}
		return false
	})
}

// Failover makes the last sentinel promote the replica, and returns when it has announced that. The old master
// accepts writes until it becomes a replica, about ten seconds later. To cause an unplanned failover, stop the master.
func (g *Group) Failover(t testing.TB) {
	t.Helper()
	g.AwaitReplica(t)
	old, client := g.Master(t), g.Sentinels[2].sentinelClient()
	defer client.Close()
	poll.Until(t, time.Minute, "the replica is promoted", func() bool {
		known := client.Master(t.Context(), masterName).Val()
		if known["ip"]+":"+known["port"] == old.Address {
			client.Failover(t.Context(), masterName) // it fails while one is in progress
			return false
		}
		return len(known) > 0
	})
}

// Switch replaces the master, after a crash or as in [Group.Failover]. When it returns, the old master is the
// replica and has closed its clients' connections. Only writes that are made during the call can be lost.
func (g *Group) Switch(t testing.TB, crash bool) {
	t.Helper()
	g.AwaitReplica(t)
	old := g.Master(t)
	if crash {
		old.Stop()
	} else {
		g.Failover(t)
	}
	var master []string
	for _, s := range g.Sentinels {
		client := s.sentinelClient()
		defer client.Close()
		poll.Until(t, 2*time.Minute, "a sentinel knows the new master", func() bool {
			master = client.GetMasterAddrByName(t.Context(), masterName).Val()
			return master != nil && strings.Join(master, ":") != old.Address
		})
	}
	if crash {
		old.Restart(t)
	}

	// The sentinels would do this after about ten seconds.
	client := redis.NewClient(old.options())
	defer client.Close()
	poll.Until(t, time.Minute, "the old master is a replica", func() bool {
		return client.Do(t.Context(), "replicaof", master[0], master[1]).Err() == nil && client.ClientKillByFilter(t.Context(), "type", "normal").Err() == nil
	})
}
