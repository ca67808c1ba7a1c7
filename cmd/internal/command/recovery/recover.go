package recovery

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// NewRecover returns the command "cpctl recover".
func NewRecover(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use: "recover", Short: "Recover a cluster that has permanently lost its quorum",
		Long: `Recover a cluster that has permanently lost a majority of its voters, because the machines
are gone or their disks are unreadable. If the voters can still be started, start them instead.

"cpctl recover plan" compares the remaining data directories, and shows which is best and what
would be lost. "cpctl recover run" makes that directory's node the only member of the cluster.
All other nodes must then rejoin with empty data directories.

Stop the nodes first: both commands reject the directory of a running node.`,
	}, NewPlan(env), NewRun(env))
}
