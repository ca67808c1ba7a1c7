package members

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/pki"
)

func newClusterExportKey(env *cli.Env) *cobra.Command {
	var to cli.PrivateOut
	cmd := &cobra.Command{
		Use: "export-key", Short: "Export the cluster key for safekeeping",
		Long: "Write the cluster key in plaintext to a file that only you can read (--out), to a pipe (--out -)\n" +
			"or to an open file descriptor (--fd). The result works with --cluster-key-file, and needs no\n" +
			"unlock file. Anyone who has it can decrypt the private keys in archives and data directories.\n" +
			"Never use --out - in the main command of a container or service, because its output goes to a log.\n\n" +
			"If FILE already holds another key, the command first copies that key to FILE.KEYID, because earlier\n" +
			"archives may need it.\n\n" +
			"The command works only through a node's socket, and the node records the export in its audit\n" +
			"log. It needs no leader. During a rekey, the result contains the old and the new key.",
		Example: "  cpctl cluster export-key --out /safe/cluster.key\n  cpctl cluster export-key --out - | gpg --encrypt --recipient ana >\"cluster-$(date +%s).key.gpg\"",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if to.Path == "-" {
				err = cli.CheckPrivateStdout(env)
			} else {
				err = to.BeginFile(env, recognizeClusterKey)
			}
			if err != nil { // do not export a key that cannot be written
				return err
			}
			defer to.Discard()
			return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
				return runClusterExportKey(ctx, env, c, &to)
			})
		},
	}
	cmd.Flags().StringVar(&to.Path, "out", "", "write the key to `FILE` atomically, with mode 0600; symlinks are not followed; - for stdout")
	cmd.Flags().StringVar(&to.FD, "fd", "", "write the key to the open file descriptor `N` (3 or higher)")
	cli.AddForce(cmd, "out")
	cmd.MarkFlagsMutuallyExclusive("out", "fd")
	return cmd
}

// clusterKeyExport is the JSON output of "cluster export-key". It does not include the key.
type clusterKeyExport struct {
	KeyIDs []string `json:"key_ids"` // two during a rekey
	Out    string   `json:"out"`     // the file, or fd:N
}

func runClusterExportKey(ctx context.Context, e *cli.Env, c cli.Cluster, to *cli.PrivateOut) error {
	r, err := c.ExportClusterKey(ctx)
	if err != nil {
		return err
	}
	defer r.Wipe()

	ring, err := pki.ParseKeyring(r.Key)
	if err != nil {
		return err
	}
	if to.Path == "-" {
		_, err = e.Out.Write(r.Key)
	} else if err = keepReplacedKey(e, to.Path, ring); err == nil {
		err = to.Write(r.Key)
	}
	if err != nil {
		return fmt.Errorf("the export was logged, but the key could not be written: %w", err)
	}
	if to.Path == "-" { // stdout has only the key, in every output format
		e.Note("cluster key %s exported to stdout", ring.IDs())
		return nil
	}

	result := clusterKeyExport{Out: to.Name()}
	for _, key := range ring.Keys() {
		result.KeyIDs = append(result.KeyIDs, key.ID())
	}
	return e.Show(writing.Document("cluster_key_export", result), "cluster-key/"+ring.First().ID(), func() error {
		return e.Line(fmt.Sprintf("cluster key %s exported to %s", ring.IDs(), to.Name()))
	})
}

// recognizeClusterKey accepts any cluster key, because [keepReplacedKey] keeps one that differs.
func recognizeClusterKey(start []byte) (string, error) {
	if _, err := pki.ParseKeyring(start); err != nil { // it may be an encrypted or edited key, or an unlock file
		return "is not an exported cluster key", nil
	}
	return "", nil
}

// maxReplacedFile limits the size of a file that is read as a key. A key file is much smaller.
const maxReplacedFile = 1 << 20

// keepReplacedKey copies the file at path if it has a cluster key that exported lacks.
func keepReplacedKey(e *cli.Env, path string, exported pki.Keyring) error {
	content, _ := cli.ReadExisting(path, maxReplacedFile) // without --force, an unreadable file has been refused
	defer clear(content)
	old, err := pki.ParseKeyring(content)
	if err != nil {
		return nil
	}
	i := slices.IndexFunc(old.Keys(), func(k pki.ClusterKey) bool { return !slices.Contains(exported.Keys(), k) })
	if i < 0 {
		return nil
	}

	id := old.Keys()[i].ID()
	kept, err := saveWithoutReplacing(path+"."+id, content)
	if err == nil {
		cli.Warn(e, cli.EvenIfQuiet, "%s had cluster key %s, which earlier archives may need; it is kept as %s", path, id, kept)
	}
	return err
}

// saveWithoutReplacing saves content as name, or as name.2 and so on if that file has other content. It
// returns the name that it used.
func saveWithoutReplacing(name string, content []byte) (string, error) {
	path := name
	for n := 2; ; n++ {
		existing, err := cli.ReadExisting(path, maxReplacedFile)
		if errors.Is(err, fs.ErrNotExist) || bytes.Equal(existing, content) {
			return path, cli.SaveFile(path, content)
		}
		if err != nil {
			return "", err
		}
		path = fmt.Sprintf("%s.%d", name, n)
	}
}
