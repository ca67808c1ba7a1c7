package members

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
)

func newClusterRekey(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "rekey", Short: "Replace the cluster key and re-encrypt all secrets",
		Long: "Generate a new cluster key, distribute it to all nodes, and re-encrypt every secret with it:\n" +
			"the signing keys, the CA's private key and the cluster's own secrets. Signing keys and tokens\n" +
			"do not change, and writes continue throughout. Both cluster keys are valid until everything is\n" +
			"re-encrypted. Then all nodes delete the old key.\n\n" +
			"Every voter must be reachable to receive the key, so remove permanently lost voters first. An\n" +
			"unreachable non-voter receives the key when it returns. If the command times out or the leader\n" +
			"fails, the cluster keeps working with both keys: run the command again to continue. If a rekey\n" +
			"is already in progress, the command joins it.\n\n" +
			"Existing archives stay encrypted with the old key, and so do old log entries until the log is\n" +
			"compacted. Anyone who has them and the old cluster.key can read the private keys in them.\n" +
			"After a rekey, save a new archive and copy the new cluster.key (cpctl cluster export-key).\n" +
			"Keep the old key offline for as long as you may need the old archives, because no other key\n" +
			"decrypts them. If the old key has leaked, also revoke the signing keys (cpctl key revoke) and\n" +
			"destroy the old archives.",
		Example: "  cpctl cluster rekey",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
				return runClusterRekey(ctx, env, c)
			})
		},
	}
}

// rekeyed is the JSON output of "cluster rekey".
type rekeyed struct {
	KeyID        string   `json:"key_id"`
	RetiredKeyID string   `json:"retired_key_id"`
	Values       int      `json:"values"` // number of values encrypted with the new key
	Index        uint64   `json:"index"`
	Notes        []string `json:"notes"` // nodes that have not deleted the old key yet
}

func runClusterRekey(ctx context.Context, e *cli.Env, c cli.Cluster) error {
	var progress atomic.Value
	progress.Store("requesting a new cluster key")
	p := e.Progress(func() string { return progress.Load().(string) })
	r, err := c.Rekey(ctx, func(r *cluster.Rekeyed) { progress.Store(rekeyText(r)) })
	p.Stop()
	if err != nil {
		return err
	}
	if r.Waiting == nil {
		r.Waiting = []string{}
	}

	out := writing.Document("rekey", rekeyed{r.KeyID, r.OldKeyID, r.Values, r.Index, r.Waiting})
	if err := e.Show(out, "cluster-key/"+r.KeyID, func() error {
		return e.Line(fmt.Sprintf("cluster rekeyed: re-encrypted %s with the new key %s and retired the old key %s", output.Plural(r.Values, "secret"), r.KeyID, r.OldKeyID))
	}); err != nil {
		return err
	}

	for _, w := range r.Waiting {
		e.Note("%s; the node will delete the old key as soon as it can", w)
	}
	e.Note("back up the new cluster.key and save a new archive; keep the old key %s offline for as long as you may need older archives", r.OldKeyID)
	return nil
}

// rekeyText returns the line that shows the progress.
func rekeyText(r *cluster.Rekeyed) string {
	text := fmt.Sprintf("new cluster key %s: ", r.KeyID)
	switch {
	case len(r.Waiting) > 0:
		return text + strings.Join(r.Waiting, "; ")
	case r.Phase == "begun":
		return text + "distributing it to the nodes"
	}
	return text + output.Plural(r.Values, "secret") + " re-encrypted"
}
