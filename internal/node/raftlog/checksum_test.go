package raftlog

import (
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// FuzzStoredEntry checks that an entry survives a round trip, and that the checksum
// detects any single flipped bit.
func FuzzStoredEntry(f *testing.F) {
	f.Add(uint64(1), uint64(2), uint8(raft.LogCommand), []byte("data"), []byte("ext"), uint16(3))
	f.Add(uint64(1)<<63, uint64(0), uint8(raft.LogConfiguration), []byte{}, []byte{}, uint16(200))
	f.Add(uint64(0), uint64(0), uint8(255), []byte{0}, []byte{0, 0, 0, 0, 0}, uint16(9))
	for at := range uint16(23) { // flip one bit in each byte
		f.Add(uint64(5), uint64(6), uint8(raft.LogCommand), []byte("da"), []byte(nil), 8*at+at%8)
	}
	f.Fuzz(func(t *testing.T, index, term uint64, kind uint8, data, extensions []byte, bit uint16) {
		if len(extensions) == 0 {
			extensions = nil
		}
		original := raft.Log{Index: index, Term: term, Type: raft.LogType(kind), Data: data, Extensions: extensions}
		takeChecksum(&raft.Log{Index: index, Term: term, Data: data, Extensions: extensions}) // arbitrary input must not panic
		before := uint32(index + term)
		stored, sum := withChecksum(&original, before)
		back := *stored
		got, link, ok := takeChecksum(&back)
		require.True(t, ok, "the checksum of %+v is valid", original)
		require.Equal(t, sum, got, "checksum of %+v", original)
		require.Equal(t, before, link, "link of %+v", original)
		require.Equal(t, original, back)
		corrupted := *stored
		corrupted.Data, corrupted.Extensions = append([]byte(nil), data...), append([]byte(nil), stored.Extensions...)
		switch at := int(bit) / 8 % (17 + len(data) + len(corrupted.Extensions)); {
		case at < 8:
			corrupted.Index ^= 1 << (bit % 64)
		case at < 16:
			corrupted.Term ^= 1 << (bit % 64)
		case at == 16:
			corrupted.Type ^= 1 << (bit % 8)
		case at < 17+len(data):
			corrupted.Data[at-17] ^= 1 << (bit % 8)
		default:
			corrupted.Extensions[at-17-len(data)] ^= 1 << (bit % 8)
		}
		if _, _, ok := takeChecksum(&corrupted); ok {
			t.Fatalf("%+v passes for %+v", corrupted, stored)
		}
	})
}
