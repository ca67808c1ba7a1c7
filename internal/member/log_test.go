package member

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// The beginnings of the messages that tell the story of an outage.
const (
	lost      = "a member is lost"
	returned  = "a lost member responds again"
	removed   = "a lost member was removed"
	noLeader  = "there is no leader"
	hasLeader = "this node has a leader again"
)

// warning is a log record of level WARN or ERROR.
type warning struct {
	Host, Msg, Component      string
	Name, Leader, Unreachable string
	Since                     time.Time
	After                     time.Duration
	CanLose                   *int `json:"can_lose"`
	LeftOut                   int  `json:"left_out"`
}

// loggedCluster has the voters n1, n2 and n3, and collects their warnings. At first, n1 leads.
type loggedCluster struct {
	*slowCluster
	members map[string]*Member

	mu  sync.Mutex // guards log
	log []string
}

func runLoggedCluster(t *testing.T, cfg node.Config, test func(c *loggedCluster)) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := &loggedCluster{slowCluster: &slowCluster{T: t, net: simnet.Of(t)}, members: map[string]*Member{}}
		logged := func(name string) node.Config {
			cfg.Log = slog.New(slog.NewJSONHandler(c, &slog.HandlerOptions{Level: slog.LevelWarn})).With("host", name)
			return cfg
		}
		c.members["n1"], c.client = c.start("n1", logged("n1"))
		c.write(mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
		for _, name := range []string{"n2", "n3"} {
			c.members[name], _ = c.join(name, "n1", logged(name))
		}
		c.awaitHealth()
		test(c)
	})
}

// Write receives one log record.
func (c *loggedCluster) Write(record []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = append(c.log, string(record))
	return c.Output().Write(record)
}

// warnings returns the records whose message begins with prefix.
func (c *loggedCluster) warnings(prefix string) (found []warning) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, record := range c.log {
		var w warning
		c.must(json.Unmarshal([]byte(record), &w))
		if strings.HasPrefix(w.Msg, prefix) {
			found = append(found, w)
		}
	}
	return found
}

// only returns the one record of a host whose message begins with prefix.
func (c *loggedCluster) only(host, prefix string) warning {
	c.Helper()
	found := slices.DeleteFunc(c.warnings(prefix), func(w warning) bool { return w.Host != host })
	require.Len(c, found, 1, "%q in the log of %s", prefix, host)
	return found[0]
}

func (c *loggedCluster) awaitHealth() {
	c.Helper()
	c.eventually(func() error { return c.checkAlive("follower", "follower", "leader") })
}

func (c *loggedCluster) stop(name string) { c.must(c.members[name].Close()) }

func (c *loggedCluster) restart(name string) {
	cfg := c.members[name].config
	cfg.Join = nil
	var client *rpc.Client
	c.members[name], client = c.open(cfg)
	if name == "n1" {
		c.client = client
	}
}

func (c *loggedCluster) transfer(to string) {
	_, err := c.client.Transfer(c.soon(), cluster.TransferRequest{Name: to})
	c.must(err)
}

func (c *loggedCluster) remove(name string) {
	_, err := c.client.Remove(c.soon(), cluster.RemoveRequest{Name: name})
	c.must(err)
}

func (c *loggedCluster) isolate(name string) {
	for other := range c.members {
		if other != name {
			c.net.Cut(name, other)
			c.net.Cut(other, name)
		}
	}
}

// wantFewLines lets a fault last, and checks that no node logs more than a few lines a minute about it.
func (c *loggedCluster) wantFewLines() {
	c.Helper()
	const minutes, perMinute = 3, 3
	before := len(c.warnings(""))
	time.Sleep(minutes * time.Minute)
	lines := map[string]int{}
	for _, w := range c.warnings("")[before:] {
		lines[w.Host]++
	}
	for host, count := range lines {
		assert.LessOrEqual(c, count, minutes*perMinute, "warnings of %s in %d minutes", host, minutes)
	}
}

func TestLogHasTheLossAndReturnOfAMember(t *testing.T) {
	runLoggedCluster(t, node.Config{}, func(c *loggedCluster) {
		c.stop("n3")
		stopped := time.Now()
		time.Sleep(12 * time.Second)
		loss := c.only("n1", lost)
		assert.Equal(c, "n3", loss.Name)
		assert.WithinDuration(c, stopped, loss.Since, time.Second)
		assert.Equal(c, new(0), loss.CanLose)

		c.wantFewLines()
		c.restart("n3")
		down := time.Since(stopped)
		time.Sleep(5 * time.Second)
		end := c.only("n1", returned)
		assert.Equal(c, "n3", end.Name)
		assert.InDelta(c, down.Seconds(), end.After.Seconds(), 2)
		assert.Equal(c, new(1), end.CanLose)
		assert.Len(c, c.warnings(lost), 1)

		raftLines := c.warnings("failed to")
		assert.NotEmpty(c, raftLines)
		for _, w := range raftLines {
			assert.Equal(c, "n3", w.Name, w.Msg)
		}
	})
}

func TestLogOfAFormerLeaderHasTheEndOfALoss(t *testing.T) {
	for message, end := range map[string]func(*loggedCluster, string){
		returned: (*loggedCluster).restart,
		removed:  (*loggedCluster).remove,
	} {
		t.Run(message, func(t *testing.T) {
			runLoggedCluster(t, node.Config{}, func(c *loggedCluster) {
				c.stop("n3")
				stopped := time.Now()
				time.Sleep(30 * time.Second)
				c.transfer("n2")
				time.Sleep(2 * time.Second)
				assert.WithinDuration(c, stopped, c.only("n2", lost).Since, 4*time.Second, "the loss according to the new leader")

				end(c, "n3")
				time.Sleep(10 * time.Second)
				for _, host := range []string{"n1", "n2"} {
					assert.Equal(c, "n3", c.only(host, message).Name)
				}
			})
		})
	}
}

// A node that is cut off speaks only for itself, and does not call the healthy members lost.
func TestLogOfAPartition(t *testing.T) {
	for alone, others := range map[string]string{"n1": "n2,n3", "n3": "n1,n2"} {
		t.Run(alone, func(t *testing.T) {
			runLoggedCluster(t, node.Config{}, func(c *loggedCluster) {
				c.isolate(alone)
				cut := time.Now()
				time.Sleep(30 * time.Second)
				outage := c.only(alone, noLeader)
				assert.Contains(c, outage.Msg, "that this node can reach")
				assert.Equal(c, others, outage.Unreachable)
				assert.WithinDuration(c, cut, outage.Since, 3*time.Second)

				c.wantFewLines()
				c.net.Heal()
				length := time.Since(cut)
				time.Sleep(20 * time.Second)
				assert.InDelta(c, length.Seconds(), c.only(alone, hasLeader).After.Seconds(), 5)
				losses := c.warnings(lost)
				require.Len(c, losses, 1)
				assert.Equal(c, alone, losses[0].Name)
				assert.Equal(c, alone, c.only(losses[0].Host, returned).Name)
			})
		})
	}
}

func TestLogHasTheEndOfAnOutageOnTheNodeThatWins(t *testing.T) {
	runLoggedCluster(t, node.Config{}, func(c *loggedCluster) {
		c.stop("n2")
		c.createClient() // n2 lacks this entry, so it cannot win
		c.stop("n3")
		time.Sleep(30 * time.Second)
		assert.Equal(c, "n2,n3", c.only("n1", noLeader).Unreachable)
		c.wantFewLines()

		c.restart("n2")
		time.Sleep(10 * time.Second)
		assert.Equal(c, "n1", c.only("n1", hasLeader).Leader)
		assert.Equal(c, "n3", c.only("n1", lost).Name)
	})
}

func TestLogIsQuietDuringRoutineWork(t *testing.T) {
	rollingRestart := func(order ...string) func(*loggedCluster) {
		return func(c *loggedCluster) {
			for _, name := range order {
				c.stop(name)
				time.Sleep(9900 * time.Millisecond)
				c.restart(name)
				c.awaitHealth()
			}
		}
	}
	for name, work := range map[string]func(*loggedCluster){
		"rolling restart, leader first": rollingRestart("n1", "n2", "n3"),
		"rolling restart, leader last":  rollingRestart("n3", "n2", "n1"),
		"transfer":                      func(c *loggedCluster) { c.transfer("n2") },
		"join": func(c *loggedCluster) {
			c.join("n4", "n2", node.Config{Log: c.members["n1"].config.Log})
			c.eventually(func() error { return c.checkAlive("follower", "follower", "follower", "leader") })
		},
	} {
		t.Run(name, func(t *testing.T) {
			runLoggedCluster(t, node.Config{}, func(c *loggedCluster) {
				work(c)
				time.Sleep(30 * time.Second)
				assert.Empty(c, c.warnings(""))
			})
		})
	}
}

func TestLogIsQuietWhileIdle(t *testing.T) {
	long.Test(t)
	idle := 10 * time.Minute
	if long.Large() {
		idle = time.Hour
	}
	// Fewer heartbeats make the hour cheaper to simulate.
	runLoggedCluster(t, node.Config{HeartbeatTimeout: 5 * time.Second}, func(c *loggedCluster) {
		time.Sleep(idle)
		assert.Empty(c, c.warnings(""))
	})
}

func TestLogOfAPlannedRemovalRepeatsNothing(t *testing.T) {
	runLoggedCluster(t, node.Config{}, func(c *loggedCluster) {
		c.remove("n3")
		time.Sleep(30 * time.Second)
		count := map[string]int{}
		for _, w := range c.warnings("") {
			if w.Host != "n3" {
				count[w.Host+": "+w.Msg]++
			}
		}
		assert.NotEmpty(c, c.warnings("closed a connection"))
		assert.Empty(c, c.warnings(lost))
		for line, times := range count {
			assert.Equal(c, 1, times, line)
		}
	})
}

func TestLogCountsTheRefusalsOfAHost(t *testing.T) {
	runLoggedCluster(t, node.Config{}, func(c *loggedCluster) {
		// check connects without a client certificate, as a load balancer does.
		check := func(protocols ...string) {
			prober := network.For(filepath.Join(c.TempDir(), "prober"))
			raw, err := prober.DialContext(c.soon(), "tcp", c.members["n1"].config.Listen)
			c.must(err)
			conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, NextProtos: protocols})
			defer conn.Close()
			_, err = conn.Read(make([]byte, 1))
			require.Error(c, err)
			time.Sleep(time.Second)
		}
		leftOut := func() string {
			var counts []int
			for _, w := range c.warnings("refused a connection") {
				counts = append(counts, w.LeftOut)
			}
			return fmt.Sprint(counts)
		}

		for range 30 {
			check()
		}
		assert.Equal(c, "[0]", leftOut())
		check(port.ProtocolRPC)
		assert.Equal(c, "[0 0]", leftOut(), "another protocol has its own limit")
		time.Sleep(time.Minute)
		check()
		assert.Equal(c, "[0 0 29]", leftOut())
	})
}
