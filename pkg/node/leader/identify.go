package leader

import (
	"crypto/rand"
	"time"

	"github.com/google/uuid"

	"github.com/cpctl/cpctl/pkg/mutation"
)

// identify prepares a request that does not come from an RPC client, which would do the same. A new
// request gets an ID and a seed. Any other is marked as a retry, with the age that its ID shows.
func identify(req *mutation.Request) {
	if len(req.Seed) == 0 {
		req.Seed = make([]byte, 32)
		rand.Read(req.Seed) // crypto/rand never fails
	}
	if req.ID == "" {
		req.ID = uuid.Must(uuid.NewV7()).String() // fails only if crypto/rand does
		return
	}

	req.Again = true
	id, err := uuid.Parse(req.ID)
	req.NoTime = err != nil || id.Version() != 7
	if !req.NoTime {
		req.AgeUS = max(time.Since(time.Unix(id.Time().UnixTime())).Microseconds(), 0)
	}
}
