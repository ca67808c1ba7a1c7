package node

import (
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// An image keeps all of its documents in memory, even after they were replaced.
func TestStartupImageBecomesUnreachable(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		c.close("n1")
		initial := weak.Make(c.open("n1", false).Image())

		c.must(clientNamed("acme", "web"))
		c.agree()
		poll.Until(t, 5*time.Second, "the image of the startup is collected", func() bool {
			runtime.GC()
			return initial.Value() == nil
		})
	})
}
