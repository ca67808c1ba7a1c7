package node

import (
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/testhook"
	"github.com/cpctl/cpctl/internal/node/transport"
)

const (
	// The number of consecutive syncs in an append to the journal, and in a bbolt transaction.
	appendSyncs      = 1
	transactionSyncs = 2

	// slowWrites is the number of consecutive slow writes that cause a warning. One vote is enough.
	slowWrites = 3

	// slowDiskPause is the minimum time between two warnings.
	slowDiskPause = 10 * time.Minute

	// maxTimedBytes excludes large appends, whose duration depends on the disk's bandwidth.
	maxTimedBytes = 64 << 10
)

// syncTimer measures the syncs of the log, and warns when the disk is so slow that an election takes
// longer than the configured timeout. Only Raft's main goroutine uses it.
type syncTimer struct {
	dir             string
	electionTimeout time.Duration
	log             *slog.Logger
	noteSync        func(time.Duration)

	slow   int // number of consecutive slow writes
	warned time.Time
}

// measure runs a write that makes the given number of syncs.
func (s *syncTimer) measure(syncs int, write func() error) error {
	began := time.Now()
	if testhook.BeforeSyncs != nil {
		testhook.BeforeSyncs(s.dir, syncs)
	}
	if err := write(); err != nil {
		return err
	}

	perSync := time.Since(began) / time.Duration(syncs)
	s.noteSync(perSync)
	if transport.ElectionSyncs*perSync <= 2*s.electionTimeout { // a candidate waits for one to two timeouts
		s.slow = 0
		return nil
	}
	s.slow++
	if s.slow >= slowWrites && time.Since(s.warned) >= slowDiskPause {
		s.warned = time.Now()
		s.log.Warn("this node's disk is slow, which delays writes and elections",
			"dir", s.dir, "sync", perSync.Round(time.Millisecond),
			"hint", "if this lasts, use a faster disk")
	}
	return nil
}

// timedLog is a log store and stable store whose writes go through a [syncTimer].
type timedLog struct {
	*fencedLog
	timer *syncTimer
}

// StoreLogs implements raft.LogStore.
func (l timedLog) StoreLogs(entries []*raft.Log) error {
	size := 0
	for _, entry := range entries {
		size += len(entry.Data)
	}
	if size > maxTimedBytes {
		return l.fencedLog.StoreLogs(entries)
	}
	return l.timer.measure(appendSyncs, func() error { return l.fencedLog.StoreLogs(entries) })
}

// Set implements raft.StableStore.
func (l timedLog) Set(key, value []byte) error {
	return l.timer.measure(transactionSyncs, func() error { return l.fencedLog.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (l timedLog) SetUint64(key []byte, value uint64) error {
	return l.timer.measure(transactionSyncs, func() error { return l.fencedLog.SetUint64(key, value) })
}
