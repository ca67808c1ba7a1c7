//go:build linux || darwin

package cmd

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/demo"
	"github.com/cpctl/cpctl/cmd/internal/command/node"
	"github.com/cpctl/cpctl/cmd/internal/command/recovery"
	"github.com/cpctl/cpctl/cmd/internal/command/tokens"
	"github.com/cpctl/cpctl/cmd/internal/command/tokens/dev"
)

// These commands need Linux or macOS. root_other.go has their placeholders for other systems.

func newNode(env *cli.Env) *cobra.Command { return node.NewNode(env, versionText) }

func newMirror(env *cli.Env) *cobra.Command { return tokens.NewMirror(env, versionText) }

func newGate(env *cli.Env) *cobra.Command { return tokens.NewGate(env, versionText) }

func newDev(env *cli.Env) *cobra.Command { return dev.NewDev(env, versionText) }

func newDemo(env *cli.Env) *cobra.Command { return demo.NewDemo(env) }

func newRecover(env *cli.Env) *cobra.Command { return recovery.NewRecover(env) }
