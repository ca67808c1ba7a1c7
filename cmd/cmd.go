// Package cmd assembles the cpctl command line: the root command, help, shell completion,
// the version command, and the generators of the manual. Start reading at root.go, which
// lists every top-level command.
//
// The commands themselves are in cmd/internal/command, one package per group:
//
//	documents  tenant, client, scope, explain, schema
//	keys       key
//	apply      apply, diff, export, import, lint
//	changes    history, undo, watch, request
//	members    cluster, token, cert, trust
//	login      login, logout, context, whoami
//	archive    snapshot, restore
//	recovery   recover
//	audit      audit
//	demo       demo, bench
//	node       node, with its HTTP API and its backups
//	tokens     mirror, gate, dev, session, tenant access, and the command line of cpctl-provider
//
// The other packages in cmd/internal are shared by the commands: cli has settings,
// credentials and exit codes, reading and writing have common flags and responses, output
// prints, and clitest has the fake cluster for tests.
//
// Commands do not validate documents; the leader does. They reach it through package rpc.
package cmd

//go:generate go run .. docs ..

import (
	"cmp"
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/misuse"
	"github.com/cpctl/cpctl/internal/base/ctrlc"
	"github.com/cpctl/cpctl/internal/base/logbuffer"
)

// Env is the environment of a command.
type Env = cli.Env

// Cluster is the set of client methods that the commands use.
type Cluster = cli.Cluster

// System returns the environment of this process. In it, the commands that write a data directory, such
// as "node" and "mirror", set the umask to 077. In any other environment, they leave the umask unchanged.
func System() *Env { return cli.System() }

// Main runs one command line and returns its exit code. The first SIGINT, SIGTERM or
// SIGHUP cancels the command's context so that it can clean up. A second signal terminates
// the process, except that a server ignores a repeated SIGTERM within a second of the first.
func Main(env *Env, args []string) int {
	ctx, stop := cli.SignalContext(cancelSignals()...)
	defer stop()
	e := env.Begin(args)
	code := execute(ctx, e)
	if pressed := stop(); pressed && !cli.IsServer(e) { // Ctrl-C is the normal way to stop a server
		ctrlc.Record()
	}
	return code
}

// Run is like [Main], but does not handle SIGINT or SIGTERM. Canceling ctx interrupts the command.
// The commands "node" and "mirror" still handle SIGHUP, and replace the default logger.
func Run(ctx context.Context, env *Env, args []string) int { return execute(ctx, env.Begin(args)) }

// execute runs the command line of one invocation.
func execute(ctx context.Context, e *Env) int {
	root := newRoot(e)
	root.SetArgs(e.Args)
	if cmd, _, _ := root.Find(e.Args); cli.IsService(cmd) { // before parsing, because a wrong flag is an error too
		e.Err = logbuffer.ForJournal(e.Err)
	}

	cmd, err := root.ExecuteContextC(ctx)
	err = cmp.Or(err, e.HelpError)
	return e.End(ctx, misuse.ExplainSingleDash(e, cmd, err))
}

// cancelSignals returns the signals that cancel a command. It omits SIGHUP if that signal is
// ignored, as it is under nohup.
func cancelSignals() []os.Signal {
	ending := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		ending = append(ending, syscall.SIGHUP)
	}
	return ending
}
