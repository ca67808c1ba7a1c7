// Package members implements "cpctl cluster", which inspects and manages the cluster and its members. Each
// subcommand has its own file.
package members

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// NewCluster returns the command "cpctl cluster".
func NewCluster(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "Inspect and manage the cluster and its members"}
	addGroup := func(title string, verbs ...*cobra.Command) {
		cmd.AddGroup(&cobra.Group{ID: title, Title: title})
		for _, verb := range verbs {
			verb.GroupID = title
		}
		cli.Group(cmd, verbs...)
	}
	addGroup("Inspect the cluster", newClusterStatus(env), newClusterHealth(env), newClusterMembers(env), newClusterMirrors(env), newClusterCheck(env))
	addGroup("Change the members", newClusterRemove(env), newClusterLeave(env), newClusterTransfer(env), newClusterPromote(env), newClusterAutoremove(env),
		newClusterDismiss(env))
	addGroup("Secure the cluster", newClusterExportKey(env), newClusterRekey(env), newRotateCA(env), newClusterPolicy(env))
	return cmd
}

// recoverHint is shown when no majority of the voters is reachable.
const recoverHint = "if a majority of the voters is permanently lost, see: cpctl recover plan --help"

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
