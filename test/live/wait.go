package live

import (
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/poll"
)

// Patience is how long a test waits for something that must happen. It is generous, because
// the machine may be busy.
const Patience = 2 * time.Minute

// Until is [poll.Until] with a timeout of [Patience].
func Until(t testing.TB, description string, cond func() bool) {
	t.Helper()
	poll.Until(t, Patience, description, cond)
}
