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
