package reader

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"strconv"
)

// The file data/.applied, called the marker file, describes the published state. It has two slots,
// which the node writes alternately. Each slot has the format
//
//	crc32c, 8 hex digits; space; sequence, decimal; space; JSON; spaces; newline
//
// The checksum covers everything after the first space. The slot with the higher sequence number
// is the current one.
const (
	appliedName = ".applied"
	slotSize    = 512
	appliedSize = 2 * slotSize
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appliedRecord is the content of a slot.
type appliedRecord struct {
	State     string `json:"state"`    // done, intent (an update is in progress), or withdrawn
	Index     uint64 `json:"index"`    // Raft log index
	Revision  uint64 `json:"revision"` // revision of the published state
	Digest    string `json:"digest"`   // digest of all published documents
	ClusterID string `json:"cluster_id"`
	BootID    string `json:"boot_id"`
	Changes   uint64 `json:"changes"`  // total bytes written to data.changes; 0 if the node does not write that file
	Skipped   uint64 `json:"skipped"`  // the part of Changes that only makes earlier readers reload everything
	Updating  string `json:"updating"` // during an update, the only tenants that change, separated by spaces; empty if unknown
	Replaced  bool   `json:"replaced"` // this directory is no longer the node's data/
	Revoked   bool   `json:"revoked"`  // the files are withdrawn because the mirror's token was revoked

	sequence uint64
	inode    uint64 // inode of the marker file; changes when data/ is replaced
}

// position returns how far data.changes has been written.
func (r appliedRecord) position() uint64 { return r.Changes - r.Skipped }

const (
	stateDone      = "done"
	stateWithdrawn = "withdrawn" // the node's state differs from that of the other nodes
)

// mountHint is added to the errors that a reader gets if data/ itself is mounted into its container.
// Such a mount keeps referring to the old directory when the node replaces data/.
const mountHint = "in a container, mount the parent directory of data/, not data/ itself"

// markerError returns the error for a marker file that cannot be opened.
func markerError(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return notReady("data/%s does not exist; %s", appliedName, mountHint)
	}
	return pathError(appliedName, err)
}

// stableRecord reads the marker file with read and returns the current record.
//
// A slot with a bad checksum is either being written or corrupt. If it is being written, it is
// about to become the current slot. It is therefore ignored only if two consecutive reads return
// the same bytes.
func stableRecord(read func([]byte) (int, error)) (r appliedRecord, err error) {
	var buf, before [appliedSize + 1]byte
	for try := range 16 {
		n, err := read(buf[:])
		if err != nil {
			return appliedRecord{}, pathError(appliedName, err)
		}
		if n != appliedSize {
			return appliedRecord{}, notReady("data/%s has %d bytes, expected %d", appliedName, n, appliedSize)
		}

		newest, known, torn := newestSlot(buf[:n])
		sameAsBefore := try > 0 && buf == before
		if !torn || sameAsBefore {
			if !known {
				return appliedRecord{}, notReady("data/%s contains no valid record", appliedName)
			}
			return newest, nil
		}
		r, before = newest, buf
	}

	r.State, r.Updating = "intent", "" // the file changed on every read, so an update is in progress
	return r, nil
}

// newestSlot decodes both slots and returns the newer valid record. known reports whether there is
// a valid record, and torn reports whether either slot is neither valid nor blank.
func newestSlot(b []byte) (newest appliedRecord, known, torn bool) {
	for ; len(b) >= slotSize; b = b[slotSize:] {
		r, ok := decodeSlot(b[:slotSize])
		switch {
		case !ok:
			torn = torn || len(bytes.TrimRight(b[:slotSize], " \n")) > 0
		case !known || r.sequence > newest.sequence:
			newest, known = r, true
		}
	}

	return newest, known, torn
}

// decodeSlot decodes a slot and checks its checksum.
func decodeSlot(b []byte) (r appliedRecord, ok bool) {
	sum, rest, _ := bytes.Cut(b, []byte(" "))
	if string(sum) != fmt.Sprintf("%08x", crc32.Checksum(rest, castagnoli)) {
		return r, false
	}

	number, body, _ := bytes.Cut(rest, []byte(" "))
	sequence, err := strconv.ParseUint(string(number), 10, 64)
	if err != nil || json.Unmarshal(body, &r) != nil {
		return r, false
	}

	r.sequence = sequence
	return r, true
}
