package node

import (
	"errors"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/pkg/fsm"
)

// A fence prevents a stopped Raft instance from changing the log, snapshots and state machine that
// the next instance in the same process uses. The zero value is open.
//
// Raft's shutdown does not wait for all of its goroutines, which may still install a snapshot,
// apply entries or write a snapshot. Each instance therefore accesses its stores through its own
// fence, which is closed before the next instance starts.
type fence struct {
	mu     sync.RWMutex // held for reading by each change in progress
	closed bool
}

// Close makes all further changes fail with [raftlog.ErrClosed] and waits for changes in progress.
func (f *fence) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
}

// isClosed reports whether Close has been called.
func (f *fence) isClosed() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.closed
}

// do runs change unless the fence is closed.
func (f *fence) do(change func() error) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.closed {
		return raftlog.ErrClosed
	}
	return change()
}

// fencedLog is a fenced log store and stable store.
type fencedLog struct {
	*raftlog.Store
	fence *fence
}

// Log wraps log so that its writes go through the fence.
func (f *fence) Log(log *raftlog.Store) *fencedLog { return &fencedLog{log, f} }

// StoreLog implements raft.LogStore.
func (l *fencedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *fencedLog) StoreLogs(entries []*raft.Log) error {
	return l.fence.do(func() error { return l.Store.StoreLogs(entries) })
}

// DeleteRange implements raft.LogStore.
func (l *fencedLog) DeleteRange(min, max uint64) error {
	return l.fence.do(func() error { return l.Store.DeleteRange(min, max) })
}

// Set implements raft.StableStore.
func (l *fencedLog) Set(key, value []byte) error {
	return l.fence.do(func() error { return l.Store.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (l *fencedLog) SetUint64(key []byte, value uint64) error {
	return l.fence.do(func() error { return l.Store.SetUint64(key, value) })
}

// Snapshots wraps a snapshot store so that its writes go through the fence.
func (f *fence) Snapshots(snapshots raft.SnapshotStore) raft.SnapshotStore {
	return &fencedSnapshots{snapshots, f}
}

type fencedSnapshots struct {
	raft.SnapshotStore
	fence *fence
}

func (s *fencedSnapshots) Create(
	version raft.SnapshotVersion,
	index, term uint64,
	members raft.Configuration,
	membersIndex uint64,
	trans raft.Transport,
) (sink raft.SnapshotSink, err error) {
	err = s.fence.do(func() error {
		sink, err = s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &fencedSink{sink, s.fence}, nil
}

type fencedSink struct {
	raft.SnapshotSink
	fence *fence
}

func (s *fencedSink) Write(b []byte) (written int, err error) {
	err = s.fence.do(func() error {
		written, err = s.SnapshotSink.Write(b)
		return err
	})
	return written, err
}

// Close finalizes the snapshot, or discards it if the fence is closed.
func (s *fencedSink) Close() error {
	err := s.fence.do(s.SnapshotSink.Close)
	if errors.Is(err, raftlog.ErrClosed) {
		return errors.Join(err, s.Cancel())
	}
	return err
}

// fencedMachine is a fenced state machine.
type fencedMachine struct {
	*fsm.FSM
	fence *fence
}

// Machine wraps machine so that its changes go through the fence.
func (f *fence) Machine(machine *fsm.FSM) *fencedMachine { return &fencedMachine{machine, f} }

// Apply implements raft.FSM.
func (m *fencedMachine) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

// ApplyBatch implements raft.BatchingFSM. If the fence is closed, the result of each
// entry is fsm.ErrStopped.
func (m *fencedMachine) ApplyBatch(entries []*raft.Log) (results []any) {
	err := m.fence.do(func() error {
		results = m.FSM.ApplyBatch(entries)
		return nil
	})
	if err == nil {
		return results
	}

	results = make([]any, len(entries))
	for i := range results {
		results[i] = fsm.ErrStopped
	}
	return results
}

// Restore implements raft.FSM.
func (m *fencedMachine) Restore(archive io.ReadCloser) error {
	err := m.fence.do(func() error { return m.FSM.Restore(archive) })
	if errors.Is(err, raftlog.ErrClosed) {
		return errors.Join(err, archive.Close())
	}
	return err
}
