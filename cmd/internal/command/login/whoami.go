package login

import (
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewWhoami returns the command "cpctl whoami".
func NewWhoami(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "whoami", Short: "Show your identity and the current cluster",
		Long: "Show your identity and the cluster that commands connect to. The identity is read from your\n" +
			"certificate, so this works offline. On a node's socket, the role is shown only if the node\n" +
			"responds. To see all settings, use \"cpctl context show\".",
		Example: "  cpctl whoami",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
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
	local := !slices.ContainsFunc(o.Servers, cli.IsRemote)
	switch {
	case o.Credentials != nil:
		item.Holder, err = cli.HolderOf(o.Credentials.CertPEM)
		if err != nil {
			return err
		}
		who = item.Holder.Identity.String()
		lines = []output.Pair{{"certificate", e.Validity(item.Holder)}}
		if trust := item.Holder.Trust; trust != "" {
			lines = append(lines, output.Pair{"trust", trust + "; its certificates are not renewed"})
		}
	case local:
		who = access.Local(strconv.Itoa(os.Getuid())).String()
	}

	return e.View(writing.Document("context", item, output.Field{"who", who}), who, func() error {
		at, err := e.ClusterName(ctx, nil)
		if err != nil {
			return err
		}
		if local {
			lines = append(lines, output.Pair{"role", socketRole(ctx, e, o)})
		}
		lines = slices.Insert(lines, 0, output.Pair{"who", who}, output.Pair{"cluster", at})
		if item.Tenant != "" {
			lines = append(lines, output.Pair{"tenant", item.Tenant})
		}
		return e.Pairs(lines)
	})
}

// socketRole describes the caller's role at the local node. If the node does not accept a request,
// the role is unknown, and socketRole prints the reason as a note.
func socketRole(ctx context.Context, e *cli.Env, o rpc.Options) string {
	ctx, cancel := e.WithTimeout(ctx)
	defer cancel()
	c := e.Dial(o)
	defer c.Close()

	_, err := c.Health(ctx, false)
	if err == nil {
		return "admin, like anyone who can open the node's socket"
	}
	reason := err.Error()
	if failure, ok := errors.AsType[*store.Error](err); ok {
		reason = strings.TrimSpace(failure.Message + "\n" + failure.Hint)
	}
	e.Note("%s", reason)
	return "unknown: no node has confirmed it"
}
