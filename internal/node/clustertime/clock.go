// Package clustertime estimates the cluster's time and the skew of this node's clock.
//
// The leader timestamps every command, and a timestamp in the future does irreversible damage: keys
// expire from keysets, and requests are forgotten while they are still being retried. A leader
// therefore does not rely on its own clock alone. Nodes exchange their time with each status poll,
// and the median of the voters' clocks is the cluster time. A leader with a skewed clock uses the
// cluster time for its commands, proposes no expiry, and transfers leadership to another voter.
//
// Start reading at [Clock.Update].
package clustertime

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// MaxSkew is the largest tolerated difference between a clock and the median.
	MaxSkew = 5 * time.Second
	// maxRound is the longest round trip for a usable clock reading, whose error is up to half the
	// round trip.
	maxRound = time.Second
	// clockMemory is how long a reading stays valid. Clocks drift by less than 10 ms in that time,
	// and the reading from a leader that has just died helps to check the next leader's clock.
	clockMemory = time.Minute
)

// clocks holds the latest reading of each other member's clock. Readings advance with this node's
// monotonic time, so a jump of the local wall clock is detected immediately.
type clocks struct {
	mu sync.Mutex
	m  map[string]reading
}

// reading is a sample of a clock.
type reading struct {
	shown time.Time // time on the sampled clock
	at    time.Time // local monotonic time of the sample
}

// now extrapolates the reading to the present.
func (r reading) now() time.Time { return r.shown.Add(time.Since(r.at)) }

// read records a member's clock reading. shownUS is the member's time in Unix microseconds, and
// asked is when the request was sent. The reading is assumed to be half a round trip old.
func (c *clocks) read(id string, shownUS int64, asked time.Time) {
	round := time.Since(asked)
	if round > maxRound {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.m == nil {
		c.m = map[string]reading{}
	}
	c.m[id] = reading{time.UnixMicro(shownUS).Add(round / 2), time.Now()}
}

func (c *clocks) of(id string) (reading, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, ok := c.m[id]
	return r, ok && time.Since(r.at) < clockMemory
}

// Options configures a [Clock].
type Options struct {
	ID      string                  // this node's ID
	Now     func() time.Time        // reads the local clock
	Members func() []cluster.Member // returns the cluster's members
	Leads   func() bool             // reports whether this node is the leader
	Asks    bool                    // whether this node polls the other members for their time
	Go      func(func())            // runs a function in a goroutine
	Log     *slog.Logger
}

// Clock is this node's estimate of the cluster time.
type Clock struct {
	options Options
	others  clocks
	median  atomic.Pointer[reading] // the time of the cluster; nil while it is not known
	off     atomic.Bool             // a clock_skew warning was logged, and the clock is still skewed
	ahead   atomic.Bool             // a time_ahead warning was logged, and the state's time is still ahead
}

// New returns a Clock without any readings from other members.
func New(o Options) *Clock { return &Clock{options: o} }

// Heard records a member's clock reading. shownUS is the member's time in Unix microseconds, and
// asked is when the request was sent.
func (c *Clock) Heard(nodeID string, shownUS int64, asked time.Time) {
	c.others.read(nodeID, shownUS, asked)
}

// Forget drops all readings, as if this node had just started.
func (c *Clock) Forget() {
	c.others.mu.Lock()
	defer c.others.mu.Unlock()
	c.others.m = nil
}

// Known reports whether the time of the cluster is known.
func (c *Clock) Known() bool { return c.median.Load() != nil }

// clusterTime returns the median of the voters' clocks, including this node's. It is unknown on a
// single node and until a majority of the clocks has been read.
func (c *Clock) clusterTime() (median time.Time, known bool) {
	own := c.options.Now()
	var shown []time.Time
	voters := 0
	for _, m := range c.options.Members() {
		if !m.Voter {
			continue
		}

		voters++
		if m.ID == c.options.ID {
			shown = append(shown, own)
		} else if r, ok := c.others.of(m.ID); ok {
			shown = append(shown, r.now())
		}
	}

	return medianOf(shown, voters)
}

// medianOf returns the median of the voters' clock readings. For an even number it picks the earlier
// of the middle two: an early time only delays expiry, while a late time expires things irreversibly.
func medianOf(shown []time.Time, voters int) (median time.Time, known bool) {
	if len(shown) < max(voters/2+1, 2) {
		return time.Time{}, false
	}
	slices.SortFunc(shown, time.Time.Compare)
	return shown[(len(shown)-1)/2], true
}

// Skew is how far this node's clock is ahead of the cluster's, negative if it is behind, and 0 if the
// difference is tolerable or unknown.
func (c *Clock) Skew() time.Duration {
	_, off := c.Time()
	return off
}

// Time returns the time for a command that this node proposes as leader. Normally it returns the
// local time and 0. If the local clock is skewed by more than [MaxSkew], it returns the cluster
// time and the skew.
func (c *Clock) Time() (now time.Time, off time.Duration) {
	now = c.options.Now()
	if median := c.median.Load(); median != nil {
		off = beyond(now.Sub(median.now()))
		if off != 0 {
			now = median.now()
		}
	}
	return now, off
}

// ForCommand returns the current time for use as the timestamp of a command that this leader
// proposes.
func (c *Clock) ForCommand() store.Time {
	now, _ := c.Time()
	return store.TimeOf(now)
}

// AtMost returns the time against which a command checks expiry: the command's timestamp or the
// current time, whichever is earlier. A wrong clock may have pushed command timestamps into the
// future.
func (c *Clock) AtMost(command store.Time) store.Time {
	return min(command, c.ForCommand())
}

// Ahead returns how far a command timestamp lies in the future, which happens after a clock was
// wrong. It returns 0 if the difference is within [prepare.MaxAhead].
func (c *Clock) Ahead(command store.Time) time.Duration {
	now := c.ForCommand()
	if prepare.DocumentTime(command, now) == command {
		return 0
	}
	return command.Std().Sub(now.Std())
}

// Unjudged reports whether there are other voters but too few of their clocks have been read. This
// node's clock may then be off by any amount.
func (c *Clock) Unjudged() bool {
	if !c.options.Asks || c.Known() {
		return false
	}

	voters := 0
	for _, m := range c.options.Members() {
		if m.Voter {
			voters++
		}
	}
	return voters > 1
}

// awaitTimeout is how long a new leader waits for clock readings from a majority.
const awaitTimeout = 2 * time.Second

// AwaitOthers polls the voters' clocks before a new leader proposes its first command. It returns
// when a majority of the clocks has been read, awaitTimeout passes, or the channel over is closed.
// The check matters because command timestamps never decrease, so one that is years ahead would
// affect all later commands. The timeout covers voters that replicate the log but do not report
// their status. The function ask polls the members. It runs in the background, because it waits for
// all members and a majority is enough.
func (c *Clock) AwaitOthers(ask func(), over <-chan struct{}) {
	var asking atomic.Bool
	for until := time.Now().Add(awaitTimeout); c.Unjudged() && time.Now().Before(until); c.Update() {
		if !asking.Swap(true) {
			c.options.Go(func() {
				defer asking.Store(false)
				ask()
			})
		}
		select {
		case <-over:
			return
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// SkewOf is how far a member's clock is ahead of the cluster's.
func (c *Clock) SkewOf(id string) time.Duration {
	r, read := c.others.of(id)
	median := c.median.Load()
	if !read || median == nil {
		return 0
	}
	return r.now().Sub(median.now())
}

func beyond(off time.Duration) time.Duration {
	if off.Abs() <= MaxSkew {
		return 0
	}
	return off
}

// Update updates the estimate of the cluster time. It logs once when this node's clock becomes skewed
// and once when it recovers.
func (c *Clock) Update() {
	if median, known := c.clusterTime(); known {
		c.median.Store(&reading{median, time.Now()})
	} else {
		c.median.Store(nil)
	}

	off := c.Skew()
	switch before := c.off.Swap(off != 0); {
	case off != 0 && !before:
		c.options.Log.Error("clock_skew: this node's clock differs from the median of the voters' clocks; correct it and check that time synchronization is running",
			"off", signed(off), "allowed", MaxSkew, "leads", c.options.Leads())
	case off == 0 && before:
		c.options.Log.Info("this node's clock agrees with the median of the voters' clocks again")
	}
}

// LookAhead logs a message when the time recorded in the state gets ahead of the nodes' clocks, and
// another when that is no longer the case.
func (c *Clock) LookAhead(state store.Time) {
	ahead := c.Ahead(state)
	switch before := c.ahead.Swap(ahead != 0); {
	case ahead != 0 && !before:
		c.options.Log.Error("time_ahead: the cluster time is in the future because a clock was wrong; once all clocks are correct, reset it with: cpctl cluster check --repair",
			"ahead", ahead.Round(time.Second), "time", state)
	case ahead == 0 && before:
		c.options.Log.Info("the cluster time is no longer ahead of the nodes' clocks")
	}
}

// signed formats a duration with an explicit sign, such as +3m12s.
func signed(d time.Duration) string {
	d = d.Round(time.Second)
	if d > 0 {
		return "+" + d.String()
	}
	return d.String()
}
