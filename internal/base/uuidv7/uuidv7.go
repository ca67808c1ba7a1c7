// Package uuidv7 reads the creation time of a version 7 UUID, which package uuid does not expose.
package uuidv7

import (
	"encoding/binary"
	"time"
	"uuid"
)

// Time returns the time in a UUID, to the millisecond. ok is false if s is not a UUID of version 7.
func Time(s string) (t time.Time, ok bool) {
	id, err := uuid.Parse(s)
	if err != nil || id[6]>>4 != 7 {
		return time.Time{}, false
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(id[:8]) >> 16)), true
}
