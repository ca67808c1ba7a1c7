package daemon

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// NewNode returns the command "cpctl node". The node reports version as its own.
func NewNode(env *cli.Env, version func() string) *cobra.Command {
	f := Options{HistoryKeep: DefaultHistoryKeep, HistorySize: DefaultHistorySize}
	c := &cobra.Command{
		Use: "node", Short: "Run a member of the cluster", Args: cli.ExactArgs(),
		Long: `Run a member of the cluster. Ctrl-C or SIGTERM stops it; a second signal stops it at once.
Closing the terminal does not stop it: on SIGHUP it only reopens the audit log.

In an empty data directory, "cpctl node" founds a new cluster, and "cpctl node --join"
joins an existing one. Later starts in the same directory continue as that member. They
ignore --token-file, and use --join only to find members that have moved, so both flags may
stay in a unit file.

To join through the socket of a member on this machine (--join unix:PATH) no token is
needed. To join over the network, create one at a member ("cpctl token create --role node
--name NAME"). It works once, and its file must be readable by you alone (mode 0600).

One line on stdout says that the node is ready for commands. There may be no leader yet:
"cpctl cluster health --wait" waits for one. The log goes to stderr.`,
		Example: `  cpctl node
  cpctl node --data-dir /srv/n2 --name n2 --listen 127.0.0.1:7702 --join unix:/srv/n1/cpctl.sock
  cpctl node --name n3 --listen 10.0.0.3:7700 --join 10.0.0.1:7700,10.0.0.2:7700 --token-file n3.token`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := env.FillFlags(cmd.Flags(), NodeFlagNames...); err != nil {
				return err
			}

			f.Config.Version = version()
			return f.Run(cmd.Context(), env)
		},
	}
	fs := c.Flags()
	fs.StringVar(&f.Config.Name, "name", "", "`NAME` of the node, unique in the cluster (default the host name)")
	fs.StringVar(&f.Config.Listen, "listen", "127.0.0.1:7700", "`HOST:PORT` to listen on for other nodes and for people; port 0 picks a free port and keeps it")
	fs.StringVar(&f.Config.Advertise, "advertise", "", "`HOST:PORT` at which others reach this node (default: --listen)")
	fs.StringVar(&f.Join, "join", "", "`ADDR` of a member to join through, HOST:PORT or unix:PATH; several with commas")
	fs.StringVar(&f.TokenFile, "token-file", "", "`FILE` with the token for --join HOST:PORT; - is stdin")
	fs.BoolVar(&f.Config.NonVoter, "non-voter", false, "join as a member without a vote")
	fs.StringVar(&f.FilesGroup, "files-group", "", "`GROUP` that may read the files in data/, a name or a number (default: only the node's user)")
	fs.StringVar(&f.Config.FilesDir, "files-dir", "", "`DIR` to publish the files in, such as one in memory: DIR/data (default: --data-dir)")
	fs.Var(&f.SnapshotInterval, "snapshot-interval", "`DURATION` between checks whether a snapshot is due (default 10m, or 30s with --snapshot-threshold)")
	fs.Var((*cli.Count)(&f.SnapshotThreshold), "snapshot-threshold", "`N` new log entries after which a snapshot is due (default 1024)")
	fs.Var((*cli.Count)(&f.TrailingLogs), "trailing-logs", "`N` log entries to keep after a snapshot (default 4096, at least 1024)")
	fs.Var(&f.HeartbeatTimeout, "heartbeat-timeout", "`DURATION` without a heartbeat after which a follower starts an election (default 500ms)")
	fs.Var(&f.ElectionTimeout, "election-timeout", "`DURATION` after which a candidate without a majority starts another election (default 500ms, or the heartbeat timeout if that is longer)")
	fs.Var(&f.CertTTL, "cert-ttl", "`DURATION` for which certificates signed by this node are valid (default 90d); they are renewed automatically")
	fs.Uint32Var(&f.Config.MaxLevel, "max-level", mutation.Level, "`LEVEL` of rules above which the cluster is not raised while this node is a member; 1 keeps the way back to versions that know only that")
	fs.BoolVar(&f.AuditRequired, "audit-required", false, "refuse requests that cannot be written to the audit log first")
	fs.Var(&f.HistoryKeep, "history-keep", "`DURATION` for which changes can be shown and undone; 0 keeps none")
	fs.Var(&f.HistorySize, "history-size", "`SIZE` of these changes on disk, above which the oldest are removed")
	fs.StringVar(&f.HTTP, "http", "", "`HOST:PORT` for monitoring: /livez, /readyz and /metrics; without it there is none")
	fs.StringVar(&f.Public, "public", "", "`HOST:PORT` at which a proxy finds what everybody may read: metadata and keys of tenants; without it there is none")
	fs.StringVar(&f.PublicProxy, "public-proxy", "", "`CIDR` of the proxies in front of --public, whose X-Forwarded headers are believed; several with commas")
	fs.StringVar(&f.Backup.Dir, "backup-dir", "", "save the state into `DIR` at intervals")
	fs.Var(&f.BackupEvery, "backup-every", "`DURATION` between two backups (default 1h)")
	fs.IntVar(&f.Backup.Keep, "backup-keep", 48, "`N` backups that are kept, the newest")
	fs.StringVar(&f.Backup.Exec, "backup-exec", "", "`COMMAND` of a shell that copies each backup elsewhere; it gets the path where $1 stands, or at its end. A backup counts once it succeeds")
	fs.StringVar(&f.LogLevel, "log-level", "info", "`LEVEL`: debug, info, warn, error")
	fs.StringVar(&f.LogFormat, "log-format", "text", "`FORMAT` of the log on stderr: text, json")
	for _, name := range []string{"cert-ttl", "backup-every", "snapshot-interval", "snapshot-threshold", "trailing-logs", "heartbeat-timeout", "election-timeout"} {
		fs.Lookup(name).DefValue = "" // the help text has the actual default
	}
	return c
}

// NodeFlagNames lists the flags of "cpctl node" that environment variables can set.
var NodeFlagNames = []string{"name", "listen", "advertise", "join", "token-file", "non-voter", "files-group", "files-dir", "snapshot-interval", "snapshot-threshold",
	"trailing-logs", "heartbeat-timeout", "election-timeout", "cert-ttl", "max-level", "audit-required", "history-keep", "history-size", "http", "public", "public-proxy", "backup-dir", "backup-every", "backup-keep", "backup-exec", "log-level", "log-format"}
