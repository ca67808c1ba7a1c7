package recovery

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// initialState is the initial Raft state of a single-node cluster: a snapshot with one member,
// followed by one log entry. The entry counts as committed, because the only member has it.
type initialState struct {
	clusterID string
	image     *store.Image
	self      raft.Server
	command   *mutation.Command // the entry's command
	term      uint64            // the entry's term, in which the node has voted for itself
}

// write stores the initial state in dir, which becomes the node's raft/, and returns the state after
// the entry. All files are synced and verified before it returns.
func (s *initialState) write(fs disk.FS, dir string) (*store.Image, error) {
	// 1. Apply the command to compute the resulting state.
	index := s.image.Index + 1
	tx := s.image.Begin()
	result := applier.Apply(tx, index, s.command)
	if result.Refusal != nil {
		return nil, result.Refusal
	}

	img, _ := tx.Freeze(index, s.term)

	// 2. Write the snapshot, the log and the commit marker.
	if err := s.writeSnapshot(fs, filepath.Join(dir, "snapshots")); err != nil {
		return nil, err
	}
	if err := s.writeLog(fs, filepath.Join(dir, "raft.db"), img); err != nil {
		return nil, err
	}
	if err := s.writeCommitted(fs, filepath.Join(dir, "committed"), img); err != nil {
		return nil, err
	}
	if err := disk.SyncDir(fs, dir); err != nil {
		return nil, err
	}

	// 3. Read them back.
	written, err := readRaft(dir, s.clusterID)
	if err != nil {
		return nil, err
	}
	if len(written.faults) > 0 {
		return nil, written.faults[0]
	}
	if written.image.Index != img.Index || written.image.StateDigest() != img.StateDigest() || len(written.members.Servers) != 1 {
		return nil, store.Errorf(store.CodeIntegrity, "the state read back from %s differs from the state written", dir)
	}
	return img, nil
}

func (s *initialState) writeSnapshot(fs disk.FS, dir string) error {
	snapshots, err := raftsnap.Open(fs, dir, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}

	members := raft.Configuration{Servers: []raft.Server{s.self}}
	sink, err := snapshots.Create(raft.SnapshotVersionMax, s.image.Index, s.image.Term, members, s.image.Index, nil)
	if err != nil {
		return err
	}
	if err := snapshot.Write(sink, s.image, s.clusterID); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (s *initialState) writeLog(fs disk.FS, path string, img *store.Image) error {
	log, err := raftlog.Open(fs, path, func(error) {})
	if err != nil {
		return err
	}

	err = errors.Join(s.fillLog(log, img), log.Close())
	if err != nil {
		return fmt.Errorf("write the log: %w", err)
	}
	return nil
}

// fillLog writes the term, the vote of the node for itself, and the entry.
func (s *initialState) fillLog(log *raftlog.Store, img *store.Image) error {
	if err := log.SetUint64(raftlog.KeyTerm, s.term); err != nil {
		return err
	}
	if err := log.SetUint64(raftlog.KeyVoteTerm, s.term); err != nil {
		return err
	}
	if err := log.Set(raftlog.KeyVote, []byte(s.self.Address)); err != nil {
		return err
	}
	return log.StoreLog(&raft.Log{
		Index: img.Index,
		Term:  s.term,
		Type:  raft.LogCommand,
		Data:  mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, s.command)}),
	})
}

// writeCommitted writes the commit marker for img.
func (s *initialState) writeCommitted(fs disk.FS, path string, img *store.Image) error {
	marker, _, _, err := publish.OpenCommitted(fs, path, s.clusterID)
	if err != nil {
		return err
	}
	err = marker.Write(publish.Committed{Index: img.Index, Term: img.Term, Digest: img.StateDigest()})
	return errors.Join(err, marker.Close())
}
