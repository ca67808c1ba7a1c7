package wire

import (
	"time"

	"github.com/google/uuid"
)

// RequestTime returns the creation time embedded in a request ID. ok is false if the ID is not a
// UUIDv7 in canonical form.
func RequestTime(id string) (createdAt time.Time, ok bool) {
	parsed, err := uuid.Parse(id)
	if err != nil || parsed.Version() != 7 || parsed.String() != id {
		return time.Time{}, false
	}
	sec, nsec := parsed.Time().UnixTime()
	return time.Unix(sec, nsec), true
}
