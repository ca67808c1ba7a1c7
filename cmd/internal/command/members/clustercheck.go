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
		Use: "check", Short: "Check the files of every member, and repair them",
		Long: `Has every member compare the files below its data/ with the state, and its log,
snapshots, markers and keys with their checksums; digests are compared between members.
Exit 0 if all is as it should be, 11 if not, 10 if all is well but a member did not answer.

With --repair each member writes files again from its state, and replaces damaged
snapshots and markers. A member whose state is not that of the majority of voters,
which answers nothing until then, takes the state of one that has it. A damaged log,
key or certificate cannot be repaired: the message says how such a member comes back.

In JSON each node has "drift": null, or the log index at which states were compared,
the digest of its own, that of the majority ("right", "" if there is none), and
whether a repair was asked for, which then continues automatically ("repair").

The time of the cluster is ahead after a clock was. A repair sets it back if the clocks are
right now. That takes ten seconds, in which changes are refused.`,
		Example: "  cpctl cluster check\n  cpctl cluster check --repair",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	var args cluster.CheckRequest
	cmd.Flags().BoolVar(&args.Repair, "repair", false, "put right what can be")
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

	shown := showCheck(e, r)
	if err := checkResult(r); err != nil { // for readers of the report, or of its beginning
		return err
	}
	return shown
}

// showCheck prints a line for each member without faults, and then a table of the
// faults. With -o name it prints the members with faults.
func showCheck(e *cli.Env, r *cluster.CheckReport) error {
	switch e.Flags.Output {
	case cli.FormatJSON, cli.FormatYAML:
		return e.Document(r)
	case cli.FormatName:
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

// checkResult returns the error for the result of a check. Damage is more important
// than a member that does not answer.
func checkResult(r *cluster.CheckReport) error {
	faults := 0
	damaged := 0
	silent := ""
	hint := ""
	voters, unchecked := 0, 0
	for _, n := range r.Nodes {
		if n.Voter {
			voters++
		}
		if !n.Checked {
			silent = cmp.Or(silent, n.Name)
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
			hint = "put them right with: cpctl cluster check --repair"
		}
		return store.Errorf(store.CodeIntegrity, "%s on %d of %s", output.Plural(faults, "fault"), damaged, output.Plural(len(r.Nodes), "node")).WithHint("%s", hint)
	case silent != "":
		hint = "see: cpctl cluster status"
		if unchecked > 0 && 2*unchecked >= voters {
			hint += "\n" + recoverHint
		}
		return store.Errorf(store.CodeUnavailable, "node %q was not checked", silent).WithHint("%s", hint)
	}

	return nil
}
