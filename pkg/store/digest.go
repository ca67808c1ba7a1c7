package store

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
)

// Digest is a sum of SHA-256 hashes modulo 2^256. The sum does not depend on order, and a hash can
// be added or subtracted in constant time.
type Digest [4]uint64 // least significant word first

// documentDigest returns one document's contribution to the digests: SHA-256(path, 0, bytes).
func documentDigest(path string, b []byte) Digest {
	h := sha256.New()
	h.Write([]byte(path))
	h.Write([]byte{0})
	h.Write(b)
	var sum [sha256.Size]byte
	h.Sum(sum[:0])
	var d Digest
	for i := range d {
		d[i] = binary.BigEndian.Uint64(sum[24-8*i:])
	}
	return d
}

// Sum returns the digest of one document. It is used to compare a published file with the image.
func Sum(path string, b []byte) Digest { return documentDigest(path, b) }

// add adds the digest of a document.
func (d *Digest) add(t Digest) {
	var carry uint64
	for i := range d {
		d[i], carry = bits.Add64(d[i], t[i], carry)
	}
}

// sub subtracts the digest of a document.
func (d *Digest) sub(t Digest) {
	var borrow uint64
	for i := range d {
		d[i], borrow = bits.Sub64(d[i], t[i], borrow)
	}
}

// Bytes returns the digest as 32 bytes, most significant first.
func (d Digest) Bytes() [32]byte {
	var b [32]byte
	for i := range d {
		binary.BigEndian.PutUint64(b[24-8*i:], d[i])
	}
	return b
}

// String returns the digest as 64 hex digits.
func (d Digest) String() string {
	b := d.Bytes()
	return hex.EncodeToString(b[:])
}

// StateSum identifies a state like StateDigest does, but skips the final hash, so it is cheap
// enough to take after every log entry. Two sums are equal if and only if the digests are equal.
type StateSum struct {
	all      Digest
	counters Counters
}

// StateSum returns the sum from which StateDigest is computed.
func (s *state) StateSum() StateSum { return StateSum{s.stateDigest, s.counters} }

// String returns the digest as 64 hex digits.
func (s StateSum) String() string {
	h := sha256.New()
	sum := s.all.Bytes()
	h.Write(sum[:])
	c := s.counters
	for _, n := range []uint64{c.Revision, uint64(c.Time), uint64(c.Level), c.Sequence, uint64(c.Horizon)} {
		h.Write(binary.BigEndian.AppendUint64(nil, n))
	}
	return hex.EncodeToString(h.Sum(nil))
}
