package members

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newClusterCheck(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "check", SuggestFor: []string{"doctor"}, Short: "Check and repair the files of every member",
		Long: `Check the files of every member. Each member compares its published files (data/) with its
state, and verifies the checksums of its log, Raft snapshots, marker files and keys. State digests
are compared between members.

Exits with 0 if everything is intact, 11 if there are problems, and 10 if no problem was found
but a member did not respond.

With --repair, each member rewrites published files from its state and replaces damaged or
deleted snapshots and marker files. If a member's state differs from the majority's, the member
serves no requests until --repair copies the correct state from another member. A damaged
log, key or certificate cannot be repaired: the error explains how to restore that member.

In JSON output, each node has a "drift" field. It is null, or contains the log index at which
the states were compared, the node's own digest, the majority's digest ("right", empty if there
is no majority), and whether a repair was requested ("repair"). A requested repair continues
automatically.

If a node's clock was set to the future, the cluster time stays ahead. --repair resets the
cluster time once the clocks are correct. This takes ten seconds, during which writes are
rejected.`,
		Example: "  cpctl cluster check\n  cpctl cluster check --repair",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	var args cluster.CheckRequest
	cmd.Flags().BoolVar(&args.Repair, "repair", false, "repair problems where possible")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return runClusterCheck(ctx, env, c, args)
		})
	}
	return cmd
}

func runClusterCheck(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.CheckRequest) error {
	p := e.Progress(func() string { return "checking" })
	r, err := c.Check(ctx, args)
	p.Stop()
	if err != nil {
		return err
	}
	if r.Nodes == nil {
		r.Nodes = []cluster.NodeCheck{}
	}

	showErr := showCheck(e, r)
	if err := checkResult(r); err != nil { // takes precedence over an output error, such as a closed pipe
		return err
	}
	return showErr
}

// showCheck prints a line for each intact member, followed by a table of problems. With -o name it
// prints only the members that have problems or were not checked.
func showCheck(e *cli.Env, r *cluster.CheckReport) error {
	switch e.Flags.Output {
	case output.FormatJSON, output.FormatYAML:
		return e.Document(r)
	case output.FormatName:
		for _, n := range r.Nodes {
			if n.Checked && len(n.Faults) == 0 {
				continue
			}
			if err := e.Line("node/" + n.Name); err != nil {
				return err
			}
		}
		return nil
	}

	e.Skimmable = true
	t := output.Table{Titles: []string{"NODE", "PATH", "PROBLEM"}}
	for _, n := range r.Nodes {
		if !n.Checked {
			t.Rows = append(t.Rows, []string{n.Name, "", "not checked: " + n.Reason})
		}
		for _, f := range n.Faults {
			problem := f.Problem
			if f.Repaired {
				problem += ", repaired"
			}
			t.Rows = append(t.Rows, []string{n.Name, f.Path, problem})
		}

		if n.Checked && len(n.Faults) == 0 {
			if err := e.Line(fmt.Sprintf("node/%s intact, index %d", n.Name, n.Index)); err != nil {
				return err
			}
		}
	}

	if len(t.Rows) == 0 {
		return nil
	}

	return e.Table(t)
}

// checkResult returns an error if the report shows damage or an unchecked member. Damage takes
// precedence.
func checkResult(r *cluster.CheckReport) error {
	faults := 0
	damaged := 0
	firstUnchecked := ""
	hint := ""
	voters, unchecked := 0, 0
	for _, n := range r.Nodes {
		if n.Voter {
			voters++
		}
		if !n.Checked {
			firstUnchecked = cmp.Or(firstUnchecked, n.Name)
			if n.Voter {
				unchecked++
			}
		}
		left := 0
		for _, f := range n.Faults {
			if !f.Repaired {
				left++
			}
		}

		if left > 0 {
			faults, damaged = faults+left, damaged+1
			if hint == "" && n.Hint != "" {
				hint = "node " + n.Name + ": " + n.Hint
			}
		}
	}

	switch {
	case faults > 0:
		if hint == "" && !r.Repair {
			hint = "repair with: cpctl cluster check --repair"
		}
		return store.Errorf(store.CodeIntegrity, "found %s on %d of %s", output.Plural(faults, "problem"), damaged, output.Plural(len(r.Nodes), "node")).WithHint("%s", hint)
	case firstUnchecked != "":
		hint = "see: cpctl cluster status"
		if unchecked > 0 && 2*unchecked >= voters {
			hint += "\n" + recoverHint
		}
		return store.Errorf(store.CodeUnavailable, "node %q was not checked", firstUnchecked).WithHint("%s", hint)
	}

	return nil
}
