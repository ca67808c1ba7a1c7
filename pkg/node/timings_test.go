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

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/disk"
	"github.com/cpctl/cpctl/pkg/node/internal/founding"
	"github.com/cpctl/cpctl/pkg/node/internal/members"
	"github.com/cpctl/cpctl/pkg/node/internal/transport"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/simnet"
)

// strictDisk belongs to a user who is in no other group.
type strictDisk struct{ disk.Real }

func (strictDisk) Chown(int, int) error { return unix.EPERM }

// TestWhatKeepsANodeFromRunningCostsNothing: each fault is an error of usage, and
// leaves neither a founded cluster nor a token that was used up.
func TestWhatKeepsANodeFromRunningCostsNothing(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "n1")
	d := &doorway{trio: c, token: c.makeToken(access.Node, "n2", "")}
	for _, fault := range []struct {
		fact string
		set  func(*Config)
		says string
	}{
		{"an election timeout below the heartbeat timeout", func(c *Config) { c.HeartbeatTimeout, c.ElectionTimeout = 2*time.Second, time.Second }, "--election-timeout 1s"},
		{"a heartbeat timeout that leaves no lease", func(c *Config) { c.HeartbeatTimeout = 9 * time.Millisecond }, "--heartbeat-timeout 9ms"},
		{"a snapshot interval below raft's", func(c *Config) { c.SnapshotInterval = time.Millisecond }, "SnapshotInterval"},
		{"a port to listen on that there is not", func(c *Config) { c.Listen = "127.0.0.1:77000" }, "--listen"},
		{"a port to advertise that there is not", func(c *Config) { c.Advertise = "10.0.0.1:seven" }, "--advertise"},
		{"a group that is not the user's", func(c *Config) { c.Group, c.disk = 4242, strictDisk{} }, "--files-group"},
		{"a host name that no node can have", func(c *Config) { c.Name, c.hostName = "-web-", true }, "node name"},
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
		t.Errorf("the token was shown: %v", d.asked)
	}
}

// TestAGroupThatIsNotTheUsersIsNamed also when a node gets its group later.
func TestAGroupThatIsNotTheUsersIsNamed(t *testing.T) {
	t.Parallel()
	cfg := Config{Dir: filepath.Join(t.TempDir(), "n1"), Name: "n1", Listen: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler), Stop: func(error) {}}
	n, err := Open(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.Close()

	cfg.Group, cfg.disk = 4242, strictDisk{}
	n, err = Open(context.Background(), cfg)
	if err == nil {
		n.Close()
	}
	if !errors.Is(err, store.ErrInvalid) || !strings.Contains(err.Error(), "--files-group") {
		t.Errorf("got %v, want an error that is invalid and names --files-group", err)
	}
}

func TestTheElectionTimeoutFollowsALongerHeartbeatTimeout(t *testing.T) {
	for heartbeat, want := range map[time.Duration]time.Duration{0: transport.DefaultTimeout, 100 * time.Millisecond: transport.DefaultTimeout, 2 * time.Second: 2 * time.Second} {
		cfg := Config{Name: "n1", HeartbeatTimeout: heartbeat}.withDefaults()
		if cfg.ElectionTimeout != want {
			t.Errorf("heartbeat %s: the election timeout is %s, want %s", heartbeat, cfg.ElectionTimeout, want)
		}
		if err := checkConfig(cfg); err != nil {
			t.Errorf("heartbeat %s: %v", heartbeat, err)
		}
	}
}

// TestTheOnlyVoterLeadsAtOnce has a heartbeat timeout that no test survives, for the
// founding and for a restart.
func TestTheOnlyVoterLeadsAtOnce(t *testing.T) {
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

// TestANodeKeepsItsNameWhateverItsHostIsCalled: no start fails for it, and a --name
// that is ignored is said.
func TestANodeKeepsItsNameWhateverItsHostIsCalled(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "n1")
	start := func(name string, ofHost bool) (is string, log string) {
		t.Helper()
		var lines journal
		n, err := Open(context.Background(), Config{Dir: dir, Name: name, hostName: ofHost, Listen: "127.0.0.1:0", Log: lines.logger(), Stop: func(error) {}})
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
		{"the same again", "n1", false, false},
		{"a host with another name", "web", true, false},
		{"a host whose name no node can have", "-web-", true, false},
		{"another name that was chosen", "n9", false, true},
	} {
		is, log := start(c.name, c.ofHost)
		if is != "n1" {
			t.Errorf("%s: the node is called %q", c.fact, is)
		}
		if said := strings.Contains(log, "ignoring --name") && strings.Contains(log, "ignored="+c.name); said != c.said {
			t.Errorf("%s: said %v, want %v, in the log:\n%s", c.fact, said, c.said, log)
		}
	}
}

// TestANewcomerKeepsTheNameThatItHasAskedUnder, which its token is for, when its
// host gets another one before the cluster has answered.
func TestANewcomerKeepsTheNameThatItHasAskedUnder(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		d := &doorway{trio: c, token: c.makeToken(access.Node, "n2", ""), lost: 1}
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

func TestAPortThatIsNamedIsOne(t *testing.T) {
	if _, err := net.LookupPort("tcp", "https"); err != nil {
		t.Skip("this machine has no list of services")
	}
	cfg := Config{Name: "n1", Listen: "127.0.0.1:https"}.withDefaults()
	if err := checkConfig(cfg); err != nil {
		t.Error(err)
	}
}

// TestAThresholdAloneBringsSnapshots: it would mean little if a node looked every ten minutes.
func TestAThresholdAloneBringsSnapshots(t *testing.T) {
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
			t.Errorf("with a threshold of %d and an interval of %s a node looks every %s, want %s", c.given.SnapshotThreshold, c.given.SnapshotInterval, got, c.want)
		}
	}
}
