package recovery

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewRecover returns the command "cpctl recover".
func NewRecover(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use: "recover", Short: "Recover a cluster that has permanently lost its quorum",
		Long: `Recover a cluster that has permanently lost a majority of its voters, because the machines
are gone or their disks are unreadable. If the voters can still be started, start them instead.

"cpctl recover plan" compares the remaining data directories, and shows which is best and what
would be lost. "cpctl recover run" makes that directory's node the only member of the cluster.
For each other node, move the contents of its data directory aside, and join it again.

Stop the nodes first: both commands reject the directory of a running node.`,
	}, NewPlan(env), NewRun(env))
}

// NewRun returns the command "cpctl recover run".
func NewRun(env *cli.Env) *cobra.Command {
	var dirs []string
	var name string
	var yes bool
	cmd := &cobra.Command{
		Use: "run --dir DIR...", Short: "Recover the cluster from one data directory",
		Long: `Recover the cluster from the best data directory, or from the node given by --node.
That node becomes the cluster's only member, and the cluster's generation (a counter that
increases with each recovery) goes up by one.

Every entry in the node's log is committed, including entries that may never have been
acknowledged. Changes that only other directories have are lost, and are listed before the
confirmation prompt. The cluster keeps its ID, CA and cluster key, so certificates and contexts
stay valid. The old raft/ directory is kept next to the new one.

Stop all other members first, and never restart them with their old data. The recovered node
rejects old members, which then stop. However, old members that can reach only each other
could continue the old cluster. Move their data directories aside and join them again. Recover only
one directory: each run creates a separate cluster, and their nodes do not talk to each other.

If the recovery is interrupted, run the command again or start the node to finish it.

Unless you pass --yes, you must confirm by typing the node's name.

Exits with 8 if the directories include a majority of the voters (no recovery is needed), if
acknowledged changes would be lost, or if two directories end at the same log entry with
different states. Use --node to override these checks.

Exits with 8 regardless of flags if a node of the cluster responds within two seconds at a
member's last known address. Stop that node first, or start the stopped nodes without recovering.
The command also exits with 8 regardless of flags if the directory belongs to a node that left or
was removed, or if two directories have unfinished recoveries.`,
		Example: `  cpctl recover run --dir /srv/n1 --dir /mnt/from-n2/cpctl
  cpctl recover run --dir /var/lib/cpctl --yes`,
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o, release, err := surveyDirs(env, dirs)
			if err != nil {
				return err
			}
			defer release()
			s, err := choose(o, name)
			if err != nil {
				return err
			}
			if s.Begun == 0 { // skip the check when resuming a recovery
				o.Ask(cmd.Context(), s, dial)
			}
			if err := checkNoneRunning(o, s); err != nil {
				return err
			}

			o.Choose(s)
			return recoverFrom(cmd.Context(), env, o, s, yes)
		},
	}
	fs := cmd.Flags()
	fs.StringArrayVar(&dirs, "dir", nil, "read a stopped node's data directory `DIR` (repeatable)")
	fs.StringVar(&name, "node", "", "recover from the node `NAME` (default: the best directory's node)")
	fs.BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.MarkFlagDirname("dir")
	return cmd
}

// runDocument is the JSON output of "recover run".
type runDocument struct {
	FormatVersion string     `json:"format_version"`
	Kind          string     `json:"kind"` // always "recovery"
	ClusterID     string     `json:"cluster_id"`
	Generation    uint64     `json:"generation"`
	Recovery      string     `json:"recovery"`
	Node          string     `json:"node"`
	NodeID        string     `json:"node_id"`
	Dir           string     `json:"dir"`
	Revision      uint64     `json:"revision"`
	Index         uint64     `json:"index"`
	Unsure        int        `json:"unsure"`
	Best          string     `json:"best,omitempty"`          // the most up-to-date directory, if another one was chosen
	BestRevision  uint64     `json:"best_revision,omitempty"` // revision in that directory
	Lost          []planLoss `json:"lost,omitzero"`           // log entries that only other directories have; unknown if Resumed
	Aside         string     `json:"aside"`
	Behind        []string   `json:"behind"`
	Resumed       bool       `json:"resumed"` // an earlier run had begun the recovery
	Next          string     `json:"next"`
}

func recoverFrom(ctx context.Context, e *cli.Env, o *recovery.Outlook, s *recovery.Survivor, yes bool) error {
	if err := checkCA(s, e.CurrentTime()); err != nil {
		return err
	}
	warnIfNeverJoined(e, s)
	action := fmt.Sprintf("make %s (%s) the only member of its cluster", s.Name, s.Dir)
	warning := "all other members will be removed: stop them first, and never restart them with their old data"
	lost := lossDescriptions(o)
	if s.Begun == 0 { // a resumed recovery has already been confirmed
		for _, l := range lost {
			warning += "\nlost: " + output.Clean(l)
		}
		if err := e.Ask(ctx, yes, cli.Question{What: action, Warning: warning, Type: s.Name, Local: true}); err != nil {
			return err
		}
	}

	cli.RestrictUmask(e)
	r, err := s.Recover(e.CurrentTime())
	if err != nil {
		return err
	}

	if target, err := os.Readlink(r.Aside); err == nil {
		cli.Warn(e, cli.EvenIfQuiet, "raft/ was a symbolic link to %s, but the new raft/ is a directory in %s", target, s.Dir)
	}
	if len(r.Behind) > 0 {
		cli.Warn(e, cli.EvenIfQuiet, "stop the servers that read the files of the old members: they get no more revocations, and --wait-all no longer covers them")
	}

	message := fmt.Sprintf("generation %d, recovery %s; excluded members: %s", r.Generation, r.Recovery, cmp.Or(strings.Join(r.Behind, ", "), "none"))
	for _, l := range lost {
		message += "; lost: " + l
	}

	RecordOffline(e, s.Dir, r.Name, audit.Event{Type: "recover", Target: "node/" + r.Name, Index: r.Index, Revision: r.Revision, Message: message})
	out := runDocument{FormatVersion: store.FormatVersion, Kind: "recovery", ClusterID: r.ClusterID, Generation: r.Generation, Recovery: r.Recovery,
		Node: r.Name, NodeID: r.NodeID, Dir: s.Dir, Revision: r.Revision, Index: r.Index, Unsure: r.Unsure, Aside: r.Aside, Behind: r.Behind, Resumed: r.Resumed,
		Next: startCommand(s)}
	if !r.Resumed {
		out.Lost = lossesOf(o)
	}
	if o.Chosen != nil {
		out.Best, out.BestRevision = o.Best.Dir, o.Best.Image.Revision()
	}

	e.Note("repeat recent revocations before you run the command in \"next\", which opens the node's usual port; " +
		"see docs/reference/recovery.md#recover-from-a-lost-majority")
	return e.Show(out, "node/"+r.Name, func() error { return showRecovered(e, &out, lost) })
}

func showRecovered(e *cli.Env, r *runDocument, lost []string) error {
	result := "recovered"
	if r.Resumed {
		result = "recovered (finished an interrupted recovery)"
	}
	if err := e.Line(fmt.Sprintf("cluster/%s %s", r.ClusterID, result)); err != nil {
		return err
	}

	kept := fmt.Sprintf("all log entries, up to index %d", r.Index)
	if r.Unsure > 0 {
		kept += "; " + unsureText(r.Unsure)
	}

	lines := []output.Pair{
		{"generation", r.Generation},
		{"member", r.Node + " (the only member)"},
		{"revision", r.Revision},
		{"kept", kept},
	}
	lines = append(lines, repeatKey("lost", lost)...)
	lines = append(lines, output.Pair{"old data", r.Aside})
	if len(r.Behind) > 0 {
		lines = append(lines, output.Pair{"old members", strings.Join(r.Behind, ", ") + ": never restart these nodes with their old data; move their data directories aside and join them again"})
	}

	return e.Pairs(append(lines, output.Pair{"next", r.Next}))
}
