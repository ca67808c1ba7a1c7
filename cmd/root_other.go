//go:build !linux

package cmd

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// Nodes, and the commands that work on their data directories, run only on Linux. This file has
// placeholders for them. All other commands are portable.

func onLinux(use, short string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short + " (needs Linux)", DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error { return cli.NeedsLinux("cpctl " + use) },
	}
}

func newNode(*cli.Env) *cobra.Command { return onLinux("node", "Run a member of the cluster") }

func newMirror(*cli.Env) *cobra.Command {
	return onLinux("mirror", "Publish the files of some tenants without joining the cluster")
}

func newDemo(*cli.Env) *cobra.Command {
	return onLinux("demo", "Run a local three-node demo cluster")
}

func newRecover(*cli.Env) *cobra.Command {
	return onLinux("recover", "Recover a cluster that has permanently lost its quorum")
}
