package recovery

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// NewRecover returns the command "cpctl recover".
func NewRecover(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use: "recover", Short: "Recover a cluster that has lost its majority for good",
		Long: `Recover a cluster that has lost a majority of its voters for good: the machines are gone, or
their disks cannot be read. If they can still come back, start them instead.

"cpctl recover plan" compares the data directories that are left. It says which one is best,
and what would be lost. "cpctl recover run" makes that one the only member of the cluster.
All others are shut out: empty their data directories, and join them again.

Stop the nodes first: both commands refuse the directory of a node that runs.`,
	}, NewPlan(env), NewRun(env))
}
