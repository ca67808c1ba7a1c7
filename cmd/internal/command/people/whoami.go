package people

import (
	"context"
	"os"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/access"
)

// NewWhoami returns the command "cpctl whoami".
func NewWhoami(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "whoami", Short: "Show your identity and the current cluster",
		Long: "Show your identity and the cluster that commands connect to. The identity is read from your\n" +
			"certificate, so this works offline. To see all settings, use \"cpctl context show\".",
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error { return runWhoami(cmd.Context(), env) },
	}
}

func runWhoami(ctx context.Context, e *cli.Env) error {
	o, err := e.ClientOptions()
	if err != nil {
		return err
	}
	tenant, err := e.TenantSetting()
	if err != nil {
		return err
	}
	item := contextItem{Servers: o.Servers, Tenant: tenant.Value}
	if at, err := e.ServerSetting(); err == nil && at.Source == cli.FromContext {
		item.Name = at.From
		f, err := e.Contexts()
		if err != nil {
			return err
		}
		item.Current = f.Current == item.Name
	}

	who := "no identity: there is no certificate"
	var lines []output.Pair
	switch {
	case o.Credentials != nil:
		item.Holder, err = cli.HolderOf(o.Credentials.CertPEM)
		if err != nil {
			return err
		}
		who = item.Holder.Identity.String()
		lines = []output.Pair{{"certificate", e.Validity(item.Holder)}}
	case !slices.ContainsFunc(o.Servers, cli.IsRemote):
		who = access.Local(strconv.Itoa(os.Getuid())).String()
		lines = []output.Pair{{"role", "admin, like anyone who can open the node's socket"}}
	}

	return e.View(writing.Document("context", item, output.Field{"who", who}), who, func() error {
		at, err := e.ClusterName(ctx, nil)
		if err != nil {
			return err
		}
		lines = slices.Insert(lines, 0, output.Pair{"who", who}, output.Pair{"cluster", at})
		if item.Tenant != "" {
			lines = append(lines, output.Pair{"tenant", item.Tenant})
		}
		return e.Pairs(lines)
	})
}
