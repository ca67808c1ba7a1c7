package recovery

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewPlan returns the command "cpctl recover plan".
func NewPlan(env *cli.Env) *cobra.Command {
	var dirs []string
	var name string
	cmd := &cobra.Command{
		Use: "plan --dir DIR...", Short: "Find the best data directory to recover from",
		Long: `Compare the data directories of stopped nodes, or copies from other machines, without changing
them. For each directory, the table shows the last log entry (TERM, INDEX), the index of the Raft
snapshot (SNAPSHOT), the last index that the node served to readers (SHOWN), the state at the end
of the log (REVISION, DIGEST) and the age of the last change (AGE).

The best directory is the one with the latest log entry, because its log contains every
acknowledged change that any of the directories has. Changes that only the lost members had
cannot be determined. With --node, the plan shows what would be lost by recovering from that
node instead.

If members were reverted to older copies of their disks, no directory may have every change.
The plan then reports a "conflict" (in JSON, "forked"), and you have to choose a node.

The command tries each member's last known address for up to two seconds, and lists the nodes
that respond ("running"). If any does, "recover run" refuses to recover the cluster. The plan also
lists directories that end at the same log entry but have different states ("mismatch").

For encrypted directories, pass --unlock-file, once for each node that has its own unlock file.

In JSON output, each entry of "directories" has "dir", "node", "last_term", "last_index",
"snapshot_index", "shown_index" (0 if unknown), "revision", "digest", "state_digest",
"last_command_at", "whole" and "faults". The other fields are "best", "why", "chosen" (if --node
is not the best), "voters", "missing", "majority", "answering" (each with "node", "address" and
"generation"), "differ" (pairs of directories), "unsure", "lost" and "next" (commands to run).
Each entry of "lost" has "node", "dir", the log indexes "from" and "to", and "acknowledged" (yes,
no or unknown). With --node, "recover run" reports the plan's choice in "best" and "best_revision".

Exits with 0 if the cluster can be recovered from one of the directories, 11 if all are damaged
or belong to removed nodes, 2 if they belong to different clusters or generations or the CA has
expired, 8 if one is in use by a running node or two have unfinished recoveries, and 12 if one was
written by a newer version.`,
		Example: `  cpctl recover plan --dir /var/lib/cpctl
  cpctl recover plan --dir /srv/n1 --dir /mnt/from-n2/cpctl -o wide`,
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o, release, err := surveyDirs(env, dirs)
			if err != nil {
				return err
			}
			defer release()
			if name != "" {
				s, err := choose(o, name)
				if err != nil {
					return err
				}
				o.Choose(s)
			}
			if s := o.From(); s != nil && s.Begun == 0 {
				o.Ask(cmd.Context(), s, dial)
			}
			return showPlan(env, o)
		},
	}
	cmd.Flags().StringArrayVar(&dirs, "dir", nil, "read a stopped node's data directory `DIR` (repeatable)")
	cmd.Flags().StringVar(&name, "node", "", "plan a recovery from the node `NAME` (default: the best directory's node)")
	cmd.MarkFlagDirname("dir")
	return cmd
}

func showPlan(e *cli.Env, o *recovery.Outlook) error {
	p := planOf(o)
	var expired error
	if restartsAlone := o.Majority && o.Voters == 1; !restartsAlone { // a single node replaces its CA when it starts
		expired = checkCA(o.From(), e.CurrentTime())
	}
	if expired != nil {
		p.Next = []string{}
	}
	err := e.View(p, p.Best, func() error { return showPlanText(e, o, p) })
	for _, s := range o.All {
		warnIfNeverJoined(e, s)
	}
	sealed := missingKey(o.All)
	if o.Best == nil {
		refusal := store.Errorf(store.CodeIntegrity, "cannot recover from any of these directories")
		hint := "look for data directories on other machines or in disk backups; if there are none, create a new cluster\n" +
			"from your newest archive: cpctl restore FILE --offline --help\n" +
			"to rescue a file backup of a running node, see docs/reference/backup.md#file-level-backups"
		if sealed != nil {
			hint = keyHint(sealed)
		}
		err = refusal.WithHint("%s", hint)
	} else if err == nil && sealed != nil {
		e.Note("%s", keyHint(sealed))
	}

	return cmp.Or(err, expired)
}
