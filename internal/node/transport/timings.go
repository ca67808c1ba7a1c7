package transport

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// DefaultTimeout is the default heartbeat and election timeout. With it, a new leader is elected
	// within about a second.
	DefaultTimeout = 500 * time.Millisecond

	// Batch is the maximum number of entries per request. A follower with a 200 ms round trip receives
	// five batches a second, which must exceed the write rate of a few callers. Raft reads a whole
	// batch from the log for each request, and each entry may be 256 KiB.
	Batch = 128

	// commitTimeout is the longest delay before a follower learns the commit index. The transport
	// usually notifies it much sooner.
	commitTimeout = 50 * time.Millisecond

	// MaxIdle is the longest pause between two replication requests to a follower. Raft randomizes it.
	MaxIdle = 2 * commitTimeout
)

// Timings holds a node's Raft timeouts and snapshot settings.
type Timings struct {
	Heartbeat, Election time.Duration // Raft's heartbeat and election timeouts

	SnapshotInterval  time.Duration
	SnapshotThreshold uint64 // number of new log entries that make a snapshot due
	TrailingLogs      uint64 // number of log entries that are kept after a snapshot covers them
}

// minHeartbeat is the shortest heartbeat timeout.
const minHeartbeat = 10 * time.Millisecond

// Raft returns Raft's default configuration with the timings applied.
func (t Timings) Raft() *raft.Config {
	cfg := raft.DefaultConfig()
	cfg.HeartbeatTimeout = t.Heartbeat
	cfg.ElectionTimeout = t.Election
	// This is the longest lease that Raft allows. It only decides when a leader without a majority
	// steps down. Reads do not rely on it.
	cfg.LeaderLeaseTimeout = t.Heartbeat
	cfg.CommitTimeout = commitTimeout
	cfg.MaxAppendEntries = Batch
	cfg.SnapshotInterval = t.SnapshotInterval
	cfg.SnapshotThreshold = t.SnapshotThreshold
	cfg.TrailingLogs = t.TrailingLogs
	return cfg
}

// Check validates the timings. Raft validates them only when it starts, by which time a cluster
// has been created or a join token has been used.
func (t Timings) Check() error {
	switch {
	case t.Heartbeat < minHeartbeat:
		return store.Errorf(store.CodeInvalid, "--heartbeat-timeout %s is too short", t.Heartbeat).
			WithHint("use at least %s", minHeartbeat)
	case t.Election < t.Heartbeat:
		return store.Errorf(store.CodeInvalid, "--election-timeout %s is shorter than the heartbeat timeout of %s", t.Election, t.Heartbeat).
			WithHint("omit --election-timeout: it defaults to --heartbeat-timeout or %s, whichever is longer", DefaultTimeout)
	}

	cfg := t.Raft()
	cfg.LocalID = "not known yet"
	if err := raft.ValidateConfig(cfg); err != nil {
		return store.Errorf(store.CodeInvalid, "invalid Raft timings: %v", err)
	}
	return nil
}
