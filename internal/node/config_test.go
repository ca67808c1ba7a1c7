package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/founding"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/internal/node/transport"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/loopback"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// otherGroup differs from the group that new files get, so using it requires a chown.
var otherGroup = os.Getegid() + 1

// strictDisk fails every chown, as for a user who is in no other group.
type strictDisk struct{ disk.Real }

func (strictDisk) Chown(int, int) error { return unix.EPERM }

// Each invalid setting is a usage error that neither creates a cluster nor consumes a
// join token.
func TestInvalidConfigHasNoSideEffects(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "n1")
	d := &tokenJoiner{trio: c, token: c.makeToken(access.Node, "n2", "")}
	for _, fault := range []struct {
		fact string
		set  func(*Config)
		says string
	}{
		{
			fact: "an election timeout below the heartbeat timeout",
			set:  func(c *Config) { c.HeartbeatTimeout, c.ElectionTimeout = 2*time.Second, time.Second },
			says: "--election-timeout 1s",
		},
		{
			fact: "a heartbeat timeout that is too short",
			set:  func(c *Config) { c.HeartbeatTimeout = 9 * time.Millisecond },
			says: "--heartbeat-timeout 9ms",
		},
		{
			fact: "a snapshot interval below raft's",
			set:  func(c *Config) { c.SnapshotInterval = time.Millisecond },
			says: "SnapshotInterval",
		},
		{
			fact: "an invalid listen port",
			set:  func(c *Config) { c.Listen = "127.0.0.1:77000" },
			says: "--listen",
		},
		{
			fact: "an invalid advertised port",
			set:  func(c *Config) { c.Advertise = "10.0.0.1:seven" },
			says: "--advertise",
		},
		{
			fact: "a group that is not the user's",
			set:  func(c *Config) { c.Group, c.disk = otherGroup, strictDisk{} },
			says: "--files-group",
		},
		{
			fact: "a host name that is not a valid node name",
			set:  func(c *Config) { c.Name, c.hostName = "-web-", true },
			says: "node name",
		},
	} {
		t.Run(fault.fact, func(t *testing.T) {
			for way, join := range map[string]Joiner{"founding": nil, "joining": d} {
				cfg := d.config(filepath.Join(t.TempDir(), "n2"))
				cfg.Join = join
				fault.set(&cfg)

				n, err := Open(context.Background(), cfg)
				if err == nil {
					n.Close()
				}
				if !errors.Is(err, store.ErrInvalid) || !strings.Contains(err.Error(), fault.says) {
					t.Errorf("%s: got %v, want an error that is invalid and says %q", way, err, fault.says)
				}

				for _, made := range []string{"node.json", founding.File, members.ApplicantFile, "cluster.key"} {
					if _, err := os.Lstat(filepath.Join(cfg.Dir, made)); !errors.Is(err, os.ErrNotExist) {
						t.Errorf("%s: %s was made (%v)", way, made, err)
					}
				}
			}
		})
	}
	if len(d.asked) > 0 {
		t.Errorf("the token was sent: %v", d.asked)
	}
}

// The --files-group flag is also checked when it is first given at a later
// start.
func TestFilesGroupFlagRequiresGroupMembership(t *testing.T) {
	t.Parallel()
	cfg := Config{
		Dir:    filepath.Join(t.TempDir(), "n1"),
		Name:   "n1",
		Listen: "127.0.0.1:0",
		Log:    slog.New(slog.DiscardHandler),
		Stop:   func(error) {},
	}
	n, err := Open(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.Close()

	cfg.Group, cfg.disk = otherGroup, strictDisk{}
	n, err = Open(context.Background(), cfg)
	if err == nil {
		n.Close()
	}
	if !errors.Is(err, store.ErrInvalid) || !strings.Contains(err.Error(), "--files-group") {
		t.Errorf("got %v, want an error that is invalid and names --files-group", err)
	}
}

func TestElectionTimeoutGrowsWithTheHeartbeatTimeout(t *testing.T) {
	for heartbeat, want := range map[time.Duration]time.Duration{
		0:                      transport.DefaultTimeout,
		100 * time.Millisecond: transport.DefaultTimeout,
		2 * time.Second:        2 * time.Second,
	} {
		cfg := Config{Name: "n1", HeartbeatTimeout: heartbeat}.withDefaults()
		if cfg.ElectionTimeout != want {
			t.Errorf("heartbeat %s: the election timeout is %s, want %s", heartbeat, cfg.ElectionTimeout, want)
		}
		if err := checkConfig(cfg); err != nil {
			t.Errorf("heartbeat %s: %v", heartbeat, err)
		}
	}
}

// With a heartbeat timeout of an hour, the test would time out if the node waited for
// it, at bootstrap or after a restart.
func TestSingleVoterLeadsImmediately(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := trioIn(t, "")
		c.timeout = time.Hour
		c.found("n1")
		c.must(tenantNamed("acme"))

		c.close("n1")
		c.open("n1", false)
		c.must(tenantNamed("globex"))
	})
}

// A changed host name never fails a start, and an ignored --name is logged.
func TestNodeKeepsItsNameWhenTheHostIsRenamed(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "n1")
	listen := loopback.Host() + ":0"
	start := func(name string, ofHost bool) (is string, log string) {
		t.Helper()
		var lines journal
		cfg := Config{
			Dir:      dir,
			Name:     name,
			hostName: ofHost,
			Listen:   listen,
			Log:      lines.logger(),
			Stop:     func(error) {},
		}
		n, err := Open(context.Background(), cfg)
		if err != nil {
			t.Fatalf("started as %q: %v", name, err)
		}
		defer n.Close()
		return n.Name(), lines.String()
	}

	for _, c := range []struct {
		fact, name string
		ofHost     bool
		said       bool
	}{
		{"the first start decides", "n1", false, false},
		{"the same name again", "n1", false, false},
		{"a host with another name", "web", true, false},
		{"a host name that is not a valid node name", "-web-", true, false},
		{"a different --name", "n9", false, true},
	} {
		is, log := start(c.name, c.ofHost)
		if is != "n1" {
			t.Errorf("%s: the node is called %q", c.fact, is)
		}
		said := strings.Contains(log, "ignoring --name") && strings.Contains(log, "ignored="+c.name)
		if said != c.said {
			t.Errorf("%s: logged is %v, want %v:\n%s", c.fact, said, c.said, log)
		}
	}
}

// The token is tied to the name of the first attempt, so the node keeps that name if
// its host is renamed before the cluster responds.
func TestJoiningNodeKeepsItsOriginalName(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		d := &tokenJoiner{trio: c, token: c.makeToken(access.Node, "n2", ""), lost: 1}
		dir := filepath.Join(t.TempDir(), "n2")
		if _, err := Open(context.Background(), d.config(dir)); !errors.Is(err, errLost) {
			t.Fatalf("got %v, want an answer that is lost", err)
		}

		cfg := d.config(dir)
		cfg.Name, cfg.hostName = "-web-", true
		n, err := Open(context.Background(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		if n.Name() != "n2" {
			t.Errorf("it is called %q", n.Name())
		}
	})
}

func TestListenAcceptsAServiceNameAsPort(t *testing.T) {
	if _, err := net.LookupPort("tcp", "https"); err != nil {
		t.Skip("this machine has no list of services")
	}
	cfg := Config{Name: "n1", Listen: "127.0.0.1:https"}.withDefaults()
	if err := checkConfig(cfg); err != nil {
		t.Error(err)
	}
}

// A snapshot threshold would have little effect if the node checked it only
// every ten minutes.
func TestSnapshotThresholdShortensTheDefaultInterval(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		given Config
		want  time.Duration
	}{
		{Config{}, 10 * time.Minute},
		{Config{SnapshotThreshold: 64}, 30 * time.Second},
		{Config{SnapshotThreshold: 64, SnapshotInterval: time.Hour}, time.Hour},
	} {
		if got := c.given.withDefaults().SnapshotInterval; got != c.want {
			t.Errorf("threshold %d and interval %s: checks every %s, want %s",
				c.given.SnapshotThreshold, c.given.SnapshotInterval, got, c.want)
		}
	}
}
