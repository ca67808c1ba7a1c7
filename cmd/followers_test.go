package cmd

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/files/config"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

const newMember = "10.0.0.9:7700"

// period is an interval of simulated time, counted from the start of a command.
type period struct{ from, to time.Duration }

// followedCluster is an idle cluster for commands that run until they are stopped. It needs simulated time.
type followedCluster struct {
	*clitest.Fake
	world   *clitest.World
	began   time.Time
	outages []period
	silent  bool  // during an outage, requests for the members hang instead of failing
	failure error // if set, requests for the members return it

	// mu guards the fields below.
	mu             sync.Mutex
	options        []rpc.Options // of each client
	memberRequests int
	warnings       []string
	warnedAt       []time.Duration
}

// newFollowedCluster returns a cluster with a member that the context lacks. The context's certificate has the given age.
func newFollowedCluster(t *testing.T, age time.Duration) *followedCluster {
	w, saved := clitest.DueWorld(t, age)
	w.MemberAddresses = append(slices.Clone(saved.Servers), newMember)
	return &followedCluster{Fake: w.Fake, world: w}
}

func (c *followedCluster) isDown() bool {
	now := time.Since(c.began)
	return slices.ContainsFunc(c.outages, func(p period) bool { return p.from <= now && now < p.to })
}

// await waits for delay, and then retries during an outage, as a client does.
func (c *followedCluster) await(ctx context.Context, delay time.Duration) error {
	loop.Sleep(ctx, delay)
	for c.isDown() && loop.Sleep(ctx, time.Second) {
	}
	if ctx.Err() != nil {
		return store.Errorf(store.CodeUnavailable, "timed out")
	}
	return nil
}

func (c *followedCluster) Addresses(ctx context.Context) ([]string, error) {
	c.mu.Lock()
	c.memberRequests++
	c.mu.Unlock()
	if c.isDown() && !c.silent {
		return nil, store.Errorf(store.CodeUnavailable, "no leader")
	}
	if err := c.await(ctx, 0); err != nil {
		return nil, err
	}
	return c.MemberAddresses, c.failure
}

func (c *followedCluster) History(ctx context.Context, req cluster.HistoryRequest) (*cluster.HistoryAnswer, error) {
	return new(cluster.HistoryAnswer), c.await(ctx, time.Duration(req.WaitMS)*time.Millisecond)
}

func (c *followedCluster) Audit(ctx context.Context, req cluster.AuditRequest) (*cluster.AuditAnswer, error) {
	answer := &cluster.AuditAnswer{Members: []cluster.MemberName{{Name: "n1", ID: "id-1"}}}
	return answer, c.await(ctx, time.Duration(req.WaitMS)*time.Millisecond)
}

// stderr records the warnings that the command prints.
func (c *followedCluster) stderr(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if strings.Contains(string(b), "warning") {
		c.warnings = append(c.warnings, string(b))
		c.warnedAt = append(c.warnedAt, time.Since(c.began))
	}
	return len(b), nil
}

type stderrFunc func([]byte) (int, error)

func (f stderrFunc) Write(b []byte) (int, error) { return f(b) }

// run runs a command line, interrupts it after limit, and returns its exit code. FILE stands for a new file.
func (c *followedCluster) run(t *testing.T, line string, limit time.Duration) int {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	defer time.AfterFunc(limit, interrupt).Stop()
	c.world.Ctx, c.began = ctx, time.Now()
	args := strings.Fields(line + " --quiet --stop-on-warning")
	if i := slices.Index(args, "FILE"); i >= 0 {
		args[i] = filepath.Join(t.TempDir(), "file")
	}
	return c.world.With(func(e *cli.Env) {
		start := e.Now()
		e.Now = func() time.Time { return start.Add(time.Since(c.began)) }
		e.Err = stderrFunc(c.stderr)
		e.Dial = func(o rpc.Options) cli.Cluster {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.options = append(c.options, o)
			return c
		}
	}, args...).Code
}

// follow is like run for a command that must keep running.
func (c *followedCluster) follow(t *testing.T, line string, limit time.Duration) {
	t.Helper()
	require.Equal(t, 130, c.run(t, line, limit), "exit code of %s", line)
}

func (c *followedCluster) cachedMembers() []string {
	return config.ReadCached(c.world.Config(), "prod").Members
}

var (
	learningFollowers = []string{"audit --follow", "watch"}
	allFollowers      = []string{"audit --follow", "watch", "key export -t acme --out FILE --follow --data-dir nowhere"}
)

// eachFollower runs a test in simulated time for each command line.
func eachFollower(t *testing.T, lines []string, test func(t *testing.T, line string)) {
	for _, line := range lines {
		t.Run(strings.Fields(line)[0], func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, line) })
		})
	}
}

func TestFollowersLearnMembers(t *testing.T) {
	eachFollower(t, learningFollowers, func(t *testing.T, line string) {
		c := newFollowedCluster(t, 0)
		c.follow(t, line, 15*time.Second)
		assert.Equal(t, []string{newMember}, c.options[0].LearnedFallbacks(), "fallbacks of the running client")
		assert.Equal(t, []string{newMember}, c.cachedMembers())
	})
}

func TestFollowersLearnNothingWithTheServerFlag(t *testing.T) {
	eachFollower(t, learningFollowers, func(t *testing.T, line string) {
		c := newFollowedCluster(t, 0)
		c.follow(t, line+" --server 10.0.0.1:7700", time.Minute)
		assert.Empty(t, c.options[0].LearnedFallbacks())
		assert.NoFileExists(t, c.world.Config()+".cache")
	})
}

func TestFollowersRenewAtLearnedMembersDespiteAnUnwritableCache(t *testing.T) {
	eachFollower(t, learningFollowers, func(t *testing.T, line string) {
		c := newFollowedCluster(t, clitest.Quarter*2/3-5*time.Minute)
		require.NoError(t, os.Mkdir(c.world.Config()+".cache", 0o700)) // unlike permissions, this also stops root from writing
		c.follow(t, line, 10*time.Minute)
		require.Equal(t, 1, c.Renewals)
		require.Len(t, c.options, 2, "clients of the command and of the renewal")
		assert.Equal(t, []string{newMember}, c.options[1].LearnedFallbacks())
		assert.Empty(t, c.warnings)
	})
}

func TestFollowersSaveMembersOnceTheCacheIsWritable(t *testing.T) {
	eachFollower(t, learningFollowers, func(t *testing.T, line string) {
		c := newFollowedCluster(t, 0)
		require.NoError(t, os.Mkdir(c.world.Config()+".cache", 0o700))
		time.AfterFunc(15*time.Second, func() { assert.NoError(t, os.Remove(c.world.Config()+".cache")) })
		c.follow(t, line, 25*time.Second)
		assert.Equal(t, []string{newMember}, c.cachedMembers())
	})
}

func TestFollowersSaveNoMembersForAContextWithNewServers(t *testing.T) {
	eachFollower(t, learningFollowers, func(t *testing.T, line string) {
		c := newFollowedCluster(t, 0)
		time.AfterFunc(time.Second, func() {
			assert.NoError(t, config.Update(t.Context(), c.world.Config(), func(f *config.File) error {
				f.Find("prod").Servers = []string{"copy:7700"}
				return nil
			}))
		})
		c.follow(t, line, 90*time.Minute) // watch replaces its client after an hour
		assert.Empty(t, c.cachedMembers())
	})
}

func TestFollowersAloneMonitorTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFollowedCluster(t, 0)
		c.outages = []period{{0, time.Minute}}
		require.Zero(t, c.run(t, "audit --timeout 5m", time.Hour))
		assert.Equal(t, 1, c.memberRequests, "only the request at the end of each command")
		assert.Empty(t, c.options[0].LearnedFallbacks())
	})
}

func TestFollowersWarnAtDoublingIntervals(t *testing.T) {
	for name, silent := range map[string]bool{"no leader": false, "silent servers": true} {
		t.Run(name, func(t *testing.T) {
			eachFollower(t, allFollowers, func(t *testing.T, line string) {
				const start = 65 * time.Second
				c := newFollowedCluster(t, 0)
				c.outages, c.silent = []period{{start, 24 * time.Hour}}, silent
				c.follow(t, line, 6*time.Hour)

				require.GreaterOrEqual(t, len(c.warnings), 10)
				assert.InDelta(t, 30, (c.warnedAt[0] - start).Seconds(), 10, "seconds until the first warning")
				assert.Contains(t, c.warnings[0], "warning: no contact with the leader since ")
				const slack = 90 * time.Second // watch pauses between two clients
				for i := 1; i < len(c.warnings); i++ {
					assert.Equal(t, c.warnings[0], c.warnings[i], "each warning names the same start")
					want := min(c.warnedAt[i-1]-start, time.Hour)
					interval := c.warnedAt[i] - c.warnedAt[i-1]
					assert.GreaterOrEqual(t, interval, want-15*time.Second, "interval before warning %d", i)
					assert.LessOrEqual(t, interval, want+slack, "interval before warning %d", i)
				}
			})
		})
	}
}

func TestFollowersWarnOfEveryOutage(t *testing.T) {
	eachFollower(t, allFollowers, func(t *testing.T, line string) {
		c := newFollowedCluster(t, 0)
		c.outages = []period{{65 * time.Second, 100 * time.Second}, {605 * time.Second, 640 * time.Second}}
		c.follow(t, line, time.Hour)
		require.Len(t, c.warnings, 2)
		assert.NotEqual(t, c.warnings[0], c.warnings[1], "each outage has its own start")
	})
}

func TestFollowersDoNotWarnWithoutAnOutage(t *testing.T) {
	for name, change := range map[string]func(*followedCluster){
		"healthy": func(*followedCluster) {},
		"long elections": func(c *followedCluster) {
			c.outages = []period{{59 * time.Second, 75 * time.Second}, {89 * time.Second, 105 * time.Second}}
		},
		"slow response": func(c *followedCluster) {
			c.outages, c.silent = []period{{59 * time.Second, 85 * time.Second}}, true
		},
		"node that lacks the method": func(c *followedCluster) {
			c.failure = store.Errorf(store.CodeInternal, "unknown method")
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachFollower(t, allFollowers, func(t *testing.T, line string) {
				c := newFollowedCluster(t, 0)
				change(c)
				c.follow(t, line, 10*time.Minute)
				assert.Empty(t, c.warnings)
			})
		})
	}
}
