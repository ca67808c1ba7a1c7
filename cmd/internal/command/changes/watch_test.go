package changes

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// failingState is a cluster whose State calls return the given errors, one after the other.
type failingState struct {
	cli.Cluster
	errs []error
}

func (c *failingState) State(context.Context, cluster.StateRequest) (*cluster.StateAnswer, error) {
	err := c.errs[0]
	c.errs = c.errs[1:]
	return nil, err
}

// A watch outlasts an election that interrupts its reset, and a rejection keeps its exit code.
func TestWatchRetriesAnInterruptedReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := clitest.NewWorld()
		c := &failingState{Cluster: w.Fake, errs: []error{
			store.Errorf(store.CodeUnavailable, "no leader"),
			store.Errorf(store.CodeDenied, "access denied"),
		}}
		dial := func(e *cli.Env) { e.Dial = func(rpc.Options) cli.Cluster { return c } }

		w.With(dial, "watch", "-q", "--state", filepath.Join(t.TempDir(), "seen")).Want(t, 7, "", "cpctl: access denied\n")
	})
}
