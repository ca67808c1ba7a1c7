// Package reading implements the flags that read commands share, such as --stale, --from and
// --sort.
package reading

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// Flags are the flags of every command that reads the state.
type Flags struct{ cluster.ReadOptions }

// NewFlags adds the flags to a command.
func NewFlags(cmd *cobra.Command) *Flags {
	r := new(Flags)
	cmd.Flags().BoolVar(&r.Stale, "stale", false, "read the node's local state, which may be out of date; works without a leader")
	cmd.Flags().Var((*cli.Count)(&r.MinIndex), "min-index", "wait until the node has applied log index `N`")
	return r
}

// NoteAge prints a note about the age of a stale read.
func NoteAge(e *cli.Env, r *Flags, info cluster.ReadInfo) {
	if !r.Stale {
		return
	}

	who := cmp.Or(info.Node, "the node")
	if info.AgeMS < 0 {
		e.Note("stale read at index %d; %s has not heard from a leader since it started", info.Index, who)
		return
	}

	e.Note("stale read at index %d; %s last heard from a leader %s ago", info.Index, who,
		time.Duration(info.AgeMS)*time.Millisecond)
}
