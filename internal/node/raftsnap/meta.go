package raftsnap

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/store"
)

// metadata is the content of meta.json. It needs its own checksum, because the checksums in
// state.bin cover only the archive and not Raft's metadata.
type metadata struct {
	Meta  raft.SnapshotMeta `json:"meta"`
	State string            `json:"state_sha256"` // hex SHA-256 of state.bin
	Sum   string            `json:"sum"`          // hex SHA-256 of this struct, encoded with an empty Sum
}

const (
	stateFile   = "state.bin"
	metaFile    = "meta.json"
	maxMetadata = 1 << 20 // bytes; enough for thousands of members
)

// encode returns the bytes of the file, with its sum.
func (m metadata) encode() ([]byte, error) {
	m.Sum = ""
	b, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}

	sum := sha256.Sum256(b)
	m.Sum = hex.EncodeToString(sum[:])
	b, err = json.MarshalIndent(m, "", "  ")
	return append(b, '\n'), err
}

// decodeMetadata decodes a meta.json. It accepts only the exact output of encode, so it
// finds every changed bit, either by the checksum or by the format.
func decodeMetadata(b []byte) (*metadata, error) {
	m := new(metadata)
	if err := json.Unmarshal(b, m); err != nil {
		return nil, store.Errorf(store.CodeIntegrity, "%s cannot be read: %v", metaFile, err)
	}
	if again, err := m.encode(); err != nil || !bytes.Equal(b, again) {
		return nil, store.Errorf(store.CodeIntegrity, "%s is damaged: its checksum does not match", metaFile)
	}
	return m, nil
}

// readMetadata reads the meta.json in the directory of a snapshot.
func readMetadata(dir string) (*metadata, error) {
	f, err := os.Open(filepath.Join(dir, metaFile))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxMetadata))
	if err != nil {
		return nil, err
	}

	m, err := decodeMetadata(b)
	if err != nil {
		return nil, err
	}
	if m.Meta.ID != strings.TrimPrefix(filepath.Base(dir), asidePrefix) {
		return nil, store.Errorf(store.CodeIntegrity, "%s belongs to snapshot %s", metaFile, m.Meta.ID)
	}
	if m.Meta.Version < raft.SnapshotVersionMin || m.Meta.Version > raft.SnapshotVersionMax {
		return nil, fmt.Errorf("%s has unsupported Raft snapshot version %d", metaFile, m.Meta.Version)
	}
	return m, nil
}
