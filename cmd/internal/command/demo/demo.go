//go:build linux || darwin

package demo

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/gorun"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewDemo returns the command "cpctl demo".
func NewDemo(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "demo", Short: "Run a local three-node demo cluster",
		Long: "Run three nodes in a temporary directory, and show how the cluster handles a change, the death of\n" +
			"its leader, and a tenant that is deleted by mistake and restored from a backup. Then start a mirror,\n" +
			"the provider and a gate, and show that revoking a client's secret stops its token.\n" +
			"The nodes keep running until you press Ctrl-C, which also removes the directory.",
		Example: "  cpctl demo --once\n  cpctl demo --kill-leader-every 5s",
		Args:    cli.ExactArgs(),
	}
	var every cli.Duration
	cmd.Flags().Var(&every, "kill-leader-every", "kill and restart the leader every `DURATION`")
	cmd.Flags().Lookup("kill-leader-every").DefValue = "" // zero means off
	once := cmd.Flags().Bool("once", false, "clean up and exit after the tour, with 0 only if every step worked")
	cmd.MarkFlagsMutuallyExclusive("once", "kill-leader-every")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		env.Skimmable = true
		return runDemo(cmd.Context(), env, *once, time.Duration(every))
	}
	return cmd
}

func runDemo(ctx context.Context, env *cli.Env, once bool, every time.Duration) error {
	runtime.LockOSThread() // Linux kills the nodes when the thread that started them exits
	defer runtime.UnlockOSThread()

	d := &demo{env: env}
	words, byGoRun := gorun.Command()
	for i, word := range words {
		words[i] = store.ShellWord(word)
	}
	d.typed = strings.Join(words, " ")
	if byGoRun && !once {
		defer gorun.TakeTerminal()()
	}
	err := d.run(ctx, once, every)
	interrupted := ctx.Err() != nil && !once
	if interrupted {
		err = nil // Ctrl-C is the normal way to exit
	}

	err = errors.Join(err, d.cluster.end())
	if interrupted && err == nil {
		return errors.Join(d.printLines(""), d.text("Stopped the nodes and removed their files. In the second terminal, run:"),
			d.printLines("  "+d.env.Painter().Title("unset CPCTL_SERVER")))
	}
	return err
}

// demo runs the demo and prints its narration.
type demo struct {
	env      *cli.Env
	typed    string // the command that the user types to run cpctl
	cluster  demoCluster
	revision uint64 // revision of the last change that was printed
}

// run starts the cluster and gives the tour. Unless once is set, it then shows changes until the context ends.
func (d *demo) run(ctx context.Context, once bool, every time.Duration) error {
	if err := d.cluster.makeDir(); err != nil {
		return err
	}
	if err := d.text("Starting three nodes in %s, with the tenants acme and globex.", d.cluster.dir); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0") // for the provider, whose URL is the tenant's issuer
	if err != nil {
		return err
	}
	defer listener.Close()
	if err := d.cluster.start(ctx, "http://"+listener.Addr().String()); err != nil {
		return err
	}

	if err := d.tour(ctx, listener); err != nil || once {
		return err
	}
	d.cluster.poll() // the tour has reported its own changes
	if err := d.printNextSteps(ctx, every > 0); err != nil {
		return err
	}
	return d.follow(ctx, every)
}

// printNextSteps suggests commands for the user to try.
func (d *demo) printNextSteps(ctx context.Context, killing bool) error {
	leader, err := d.cluster.leader(ctx)
	if err != nil {
		return err
	}
	follower := d.cluster.nodes[(slices.Index(d.cluster.nodes, leader)+1)%demoNodes]
	commands := []string{
		cli.SelectServer(d.env, follower.socket()),
		d.typed + " client update web -t acme --redirect-uri https://acme.example/mine",
		d.typed + " cluster status",
		"cat " + store.ShellWord(d.cluster.mirror.clientFile()),
	}
	intro := "Try it yourself in a second terminal, in the same directory:"
	if !killing {
		intro = "Try it yourself in a second terminal in this directory, and kill the leader:"
		commands = append(commands, "kill -9 $(cat "+store.ShellWord(filepath.Join(leader.dir, "lock"))+")")
	}
	return errors.Join(
		d.printLines(""),
		d.text("%s", intro),
		d.commands(commands...),
		d.printLines("Press Ctrl-C to stop the nodes and remove their files."))
}

// pollInterval is the delay between checks of the published files. It does not affect the reported
// latencies, which come from the files' modification times.
const pollInterval = 250 * time.Millisecond

// follow prints changes until ctx is done. If the interval every is positive, it also kills the
// leader at that interval.
func (d *demo) follow(ctx context.Context, every time.Duration) error {
	c := rpc.NewClient(rpc.Options{Servers: d.cluster.servers()})
	defer c.Close()
	tick := time.Tick(pollInterval)
	var kill <-chan time.Time // stays nil if there is no interval
	for {
		if every > 0 && kill == nil {
			kill = time.After(every)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick:
			if err := d.printArrivals(d.cluster.poll()); err != nil {
				return err
			}
		case <-kill:
			kill = nil
			if err := d.cluster.killLeader(ctx, c); err != nil {
				return err
			}
		case end := <-d.cluster.ended:
			if ctx.Err() != nil {
				return nil
			}
			if !end.ready {
				return end.node.failure("did not start")
			}
			message, err := d.cluster.replace(ctx, c, end.node)
			if err := errors.Join(err, d.printLines("", message)); err != nil {
				return err
			}
		}
	}
}
