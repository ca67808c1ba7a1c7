package mirror

import (
	"runtime"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/cpctl/cpctl/test/support/simnet"
)

// An image keeps all of its documents in memory, even after they were replaced.
func TestFirstImageBecomesUnreachable(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.addMember()
		m := c.start(Config{})
		s := n.accept()
		s.confirm(1)
		synctest.Wait()
		first := weak.Make(m.Status().Image)
		if first.Value() == nil {
			t.Fatal("the mirror has no image, want the one at index 1")
		}

		s.confirm(2)
		synctest.Wait()
		runtime.GC()
		if first.Value() != nil {
			t.Error("the first image is reachable after an update, want it collected")
		}
	})
}
