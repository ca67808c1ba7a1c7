//go:build linux || darwin

package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/node/leader"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/publish"
)

// member is one server. In production, each runs in its own process.
type member struct {
	server raft.Server
	dir    string
	files  *publish.Publisher
	logs   *raftboltdb.BoltStore
	raft   *raft.Raft
	writer *leader.Writer
}

// open starts a member in root/name. The cluster's ID and its key never change.
func open(root, name, clusterID string, key pki.ClusterKey) (*member, error) {
	dir := filepath.Join(root, name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}

	// The state machine applies committed entries, and the publisher writes the result to dir/data.
	files, err := publish.Open(publish.Config{Dir: dir, ClusterID: clusterID})
	if err != nil {
		return nil, err
	}
	state := fsm.New(fsm.Config{ClusterID: func() string { return clusterID }, Files: files})
	files.Start(state.Image())

	// This is plain hashicorp/raft. Use a transport with TLS in production.
	logs, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	if err != nil {
		return nil, err
	}
	snapshots, err := raft.NewFileSnapshotStore(dir, 2, io.Discard)
	if err != nil {
		return nil, err
	}
	transport, err := raft.NewTCPTransport("127.0.0.1:0", nil, 3, 10*time.Second, io.Discard)
	if err != nil {
		return nil, err
	}
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(name)
	config.LogOutput = io.Discard
	const timeout = 2 * time.Second // long enough for a busy machine
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = timeout, timeout, timeout
	config.TrailingLogs = 0 // only for this example, so that a new member needs the snapshot
	r, err := raft.NewRaft(config, state, logs, logs, snapshots, transport)
	if err != nil {
		return nil, err
	}
	// Raft's own heartbeat handler can change the term in the middle of a write, after which the members
	// diverge (hashicorp/raft issue 695). Without it, Raft's main loop handles the heartbeats.
	transport.SetHeartbeatHandler(nil)

	return &member{
		server: raft.Server{ID: config.LocalID, Address: transport.LocalAddr()},
		dir:    dir,
		files:  files,
		logs:   logs,
		raft:   r,
		writer: leader.Start(r, state, key, nil),
	}, nil
}

func (m *member) close() error {
	m.writer.Close()
	return errors.Join(m.raft.Shutdown().Error(), m.logs.Close(), m.files.Close())
}
