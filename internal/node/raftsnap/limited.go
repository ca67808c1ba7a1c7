package raftsnap

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

// Limited is a snapshot store that keeps part of the disk free for the log. A failed snapshot can
// be retried, whereas a failed log write stops the node. Raft logs a failed snapshot and tries
// again after its snapshot interval.
type Limited struct {
	raft.SnapshotStore
	HasRoom func(size int) bool // reports whether a snapshot may grow by size bytes
	MayOpen func() error        // returns an error if no snapshot may be read now; may be nil
	Wanted  func()              // called when Raft looks for a snapshot; must not block; may be nil
}

var errNoRoom = fmt.Errorf("cannot write a snapshot: the remaining disk space is reserved for the Raft log: %w", unix.ENOSPC)

// Create implements raft.SnapshotStore. It fails when there is no room.
func (s *Limited) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if !s.HasRoom(0) {
		return nil, errNoRoom
	}
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return &limitedSink{SnapshotSink: sink, hasRoom: s.HasRoom}, nil
}

// List implements raft.SnapshotStore. Raft calls it when it starts, and when a follower needs a
// snapshot.
func (s *Limited) List() ([]*raft.SnapshotMeta, error) {
	if s.Wanted != nil {
		s.Wanted()
	}
	return s.SnapshotStore.List()
}

// Open implements raft.SnapshotStore. Raft calls it to send a snapshot to a follower, and
// to restore one that was received.
func (s *Limited) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if s.MayOpen != nil {
		if err := s.MayOpen(); err != nil {
			return nil, nil, err
		}
	}
	return s.SnapshotStore.Open(id)
}

// limitedSink checks the free disk space once every checkBytes bytes.
type limitedSink struct {
	raft.SnapshotSink
	hasRoom func(size int) bool
	written int
}

const checkBytes = 64 << 10

func (s *limitedSink) Write(b []byte) (int, error) {
	if s.written+len(b) >= checkBytes {
		s.written = 0
		if !s.hasRoom(len(b)) {
			return 0, errNoRoom
		}
	}
	s.written += len(b)
	return s.SnapshotSink.Write(b)
}
