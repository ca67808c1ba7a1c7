//go:build linux || darwin

package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/gorun"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewDemo returns the command "cpctl demo".
func NewDemo(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "demo", Short: "Run a local three-node demo cluster",
		Long: "Run three nodes and a mirror in a temporary directory, with two sample tenants. Change a\n" +
			"client, and show the change as it reaches the published files of each node and of the mirror.\n" +
			"Then get a token, revoke the client's secret, and show that a gate refuses that token at once.\n" +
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
	err := d.show(ctx, once, every)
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

// arrival is a change that has appeared in the published file of a node or the mirror.
type arrival struct {
	node     string
	revision uint64
	took     time.Duration // time from the leader accepting the change until the file was written
	line     string        // first new line in the file
}

// show starts the cluster, changes a client and revokes a secret. Unless once is set, it then shows
// changes until the context ends.
func (d *demo) show(ctx context.Context, once bool, every time.Duration) error {
	if err := d.cluster.makeDir(); err != nil {
		return err
	}
	if err := d.text("Starting three nodes, a mirror, the provider and a gate in %s.", d.cluster.dir); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	if err := d.cluster.start(ctx, "http://"+listener.Addr().String()); err != nil {
		return err
	}

	if err := d.change(ctx); err != nil {
		return err
	}
	if err := d.revokeSecret(ctx, listener); err != nil || once {
		return err
	}
	if err := d.printNextSteps(every > 0); err != nil {
		return err
	}
	return d.follow(ctx, every)
}

// change changes a client and shows the change in the files of all nodes and the mirror.
func (d *demo) change(ctx context.Context) error {
	args := []string{"client", "update", "web", "-t", "acme", "--redirect-uri", "https://acme.example/new"}
	if err := errors.Join(
		d.printLines(""),
		d.text("A change reaches every node, and the mirror publishes it as a file:"),
		d.commands(d.typed+" "+strings.Join(args, " "))); err != nil {
		return err
	}

	d.cluster.poll() // record the files before the change
	if _, err := d.cluster.run(ctx, append(args, "--wait")...); err != nil {
		return err
	}
	arrivals := d.cluster.poll()
	if len(arrivals) != demoProcesses {
		return fmt.Errorf("the change reached only %d of %d nodes and mirrors", len(arrivals), demoProcesses)
	}
	return d.printArrivals(arrivals)
}

// printNextSteps suggests commands for the user to try.
func (d *demo) printNextSteps(killing bool) error {
	leader, last := d.cluster.nodes[0], d.cluster.nodes[demoNodes-1]
	commands := []string{
		"export CPCTL_SERVER=" + store.ShellWord(last.socket()),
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
				return end.node.notStarted()
			}
			message, err := d.cluster.replace(ctx, c, end.node)
			if err := errors.Join(err, d.printLines("", message)); err != nil {
				return err
			}
		}
	}
}

// printArrivals prints a line for each arrival. An empty line separates different changes.
func (d *demo) printArrivals(arrivals []arrival) (err error) {
	for _, a := range arrivals {
		line := fmt.Sprintf("  %-6s %6d ms   %s", a.node, a.took.Milliseconds(), d.env.Painter().Color(output.Green, output.Clean(a.line)))
		if d.revision != 0 && d.revision != a.revision {
			line = "\n" + line
		}
		d.revision = a.revision
		err = errors.Join(err, d.printLines(line))
	}
	return err
}

// text prints a paragraph in lines that fit the terminal.
func (d *demo) text(format string, args ...any) error {
	width := 78
	if columns := d.env.Width(); columns > 0 {
		width = min(width, columns)
	}
	return d.printLines(output.Wrap(output.Clean(fmt.Sprintf(format, args...)), width)...)
}

// commands prints commands, each on one line so that it can be copied.
func (d *demo) commands(lines ...string) error {
	for i, line := range lines {
		lines[i] = "  " + d.env.Painter().Title(output.Clean(line))
	}
	return d.printLines(lines...)
}

func (d *demo) printLines(lines ...string) error {
	_, err := fmt.Fprintln(d.env.Out, strings.Join(lines, "\n"))
	return err
}

// firstNewLine compares two versions of a file and returns the first line that only the new version
// has.
func firstNewLine(before, after []byte) string {
	old := map[string]bool{}
	for line := range bytes.Lines(before) {
		old[trimLine(line)] = true
	}
	for line := range bytes.Lines(after) {
		if s := trimLine(line); !old[s] {
			return s
		}
	}
	return ""
}

// trimLine strips the indentation and trailing comma from a line of JSON.
func trimLine(line []byte) string { return strings.TrimSuffix(strings.TrimSpace(string(line)), ",") }
