package node

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/daemon"
	"github.com/cpctl/cpctl/cmd/internal/envvars"
	"github.com/cpctl/cpctl/cmd/internal/settings"
	"github.com/cpctl/cpctl/internal/member"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// defaultListen is where a node listens without --listen.
const defaultListen = "127.0.0.1:7700"

// NewNode returns the command "cpctl node". The function version returns the cpctl version that the
// node reports.
func NewNode(env *cli.Env, version func() string) *cobra.Command {
	f := Options{HistoryKeep: defaultHistoryKeep, HistorySize: defaultHistorySize}
	c := &cobra.Command{
		Use: "node", SuggestFor: []string{"run", "serve", "server", "start"}, Short: "Run a member of the cluster", Args: cli.ExactArgs(),
		Long: `Run a member of the cluster.

In an empty data directory, "cpctl node" creates a new cluster, and "cpctl node --join" joins
an existing one. If the members are on different hosts, each needs --listen with an address that
the others can reach.

To join over the network, create a join token on a member ("cpctl token create --role node
--name NAME --out FILE"), and pass it with --token-file. The token works once. Its file must have
mode 0600, or be a secret that Kubernetes, Docker or systemd supplies. Joining through the socket
of a member on the same machine (--join unix:PATH) needs no token.

Later starts in the same directory resume as the same member. Pass the same flags at every start,
because the node remembers only --history-keep and --history-size. A node that has already joined
ignores --token-file and uses --join only to find the other members, so both flags can stay in a
unit file. The flags can also be set with environment variables, such as CPCTL_LISTEN for --listen.

With --unlock-file FILE, the cluster key and the node's TLS key are encrypted on disk. FILE has
32 random bytes, raw or in hex or base64, and must be outside the data directory. An existing
node converts its keys when it starts. To rotate, put a new key before the old one in FILE.

The node logs to stderr, and prints one line to stdout when it is ready for commands. To also
wait for a leader, use "cpctl cluster health --wait".

Ctrl-C or SIGTERM stops the node gracefully. A second signal stops it immediately, unless it is
another SIGTERM within a second of the first. Closing the terminal does not stop it: SIGHUP only
reopens the audit log.`,
		Example: `  cpctl node
  cpctl node --name n1 --listen 10.0.0.1:7700
  cpctl node --name n2 --listen 10.0.0.2:7700 --join 10.0.0.1:7700 --token-file n2.token
  cpctl node --data-dir /srv/n2 --name n2 --listen 127.0.0.1:7702 --join unix:/srv/n1/cpctl.sock`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// The format comes first, because an error in another variable is logged in it.
			names := append([]string{"log-format"}, envvars.NodeFlags...)
			if err := env.FillFlags(cmd.Flags(), names...); err != nil {
				daemon.LogFailure(env, f.LogFormat, cannotStart, err)
				return err
			}

			given := func(flag string) bool { return cmd.Flags().Changed(flag) || cli.IsFromVariable(env, flag) }
			f.historyKeepGiven, f.historySizeGiven = given("history-keep"), given("history-size")
			if settings.IgnoresHistoryKeep(cli.GivenValues(env, envvars.NodeFlags)) {
				f.HistoryKeep, f.historyKeepGiven = defaultHistoryKeep, false
			}
			f.Config.Version = version()
			return f.Run(cmd.Context(), env)
		},
	}
	fs := c.Flags()
	fs.StringVar(&f.Config.Name, "name", "", "name the node `NAME`, which must be unique in the cluster (default: the host name)")
	fs.StringVar(&f.Config.Listen, "listen", "", "listen for nodes and clients on `HOST:PORT`; port 0 picks a free port and reuses it after restarts")
	fs.Lookup("listen").DefValue = defaultListen // the node applies it, and warns if that changes its address
	fs.StringVar(&f.Config.Advertise, "advertise", "", "tell others to reach this node at `HOST:PORT` (default: --listen)")
	fs.StringVar(&f.Join, "join", "", "join the cluster through the member at `ADDR` (HOST:PORT or unix:PATH; comma-separated)")
	fs.StringVar(&f.TokenFile, "token-file", "", "read the token for --join HOST:PORT from `FILE` (- for stdin)")
	fs.StringVar(&f.Config.Founder, "founder", "", "let only the node named `NAME` create a cluster; a node that has data or --join ignores this")
	fs.BoolVar(&f.Config.NonVoter, "non-voter", false, "join as a non-voting member")
	fs.StringVar(&f.FilesGroup, "files-group", "", "let `GROUP` (name or ID) read the published files (default: only the node's user)")
	fs.StringVar(&f.Config.FilesDir, "files-dir", "", "publish the files in `DIR`/data, for example on a tmpfs (default: --data-dir)")
	fs.Var(&f.SnapshotInterval, "snapshot-interval", "check every `DURATION` whether a Raft snapshot is due (default 10m, or 30s with --snapshot-threshold)")
	fs.Var((*cli.Count)(&f.SnapshotThreshold), "snapshot-threshold", "take a Raft snapshot after `N` new log entries (default 1024)")
	fs.Var((*cli.Count)(&f.TrailingLogs), "trailing-logs", "keep `N` log entries after a Raft snapshot (default 4096, at least 1024)")
	fs.Var(&f.HeartbeatTimeout, "heartbeat-timeout", "start an election after `DURATION` without a heartbeat from the leader (default 500ms)")
	fs.Var(&f.ElectionTimeout, "election-timeout", "retry an election after `DURATION` without a majority (default 500ms, or the heartbeat timeout if that is longer)")
	fs.Var(&f.CertTTL, "cert-ttl", "issue certificates that are valid for `DURATION` (default 90d); they are renewed automatically")
	fs.Uint32Var(&f.Config.MaxLevel, "max-level", mutation.Level, "keep the cluster level at or below `LEVEL` while this node is a member, so that you can still downgrade; a leader of this version always raises the level to at least 9")
	fs.BoolVar(&f.DecryptKeys, "decrypt-keys", false, "decrypt the keys in the data directory with --unlock-file, so that later starts need no unlock file")
	fs.BoolVar(&f.AuditRequired, "audit-required", false, "reject a request if its audit record cannot be written before the request runs")
	fs.Var(&f.HistoryKeep, "history-keep", "keep changes for `DURATION` so that they can be shown and undone; 0 disables the history")
	fs.Var(&f.HistorySize, "history-size", "limit the history to `SIZE` on disk by removing the oldest changes")
	fs.UintVar(&f.HistoryBudget, "history-budget", member.DefaultHistoryBudget, "let the callers that are bound to a tenant fill `PERCENT` of --history-size per day; 0 removes the limit")
	fs.StringVar(&f.HTTP, "http", "", "serve /livez, /readyz and /metrics on `HOST:PORT` (default: off)")
	fs.StringVar(&f.Public, "public", "", "serve discovery, JWKS and client registration on `HOST:PORT`, for use behind a proxy (default: off)")
	fs.StringVar(&f.PublicProxy, "public-proxy", "", "trust X-Forwarded headers from proxies in `CIDR` that connect to --public (comma-separated)")
	fs.StringVar(&f.Backup.Dir, "backup-dir", "", "save scheduled backups to `DIR`")
	fs.Var(&f.BackupEvery, "backup-every", "save a backup every `DURATION` (default 1h)")
	fs.BoolVar(&f.Backup.OnChange, "backup-on-change", false, "also save and copy a backup within seconds of each change, alternating between two files named latest-*; --backup-exec must overwrite their earlier copies")
	fs.IntVar(&f.Backup.Keep, "backup-keep", 48, "keep the newest `N` backups")
	fs.StringVar(&f.Backup.Exec, "backup-exec", "", "copy each backup with the shell `COMMAND`, which gets the path as $1 or as its last argument, and cannot prompt; the backup fails if the command fails")
	fs.StringVar(&f.LogLevel, "log-level", "info", "log messages at `LEVEL` and above: debug, info, warn or error")
	fs.StringVar(&f.LogFormat, "log-format", "text", "write the log to stderr in `FORMAT`: text or json")
	for _, name := range []string{"cert-ttl", "backup-every", "snapshot-interval", "snapshot-threshold", "trailing-logs", "heartbeat-timeout", "election-timeout"} {
		fs.Lookup(name).DefValue = "" // the help text has the actual default
	}

	cli.AddFlagGroup(c, "Cluster Flags", "listen", "join", "token-file", "name", "data-dir", "advertise", "founder", "non-voter", "max-level")
	cli.AddFlagGroup(c, "Published File Flags", "files-dir", "files-group")
	cli.AddFlagGroup(c, "Public HTTP Flags", "public", "public-proxy")
	cli.AddFlagGroup(c, "Monitoring and Logging Flags", "http", "log-level", "log-format")
	cli.AddFlagGroup(c, "Backup Flags", "backup-dir", "backup-every", "backup-on-change", "backup-keep", "backup-exec")
	cli.AddFlagGroup(c, "History Flags", "history-keep", "history-size", "history-budget")
	cli.AddFlagGroup(c, "Security Flags", "cert-ttl", "audit-required", "decrypt-keys")
	cli.AddFlagGroup(c, "Raft Tuning Flags", "heartbeat-timeout", "election-timeout", "snapshot-interval", "snapshot-threshold", "trailing-logs")
	return c
}
