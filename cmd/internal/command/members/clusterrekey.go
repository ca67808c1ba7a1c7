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
		Use: "rekey", Short: "Replace the cluster key and encrypt everything with the new one",
		Long: "Make a new cluster key, hand it to all nodes, and encrypt every secret with it: signing\n" +
			"keys, the private key of the authority, the cluster's own secrets. Signing keys\n" +
			"and tokens stay as they are, and clients can write all the time. Both keys are valid until\n" +
			"nothing is left under the old one; then all nodes forget it.\n\n" +
			"Every voter has to answer, since it needs the key. One that does not come back has to be\n" +
			"removed first. A node without a vote that is away gets the key when it is back. When time\n" +
			"is over, or the leader dies, the cluster works on with both keys: repeat the command to\n" +
			"continue. A second call while one runs joins it.\n\n" +
			"Old archives and backups stay sealed under the old key, and so does the log of before until\n" +
			"it is compacted: with them and the old cluster.key one can read the private keys of that\n" +
			"time. Make a new archive, and take a new copy of cluster.key from a node's data\n" +
			"directory. Keep the old copy, offline, for as long as an archive from before may be needed:\n" +
			"no other key opens it. If the key was stolen, revoke the signing keys, too\n" +
			"(cpctl key revoke), and destroy those archives.",
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
				return runClusterRekey(ctx, env, c)
			})
		},
	}
}

// rekeyed is the JSON of "cluster rekey".
type rekeyed struct {
	KeyID        string   `json:"key_id"`
	RetiredKeyID string   `json:"retired_key_id"`
	Values       int      `json:"values"` // sealed with the new key
	Index        uint64   `json:"index"`
	Notes        []string `json:"notes"` // nodes that have not forgotten the old key yet
}

func runClusterRekey(ctx context.Context, e *cli.Env, c cli.Cluster) error {
	var at atomic.Value
	at.Store("asking for a new cluster key")
	p := e.Progress(func() string { return at.Load().(string) })
	r, err := c.Rekey(ctx, func(r *cluster.Rekeyed) { at.Store(rekeyText(r)) })
	p.Stop()
	if err != nil {
		return err
	}
	if r.Waiting == nil {
		r.Waiting = []string{}
	}

	out := writing.Document("rekey", rekeyed{r.KeyID, r.OldKeyID, r.Values, r.Index, r.Waiting})
	if err := e.Show(out, "cluster-key/"+r.KeyID, func() error {
		return e.Line(fmt.Sprintf("cluster rekeyed: key %s, %s encrypted with it, old key %s retired", r.KeyID, output.Plural(r.Values, "value"), r.OldKeyID))
	}); err != nil {
		return err
	}

	for _, w := range r.Waiting {
		e.Note("%s; it forgets it when it can", w)
	}
	e.Note("take a new copy of cluster.key and a new archive; keep the copy of the old key %s offline as long as archives from before may be needed", r.OldKeyID)
	return nil
}

// rekeyText returns the line that shows the progress.
func rekeyText(r *cluster.Rekeyed) string {
	text := fmt.Sprintf("new cluster key %s: ", r.KeyID)
	switch {
	case len(r.Waiting) > 0:
		return text + strings.Join(r.Waiting, "; ")
	case r.Phase == "begun":
		return text + "handing it to the nodes"
	}
	return text + output.Plural(r.Values, "value") + " encrypted with it"
}
