package raftlog

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// Bootstrap writes the first entry of a new cluster: a configuration whose only member is self.
// It does nothing if there is already an entry or a snapshot.
//
// raft.BootstrapCluster writes the term and the entry in two transactions, and fails if a term
// exists. A node killed between the two would never get a configuration and could never become
// leader. Bootstrap therefore checks only for the entry and overwrites the term.
func (s *Store) Bootstrap(self raft.Server) error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}

	snapshot, err := s.NewestSnapshot()
	if err != nil {
		return err
	}
	if last > 0 || snapshot.Index > 0 {
		return nil
	}

	const term = 1
	if err := s.SetUint64(KeyTerm, term); err != nil {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}

	members := raft.Configuration{Servers: []raft.Server{self}}
	entry := &raft.Log{Index: 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)}
	if err := s.StoreLog(entry); err != nil {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	return nil
}
