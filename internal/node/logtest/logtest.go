// Package logtest lets tests append entries to the Raft log of a stopped node.
package logtest

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// AppendEpoch appends a new leader's first command to the log in a data directory, simulating a
// leader that reached no other member. It returns the index of the entry.
func AppendEpoch(t testing.TB, dir string, term uint64) (index uint64) {
	t.Helper()
	payload, err := json.Marshal(mutation.Epoch{Node: "n", Term: term})
	if err != nil {
		t.Fatal(err)
	}

	command := &mutation.Command{
		Op:        "sys.epoch",
		Actor:     "system",
		Level:     1,
		Time:      1,
		Mutations: []mutation.Mutation{{Kind: mutation.SysEpoch, Payload: payload}},
	}

	log, err := raftlog.Open(nil, filepath.Join(dir, "raft", "raft.db"), func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}

	last, err := log.LastIndex()
	if err != nil {
		t.Fatal(err)
	}

	entry := &raft.Log{
		Index: last + 1,
		Term:  term,
		Type:  raft.LogCommand,
		Data:  mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, command)}),
	}
	if err := errors.Join(log.StoreLog(entry), log.Close()); err != nil {
		t.Fatal(err)
	}
	return last + 1
}
