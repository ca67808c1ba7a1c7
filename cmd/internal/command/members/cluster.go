// Package members has the commands about the members of the cluster, and about the certificates and
// tokens with which they and people come in. Each verb of "cpctl cluster" has a file.
package members

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// NewCluster makes the command "cluster".
func NewCluster(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{Use: "cluster", Short: "The members of the cluster and their state"},
		newClusterStatus(env), newClusterMembers(env), newClusterHealth(env), newClusterCheck(env),
		newClusterRemove(env), newClusterPromote(env), newClusterLeave(env), newClusterAutoremove(env),
		newClusterPolicy(env), newClusterTransfer(env), newClusterRekey(env), newRotateCA(env))
}

// recoverHint is the hint for a majority that is lost for good.
const recoverHint = "if a majority of the voters is lost for good: cpctl recover plan --help"

func completeMembers(env *cli.Env) cli.Completer {
	return func(cmd *cobra.Command, args []string, to string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 || env.CompleteFlags(cmd) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return cli.CompleteFromServer(env, cmd, args, to, func(ctx context.Context, c cli.Cluster) ([]string, error) {
			st, err := c.Status(ctx)
			if err != nil {
				return nil, err
			}

			var names []string
			for _, n := range st.Nodes {
				names = append(names, n.Name)
			}
			return names, nil
		}), cobra.ShellCompDirectiveNoFileComp
	}
}
