package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/node/api"
	"github.com/cpctl/cpctl/cmd/internal/command/node/backup"
	"github.com/cpctl/cpctl/cmd/internal/daemon"
	"github.com/cpctl/cpctl/cmd/internal/daemon/monitor"
	"github.com/cpctl/cpctl/cmd/internal/envvars"
	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/ballast"
	"github.com/cpctl/cpctl/internal/base/platform"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/internal/member"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/internal/node/certs"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// memoryInterval is how often a node checks whether it can return memory to the OS.
const memoryInterval = time.Second

// Options holds the flags of "cpctl node". Each can also be set with an environment variable.
type Options struct {
	Config            node.Config
	Join              string
	TokenFile         string
	FilesGroup        string
	SnapshotInterval  cli.Duration
	SnapshotThreshold uint64
	TrailingLogs      uint64
	HeartbeatTimeout  cli.Duration
	ElectionTimeout   cli.Duration
	AuditRequired     bool // reject changes that cannot be written to the audit log first
	DecryptKeys       bool // store the private keys in plaintext although there is an unlock file
	CertTTL           cli.Duration
	LogLevel          string
	LogFormat         string
	HTTP              string // HOST:PORT of the monitoring server; empty to disable
	Public            string // HOST:PORT of the public server; empty to disable
	PublicProxy       string // comma-separated addresses of trusted proxies in front of Public
	Backup            backup.Options
	BackupEvery       cli.Duration
	HistoryKeep       cli.Duration // 0 disables the history
	HistorySize       cli.Size
	HistoryBudget     uint // percent of HistorySize per tenant and day; 0 for no limit
	historyKeepGiven  bool // by a flag or a variable
	historySizeGiven  bool

	requests monitor.Requests
	proxies  []netip.Prefix // parsed from PublicProxy
	started  bool           // the node has printed its ready line
}

// Run runs a node until ctx is done or the node fails. It prints any error itself, and the returned
// error carries only the exit code.
func (f *Options) Run(ctx context.Context, env *cli.Env) error {
	streams := daemon.BufferStreams(env, f.LogFormat)
	defer streams.Close()

	err := runNode(ctx, env, f, streams, daemon.IgnoreHangups())
	if !f.started { // a running node logs its own failure
		daemon.LogFailure(env, f.LogFormat, cannotStart, err)
	}
	env.ReportError(err, false) // print the error now, while stderr is still buffered and cannot block
	return cli.Exit(cli.ExitCode(err), nil)
}

// nodeConfig converts the flags to the configuration of the node.
func (f *Options) nodeConfig(ctx context.Context, env *cli.Env) (node.Config, error) {
	c := f.Config
	c.Now = env.Now
	dir, err := env.DataDir()
	if err != nil {
		return c, err
	}

	c.Dir = dir
	c.Lookup = env.Lookup
	c.Log, err = daemon.NewLogger(env, f.LogLevel, f.LogFormat)
	if err != nil {
		return c, err
	}
	daemon.CheckSettings(env, c.Log, envvars.NodeFlags)
	if server := env.GivenFlag("server"); server.Source == cli.FromFlag && f.Join == "" {
		if _, err := os.Stat(filepath.Join(dir, "node.json")); errors.Is(err, os.ErrNotExist) {
			return c, cli.Usagef("a node does not join a cluster through --server, and would create a new one; nothing was changed").
				WithHint("to join that cluster, pass --join %s instead\nto create a new cluster, omit --server", store.ShellWord(server.Value))
		}
		c.Log.Warn("a node ignores --server", "server", server.Value)
	}
	if f.FilesGroup != "" {
		c.Group, err = cli.GroupID("--files-group", f.FilesGroup)
		if err != nil {
			return c, err
		}
	}

	c.SnapshotInterval = time.Duration(f.SnapshotInterval)
	c.HeartbeatTimeout = time.Duration(f.HeartbeatTimeout)
	c.ElectionTimeout = time.Duration(f.ElectionTimeout)
	c.SnapshotThreshold = f.SnapshotThreshold
	c.TrailingLogs = f.TrailingLogs
	c.CertTTL = time.Duration(f.CertTTL)
	if c.CertTTL != 0 && c.CertTTL < certs.MinTTL {
		return c, cli.Usagef("--cert-ttl %s is too short to renew certificates in time", c.CertTTL).WithHint("use at least %s", certs.MinTTL)
	}
	if c.MaxLevel == 0 || c.MaxLevel > mutation.Level {
		return c, cli.Usagef("--max-level %d is not supported by this version", c.MaxLevel).WithHint("use a level from 1 to %d", mutation.Level)
	}
	f.Backup.DataDir, _ = cli.GivenDataDir(env) // env.DataDir has succeeded
	if err := f.checkBackup(); err != nil {
		return c, err
	}
	if err := f.recallHistoryLimits(dir); err != nil {
		return c, err
	}
	if err := f.checkHistory(); err != nil {
		return c, err
	}
	if err := errors.Join(daemon.CheckAddress("--http", f.HTTP), daemon.CheckAddress("--public", f.Public)); err != nil {
		return c, err
	}
	f.proxies, err = f.readProxies()
	if err != nil {
		return c, err
	}
	if c.TrailingLogs != 0 && c.TrailingLogs < 1024 {
		return c, cli.Usagef("--trailing-logs %d is too low: a follower that briefly falls behind would need a full snapshot", c.TrailingLogs).WithHint("use at least 1024")
	}

	c.Unlock, err = f.awaitUnlockKeys(ctx, env, dir, c.Log)
	return c, err
}

// awaitUnlockKeys calls [Options.unlockKeys], which blocks for as long as a pipe's writer does. It logs
// a long wait, and abandons the read when ctx is done.
func (f *Options) awaitUnlockKeys(ctx context.Context, env *cli.Env, dataDir string, log *slog.Logger) (*unlock.Keys, error) {
	if len(env.Flags.UnlockFiles) == 0 {
		return f.unlockKeys(env, dataDir)
	}

	var keys *unlock.Keys
	done := make(chan error, 1)
	go func() {
		var err error
		keys, err = f.unlockKeys(env, dataDir)
		done <- err
	}()

	slow := time.After(time.Second)
	for {
		select {
		case err := <-done:
			return keys, err
		case <-slow:
			log.Warn("waiting for the unlock key; check the program that supplies it", "file", strings.Join(env.Flags.UnlockFiles, ","))
		case <-ctx.Done():
			return nil, daemon.ErrStopped
		}
	}
}

// unlockKeys returns the keys for --unlock-file and --decrypt-keys, or nil without these flags.
func (f *Options) unlockKeys(env *cli.Env, dataDir string) (*unlock.Keys, error) {
	keys, err := env.UnlockKeysOutside(dataDir, f.Backup.Dir)
	if err != nil || !f.DecryptKeys {
		return keys, err
	}
	if keys == nil {
		return nil, cli.Usagef("--decrypt-keys requires --unlock-file").WithHint("if the keys are already decrypted, omit --decrypt-keys")
	}
	return keys.DecryptOnly(), nil
}

const (
	// defaultHistoryKeep and defaultHistorySize are the default age and size limits of the history.
	defaultHistoryKeep = cli.Duration(member.DefaultHistoryKeep)
	defaultHistorySize = cli.Size(member.DefaultHistorySize)

	minHistorySize = 1 << 20
)

// checkHistory validates the history flags.
func (f *Options) checkHistory() error {
	if f.HistoryBudget > 100 {
		return cli.Usagef("--history-budget must be between 0 and 100")
	}
	if f.HistoryKeep > 0 && f.HistorySize < minHistorySize {
		return cli.Usagef("--history-size %s is too small", &f.HistorySize).WithHint("use at least 1MiB, or disable the history with --history-keep 0")
	}
	return nil
}

const cannotStart = "the node cannot start"

// runNode runs a node until ctx is done or the node fails.
func runNode(ctx context.Context, env *cli.Env, f *Options, streams *daemon.Streams, hangups <-chan os.Signal) error {
	// 1. Build the configuration.
	config, err := f.nodeConfig(ctx, env)
	if err != nil {
		return err
	}

	socket := filepath.Join(config.Dir, "cpctl.sock")
	if err := checkSocketPath(socket); err != nil {
		return err
	}

	join, err := f.joiner(env, config.Log)
	if err != nil {
		return err
	}
	other := &otherCluster{env: env, tokenFile: f.TokenFile, log: config.Log}
	if join != nil {
		other.servers = join.Servers
		config.Join = join
		config.Seek = join.Addresses()
		// A new node without a token fails with a usage error, which needs no warning before it.
		if _, err := os.Lstat(filepath.Join(config.Dir, "node.json")); err == nil || f.TokenFile != "" {
			join.warnIfUnreachable(config)
		}
	}

	// 2. Set up the process.
	if !platform.Linux {
		config.Log.Warn("on macOS, nodes are for development only; run production clusters on Linux")
	}
	running, stopped := context.WithCancel(ctx)
	defer stopped()
	manager := daemon.SetUpProcess(running, env, config.Log, memoryInterval)
	ballast.Allocate()

	// 3. Start the member.
	marker := &crashMarker{dir: config.Dir, log: config.Log}
	failed := make(chan error, 1)
	config.Stop = func(err error) {
		if code := node.ExitCode(err); code >= 11 && code <= 13 { // damaged data, unreadable entry or failed write
			env.ReportError(cli.Exit(code, err), false)
			streams.Close()
			marker.removeBeforeExit()
			os.Exit(code) // exit immediately, because Raft must not continue
		}
		failed <- err
	}
	if f.HistoryKeep > 0 {
		config.HistoryBudget = int64(f.HistorySize) / 100 * int64(f.HistoryBudget)
	}
	tasks := f.startSideTasks(config)
	defer tasks.close()
	m, err := member.Open(ctx, member.Options{
		Node: config, AuditRequired: f.AuditRequired, HistoryKeep: time.Duration(f.HistoryKeep), HistorySize: int64(f.HistorySize),
		Report: tasks.report, Backups: tasks.listBackups, OtherCluster: other.describe,
	})
	if err != nil {
		if ctx.Err() != nil { // the node was stopped while it was waiting for its cluster
			return daemon.ErrStopped
		}
		return startError(daemon.HintIfInUse(err, "to run a second node, give it its own --data-dir and --listen"))
	}

	n := m.Node
	config.Log.Info("opened the data directory", "path", config.Dir,
		"name", n.Name(), "node", n.ID(), "address", n.Address(), "version", config.Version)
	if err := f.saveHistoryLimits(config.Dir); err != nil {
		config.Log.Warn("cannot store --history-keep and --history-size; a start without them may delete history", "error", err)
	}
	marker.check(n.Name())
	other.watch(running, n)
	tasks.addBackups(f.Backup, n, config)
	m.Server.HandleHTTP(api.New)
	if f.HTTP != "" {
		m.Server.ObserveWith(f.requests.Observe)
	}
	f.servePublic(tasks, m.Server, config)
	if err := m.Serve(socket); err != nil {
		return err
	}
	marker.create() // after Serve, so that it does not take the inode that the socket needs
	tasks.run(running, m, socket)
	go reopenOnHangup(running, hangups, config.Log, m.Audit)
	fmt.Fprintf(env.Out, "ready: node %s, cluster %s, %s\n", n.Name(), n.ClusterID(), n.Address())
	manager.Ready(running)
	f.started = true

	// 4. Wait for a stop signal or a failure.
	var cause error
	select {
	case <-ctx.Done():
		config.Log.Info("stopping")
		defer daemon.ForceExitAfter(daemon.StopLimit, config.Log, streams)()
	case cause = <-failed:
	}
	manager.Stopping()

	err = m.Close()
	switch {
	case errors.Is(cause, members.ErrLeft): // exit with 0 so that a service manager does not restart the node
		return daemon.ErrStopped
	case cause != nil:
		return startError(cause)
	case err != nil:
		return cli.Exit(1, err)
	}

	return daemon.ErrStopped
}

// reopenOnHangup reopens the audit log after each SIGHUP until ctx ends. It is the only
// log file that a node opens itself.
func reopenOnHangup(ctx context.Context, hangups <-chan os.Signal, log *slog.Logger, record *audit.Log) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-hangups:
			log.Info("SIGHUP: reopening the audit log", "file", record.Path())
			_ = record.Reopen() // Reopen logs its own error, and the next write retries
		}
	}
}

// startError attaches an exit code to the error of a node that failed to start or to keep running.
// A node-specific code, such as the one for a failed log write, takes precedence over the code for
// the error's class.
func startError(err error) error {
	code := node.ExitCode(err)
	if code == 1 && !errors.Is(err, members.ErrRemoved) { // a removed node always exits with 1
		code = cli.ExitCode(err)
	}
	return cli.Exit(code, err)
}
