package tokens

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/cli/console"
	"github.com/cpctl/cpctl/cmd/internal/daemon"
	"github.com/cpctl/cpctl/cmd/internal/daemon/monitor"
	"github.com/cpctl/cpctl/cmd/internal/envvars"
	"github.com/cpctl/cpctl/internal/member"
	"github.com/cpctl/cpctl/internal/tokens/mirror"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// mirrorMemoryInterval is how often a mirror checks whether it can return memory to the OS. It is
// longer than a node's interval, because an idle mirror should rarely wake up.
const mirrorMemoryInterval = 10 * time.Second

// mirrorOptions holds the flags of "cpctl mirror", some of which "cpctl gate" has too.
type mirrorOptions struct {
	config     mirror.Config
	tokenFile  string
	trust      cli.TrustFlags
	filesGroup string
	keysGroup  string
	http       string
	logLevel   string
	logFormat  string
}

// NewMirror returns the command "cpctl mirror". The function version returns the cpctl version that
// the mirror reports.
func NewMirror(env *cli.Env, version func() string) *cobra.Command {
	var f mirrorOptions
	c := &cobra.Command{
		Use: "mirror", Short: "Publish the files of some tenants without joining the cluster", Args: cli.ExactArgs(),
		Long: `Publish the files of some tenants without joining the cluster.

Run a mirror next to each authorization server. It publishes the same files as a node does, but
only for the tenants of its token, and it has no vote, no cluster key and no admin socket.
Create the token with "cpctl token create --role mirror". Any number of mirrors can share it.

With --trust, the mirror needs no secret. --token-file then names a JWT, such as a Kubernetes
service account token, which the mirror reads again for each login. See "cpctl trust create".

--server names one or more members, and the mirror learns the others. It keeps a copy of the
state in --data-dir (by default, a node's data directory with "-mirror" appended), and keeps
serving that copy while the cluster is unreachable, also after a reboot.

With --keys-dir and a token created with --signing-keys, the mirror also writes the active
private keys, as files such as acme.jwk and acme.ES256.jwk. It keeps no other plaintext copy, so the
keys survive a reboot only if --keys-dir does.

If the token is revoked and the token file holds no replacement, the mirror deletes its keys and
withdraws its files. It resumes when the file holds a new token. A mirror that restarts with an
unusable token file keeps its files, but fails /readyz until you fix that file.

The mirror logs to stderr, and prints one line to stdout when its files can be read. Ctrl-C or
SIGTERM stops it and leaves the files and keys in place, so --wait-all fails until it returns or is
dismissed. With --withdraw-on-stop, the mirror withdraws the files and deletes the keys and its copy
of the state, and --wait-all does not wait for it. Stop the authorization server before such a
mirror. The mirror then needs the cluster for its next start.`,
		Example: `  cpctl token create --role mirror --name login -t acme --signing-keys --out login.token
  cpctl mirror --server 10.0.0.1:7700 --token-file login.token --keys-dir /run/cpctl-mirror/keys`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.execute(cmd, env, version(), f.run)
		},
	}
	fs := c.Flags()
	f.addFlags(fs)
	fs.StringVar(&f.config.FilesDir, "files-dir", "", "publish the files in `DIR`/data, for example on a tmpfs (default: --data-dir)")
	fs.StringVar(&f.filesGroup, "files-group", "", "let `GROUP` (name or ID) read the published files (default: only the mirror's user)")
	fs.StringVar(&f.config.KeysDir, "keys-dir", "", "write the active private signing keys to `DIR` (default: no keys)")
	fs.StringVar(&f.keysGroup, "keys-group", "", "let `GROUP` (name or ID) read the signing keys (default: only the mirror's user)")
	fs.BoolVar(&f.config.WithdrawOnStop, "withdraw-on-stop", false, "withdraw the files and delete the keys when stopping, so that --wait-all does not wait for this mirror")

	cli.AddFlagGroup(c, "Cluster Flags", "token-file", "trust", "ca-fingerprint", "name", "permanent")
	cli.AddFlagGroup(c, "Published File Flags", "files-dir", "files-group", "keys-dir", "keys-group", "withdraw-on-stop")
	cli.AddFlagGroup(c, "Monitoring and Logging Flags", "http", "log-level", "log-format")
	return c
}

func (f *mirrorOptions) role() string {
	if f.config.Gate {
		return "gate"
	}
	return "mirror"
}

// variableFlags returns the flags that environment variables can set, apart from the global ones.
func (f *mirrorOptions) variableFlags() []string {
	if f.config.Gate {
		return envvars.GateFlags
	}
	return envvars.MirrorFlags
}

// addFlags adds the flags that mirrors and gates have in common.
func (f *mirrorOptions) addFlags(fs *pflag.FlagSet) {
	fs.StringVar(&f.tokenFile, "token-file", "", "read the "+f.role()+" token, or the JWT for --trust, from `FILE` (- for stdin); the file is reread when it changes")
	f.trust.Add(fs)
	fs.StringVar(&f.config.Host, "name", "", "list this "+f.role()+" in the cluster as `NAME` (default: the host name)")
	fs.BoolVar(&f.config.Permanent, "permanent", true, "after a stop without --withdraw-on-stop, make --wait-all wait until this "+f.role()+" returns or is dismissed; with =false, --wait-all waits for at most ten minutes after the stop")
	fs.StringVar(&f.http, "http", "", "serve /livez, /readyz and /metrics on `HOST:PORT` (default: off)")
	fs.StringVar(&f.logLevel, "log-level", "info", "log messages at `LEVEL` and above: debug, info, warn or error")
	fs.StringVar(&f.logFormat, "log-format", "text", "write the log to stderr in `FORMAT`: text or json")
}

// execute fills in the flags from the environment, and calls run with buffered streams.
func (f *mirrorOptions) execute(cmd *cobra.Command, env *cli.Env, version string, run func(context.Context, *cli.Env, *daemon.Streams) error) error {
	if err := env.FillFlags(cmd.Flags(), f.variableFlags()...); err != nil {
		return err
	}
	if cmd.Flags().Changed("unlock-file") {
		err := cli.Usagef("a %s does not support --unlock-file: it has no cluster key", f.role())
		if f.config.Gate {
			return err
		}
		return err.WithHint("to keep its signing keys off the disk, put --keys-dir on a tmpfs")
	}
	f.config.Version = version
	daemon.IgnoreHangups()

	streams := daemon.BufferStreams(env, f.logFormat)
	defer streams.Close()
	err := run(cmd.Context(), env, streams)
	if err == nil {
		return nil
	}
	if cmd.Context().Err() != nil && cli.CodeOf(err) == console.CodeUsage { // a signal has ended the wait for the token
		return daemon.ErrStopped
	}
	err = daemon.HintIfInUse(err, "to run another "+f.role()+", give it its own --data-dir")
	daemon.LogFailure(env, f.logFormat, "the "+f.role()+" cannot run", err)
	env.ReportError(err, false) // print the error now, while stderr is still buffered and cannot block
	return cli.Exit(cli.ExitCode(err), nil)
}

// run runs a mirror until ctx is done.
func (f *mirrorOptions) run(ctx context.Context, env *cli.Env, streams *daemon.Streams) error {
	config, err := f.mirrorConfig(env)
	if err != nil {
		return err
	}

	running, stopped := context.WithCancel(context.WithoutCancel(ctx))
	defer stopped()
	manager := daemon.SetUpProcess(running, env, config.Log, mirrorMemoryInterval)

	config.Ready = func(s mirror.Status) {
		fmt.Fprintf(env.Out, "ready: mirror of %s, revision %d\n", s.Tenants(), s.Image.Revision())
		manager.Ready(running)
	}
	m, err := mirror.Open(config)
	if err != nil {
		return err
	}
	if f.http != "" {
		defer monitorMirror(monitor.Options{Address: f.http, Version: config.Version, Log: config.Log}, m.Status).Close()
	}

	stopListening := m.ListenForUses()
	done := make(chan error, 1)
	go func() { done <- m.Run(running) }()
	select {
	case <-ctx.Done():
		config.Log.Info("stopping")
		manager.Stopping()
		defer daemon.ForceExitAfter(daemon.StopLimit, config.Log, streams)()
		stopListening() // first, so that the mirror forwards every report that it has accepted
		stopped()
		err = <-done
	case err = <-done:
		stopListening()
	}
	if err := errors.Join(err, m.Close()); err != nil {
		return err
	}
	return daemon.ErrStopped
}

// mirrorConfig converts the flags to the configuration of the mirror.
func (f *mirrorOptions) mirrorConfig(env *cli.Env) (c mirror.Config, err error) {
	c = f.config
	c.Lookup = env.Lookup
	if c.Log, err = daemon.NewLogger(env, f.logLevel, f.logFormat); err != nil {
		return c, err
	}
	daemon.CheckSettings(env, c.Log, f.variableFlags())

	// Ignore the current context. It belongs to a person, while a mirror is a service of the machine.
	servers := env.GivenFlag("server").Value
	if servers == "" {
		return c, cli.Usagef("--server is required").WithHint("pass the address of a member: --server HOST:PORT[,HOST:PORT]")
	}
	c.Servers = cli.SplitServers(servers)
	for _, server := range c.Servers {
		if strings.HasPrefix(server, "unix:") || !member.CanDial(server) {
			return c, cli.Usagef("--server %q is not HOST:PORT", server).WithHint("a %s connects over the network; use a member's --listen address", f.role())
		}
	}
	if env.Flags.TenantGiven && !c.Gate {
		return c, cli.Usagef("--tenant does not apply to a mirror").WithHint("its token determines the tenants: cpctl token create --role mirror --name NAME -t TENANT")
	}
	if err := f.setLogin(env, &c); err != nil {
		return c, err
	}

	if c.DataDir, err = cli.GivenDataDir(env); err != nil {
		return c, err
	}
	if env.Flags.DataDir == "" {
		c.DataDir += "-" + f.role()
	}
	if c.Host == "" {
		c.Host, _ = os.Hostname() // the name is only informative
	}
	if f.keysGroup != "" && c.KeysDir == "" {
		return c, cli.Usagef("--keys-group requires --keys-dir")
	}
	if f.filesGroup != "" {
		if c.FilesGroup, err = cli.GroupID("--files-group", f.filesGroup); err != nil {
			return c, err
		}
	}
	if f.keysGroup != "" {
		if c.KeysGroup, err = cli.GroupID("--keys-group", f.keysGroup); err != nil {
			return c, err
		}
	}
	return c, daemon.CheckAddress("--http", f.http)
}

// setLogin configures how the mirror obtains its certificates.
func (f *mirrorOptions) setLogin(env *cli.Env, c *mirror.Config) error {
	var missing cli.Missing
	if err := f.trust.Parse(&missing); err != nil {
		return err
	}
	if f.tokenFile == "" {
		hint := "create a token on a member: cpctl token create --role " + store.ShellWord(f.role()) + " --name NAME -t TENANT --out FILE"
		if f.trust.Name != "" {
			hint = "pass the file with the JWT, such as a projected service account token"
		}
		missing.Add("--token-file is required", hint)
	}

	token := func() (pki.Token, error) { return cli.ReadToken(env, f.tokenFile) }
	jwt := func() (string, error) { return cli.ReadJWT(env, f.tokenFile) }
	if f.tokenFile == "-" {
		token, jwt = sync.OnceValues(token), sync.OnceValues(jwt)
	}
	if f.trust.Name != "" {
		c.Trust = &mirror.Trust{Name: f.trust.Name, Fingerprints: f.trust.Fingerprints, JWT: jwt}
	} else {
		c.Token = token
	}
	return missing.Err()
}
