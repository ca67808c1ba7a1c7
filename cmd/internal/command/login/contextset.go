package login

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/files/config"
	"github.com/cpctl/cpctl/pkg/store"
)

func newContextSet(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "set [NAME]", Short: "Change the servers or the default tenant of a context",
		Long: "Change the current context, or the context NAME. --server replaces its addresses, and --tenant\n" +
			"replaces its default tenant. --tenant \"\" removes the default.\n\n" +
			"The command keeps the certificate, and does not contact a server.",
		Example: "  cpctl context set prod --server 10.0.0.4:7700,10.0.0.5:7700\n  cpctl context set -t acme",
		Args:    cli.AtMostArgs(1), ValidArgsFunction: CompleteContexts(env, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				env.Flags.Context = args[0]
			}
			return runContextSet(cmd.Context(), env)
		},
	}
}

func runContextSet(ctx context.Context, e *cli.Env) error {
	servers, err := checkContextChanges(e)
	if err != nil {
		return err
	}
	selected, err := e.CurrentContext()
	if err != nil {
		return err
	}
	if selected == nil {
		return cli.Usagef("there is no current context").WithHint("name the context to change; see: cpctl context list")
	}

	var item contextItem
	outcome := " unchanged"
	err = e.UpdateContexts(ctx, func(f *config.File) error {
		c, err := cli.FindContext(f, selected.Name)
		if err != nil {
			return err
		}
		before := *c
		if servers != nil {
			c.Servers = servers
		}
		if e.Flags.TenantGiven {
			c.Tenant = e.Flags.Tenant
		}
		if c.Tenant != before.Tenant || !slices.Equal(c.Servers, before.Servers) {
			outcome = " updated"
		}
		item = itemOf(f, c)
		return nil
	})
	if err != nil {
		return err
	}
	if item.Current {
		e.NoteOverrides(config.Context{Servers: item.Servers, Tenant: item.Tenant})
	}
	name := cli.ContextName(item.Name)
	return e.Show(writing.Document("context", item), name, func() error { return e.Line(name + outcome) })
}

// checkContextChanges validates the flags of "context set", and returns the new servers or nil.
// Environment variables do not count, so that a forgotten CPCTL_SERVER is not saved.
func checkContextChanges(e *cli.Env) (servers []string, err error) {
	for _, flag := range []string{"ca", "cert", "key"} {
		if e.GivenFlag(flag).Source == cli.FromFlag {
			return nil, cli.Usagef("context set does not accept --%s", flag).WithHint("to replace the credentials, log in again: cpctl login --help")
		}
	}
	if server := e.GivenFlag("server"); server.Source == cli.FromFlag {
		servers = cli.SplitServers(server.Value)
	}
	if servers == nil && !e.Flags.TenantGiven {
		return nil, cli.Usagef("nothing to change").WithHint("pass --server ADDRESS or --tenant SLUG")
	}

	for _, s := range servers {
		if err := cli.CheckServer("--server", s); err != nil {
			return nil, err
		}
	}
	if e.Flags.TenantGiven && e.Flags.Tenant != "" {
		if err := store.CheckSlug(e.Flags.Tenant); err != nil {
			return nil, cli.Usagef("--tenant: %v", err)
		}
	}
	return servers, nil
}
