package archive

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// offlineFlags are the flags of "restore --offline".
type offlineFlags struct {
	on   bool
	name string
}

const (
	offlineHelp = `With --offline no cluster is asked: the archive becomes a new cluster, of one node, in an
empty --data-dir, which "cpctl node" then starts. It has the tenants, clients, scopes and
keys of the archive, and continues from its revision. Its id, its authority and its members
are new, so people and nodes get new certificates (cpctl token create). The signing keys
in the archive are sealed: --cluster-key-file names a copy of the cluster.key that the
archive was made under. Keys and secrets that were revoked after the archive was saved are
valid in the new cluster. If it is cut short, run it again. Exit 8 if the directory is not
empty, 11 if the key is another one.`
	offlineExample = "  cpctl restore backup.tgz --offline --data-dir /srv/n1 --cluster-key-file cluster.key --require-authentic --name n1"
)

func addOffline(cmd *cobra.Command) *offlineFlags {
	f := new(offlineFlags)
	fs := cmd.Flags()
	fs.BoolVar(&f.on, "offline", false, "found a new cluster from the archive in an empty --data-dir")
	fs.StringVar(&f.name, "name", "", "with --offline: `NAME` of the node (default the host name)")
	return f
}

// check refuses flags of the other kind of restore.
func (f *offlineFlags) check(cmd *cobra.Command) error {
	apart, why := []string{"name"}, "goes with --offline only"
	if f.on {
		apart, why = []string{"request-id", "expect-revision", "without-keys", "reinstate-revoked", "server", "context", "tenant", "ca", "cert", "key"}, "does not go with --offline, which asks no cluster"
	}

	for _, name := range apart {
		if cmd.Flags().Changed(name) {
			return cli.Usagef("--%s %s", name, why).WithHint("see: %s --help", cmd.CommandPath())
		}
	}

	return nil
}
