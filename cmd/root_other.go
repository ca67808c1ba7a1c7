//go:build !linux

package cmd

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// Nodes run on Linux alone, and so does what works on their directories. All other commands
// are the same here.

func onLinux(use, short string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short + " (needs Linux)", DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error { return cli.NeedsLinux("cpctl " + use) },
	}
}

func newNode(*cli.Env) *cobra.Command { return onLinux("node", "Run a member of the cluster") }

func newDemo(*cli.Env) *cobra.Command {
	return onLinux("demo", "Run a cluster of three nodes to play with")
}

func newRecover(*cli.Env) *cobra.Command {
	return onLinux("recover", "Recover a cluster that has lost its majority for good")
}
