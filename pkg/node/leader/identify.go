package leader

import (
	"crypto/rand"
	"time"
	"uuid"

	"github.com/cpctl/cpctl/internal/base/uuidv7"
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
		req.ID = uuid.NewV7().String()
		return
	}

	req.Again = true
	createdAt, hasTime := uuidv7.Time(req.ID)
	req.NoTime = !hasTime
	if hasTime {
		req.AgeUS = max(time.Since(createdAt).Microseconds(), 0)
	}
}
