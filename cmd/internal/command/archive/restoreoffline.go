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
	offlineHelp = `With --offline, the command does not contact a cluster. It creates a new single-node cluster
in an empty --data-dir, which you then start with "cpctl node". The new cluster has the
archive's tenants, clients, scopes and keys, and continues from its revision. It has a new
ID, CA and membership, so users and nodes need new certificates (cpctl token create).

For --offline, pass a copy of the archive's cluster.key with --cluster-key-file to decrypt the
signing keys. Keys and secrets that were revoked after the archive was saved are valid again
in the new cluster. If the command is interrupted, run it again. It exits with 8 if the
directory contains anything but backup/, which it keeps, and with 11 if the cluster key is wrong.
With --unlock-file, the keys in the new directory are encrypted.`
	offlineExample = "  cpctl restore backup.tgz --offline --data-dir /srv/n1 --cluster-key-file cluster.key --require-authentic --name n1"
)

func addOffline(cmd *cobra.Command) *offlineFlags {
	f := new(offlineFlags)
	fs := cmd.Flags()
	fs.BoolVar(&f.on, "offline", false, "create a new cluster from the archive in an empty --data-dir")
	fs.StringVar(&f.name, "name", "", "with --offline: node `NAME` (default: the host name)")
	return f
}

// check rejects online-only flags if --offline is set, and offline-only flags if it is not.
func (f *offlineFlags) check(cmd *cobra.Command) error {
	conflicting, why := []string{"name"}, "requires --offline"
	if f.on {
		conflicting, why = []string{"request-id", "expect-revision", "without-keys", "reinstate-revoked", "wait", "wait-all", "server", "context", "tenant", "ca", "cert", "key"}, "cannot be used with --offline, which does not contact a cluster"
	}

	for _, name := range conflicting {
		if cmd.Flags().Changed(name) {
			return cli.Usagef("--%s %s", name, why).WithHint("see: %s --help", cmd.CommandPath())
		}
	}

	return nil
}
