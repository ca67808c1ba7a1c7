//go:build !linux && !darwin

package cmd

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/store"
)

// Nodes, and the commands that work on their data directories, run only on Linux and macOS. This
// file has placeholders for them. All other commands are portable.

func onLinux(use, short string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short + " (needs Linux or macOS)", DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error { return cli.NeedsLinux("cpctl " + use) },
	}
}

func newNode(*cli.Env) *cobra.Command { return onLinux("node", "Run a member of the cluster") }

func newMirror(*cli.Env) *cobra.Command {
	return onLinux("mirror", "Publish the files of some tenants without joining the cluster")
}

func newGate(*cli.Env) *cobra.Command {
	return onLinux("gate", "Protect an API, and refuse tokens as soon as you revoke their access")
}

func newDev(*cli.Env) *cobra.Command {
	cmd := onLinux("dev", "Issue tokens for development and tests, from one process")
	cmd.RunE = func(*cobra.Command, []string) error {
		return store.Errorf(store.CodeRefused, "cpctl dev requires Linux or macOS").
			WithHint("on Windows, run it in WSL 2\nor build the image with packaging/build image, and run it: docker run --pull never --rm -p 127.0.0.1:8080:8080 ghcr.io/cpctl/cpctl dev --listen :8080 --url http://127.0.0.1:8080")
	}
	return cmd
}

func newDemo(*cli.Env) *cobra.Command {
	return onLinux("demo", "Run a local three-node demo cluster")
}

func newRecover(*cli.Env) *cobra.Command {
	return onLinux("recover", "Recover a cluster that has permanently lost its quorum")
}
