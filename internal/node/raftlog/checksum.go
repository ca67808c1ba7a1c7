package raftlog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sumSize is the size of the checksums in the extensions of an entry, in bytes.
const sumSize = 8

// withChecksum returns a copy of e whose Extensions field is prefixed with two checksums: that of e
// and that of the previous entry (0 at the start of the log). Chaining the checksums detects an
// outdated entry with the same index. The copy shares Data with e.
func withChecksum(e *raft.Log, before uint32) (c *raft.Log, sum uint32) {
	sum = entryChecksum(e, before)
	c = new(raft.Log)
	*c = *e
	c.Extensions = binary.BigEndian.AppendUint32(nil, sum)
	c.Extensions = binary.BigEndian.AppendUint32(c.Extensions, before)
	c.Extensions = append(c.Extensions, e.Extensions...)
	return c, sum
}

// takeChecksum strips the checksums from e and reports whether the entry's own checksum matches.
func takeChecksum(e *raft.Log) (sum, before uint32, ok bool) {
	if len(e.Extensions) < sumSize {
		return 0, 0, false
	}

	sum, before = binary.BigEndian.Uint32(e.Extensions), binary.BigEndian.Uint32(e.Extensions[4:])
	e.Extensions = e.Extensions[sumSize:]
	if len(e.Extensions) == 0 {
		e.Extensions = nil
	}
	return sum, before, sum == entryChecksum(e, before)
}

// entryChecksum returns a checksum over everything that Raft replicates (index, term, type, data
// and other extensions) and the previous entry's checksum. The length of the data is included, so
// that the boundary between data and extensions is unambiguous.
func entryChecksum(e *raft.Log, before uint32) uint32 {
	var head [29]byte
	binary.BigEndian.PutUint64(head[0:], e.Index)
	binary.BigEndian.PutUint64(head[8:], e.Term)
	head[16] = byte(e.Type)
	binary.BigEndian.PutUint64(head[17:], uint64(len(e.Data)))
	binary.BigEndian.PutUint32(head[25:], before)
	sum := crc32.Update(0, castagnoli, head[:])
	sum = crc32.Update(sum, castagnoli, e.Data)
	return crc32.Update(sum, castagnoli, e.Extensions)
}

// sealValue appends a checksum to a stable store value, such as the term or the vote.
func sealValue(key, value []byte) []byte {
	sealed := append(make([]byte, 0, len(value)+4), value...)
	return binary.BigEndian.AppendUint32(sealed, valueChecksum(key, value))
}

var errValue = errors.New("checksum mismatch")

// openValue checks and removes the checksum of a value.
func openValue(key, sealed []byte) ([]byte, error) {
	if len(sealed) < 4 {
		return nil, errValue
	}
	value := sealed[:len(sealed)-4]
	if binary.BigEndian.Uint32(sealed[len(value):]) != valueChecksum(key, value) {
		return nil, errValue
	}
	return value, nil
}

// valueChecksum returns the CRC-32C of a stable store key and its value. Including the key means
// that the check fails if corruption moves an intact value to a different key.
func valueChecksum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}
