package daemon

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// joiner joins the cluster given by --join, either through a member's socket or over the network with
// a token. It reads the token and connects lazily, so a node that already belongs to a cluster
// needs neither.
type joiner struct {
	env     *cli.Env
	servers []string
	local   bool       // whether the servers are unix sockets
	file    string     // path of the token file
	token   *pki.Token // nil until the file has been read
	log     *slog.Logger
}

var _ node.Joiner = (*joiner)(nil)

// joiner validates --join and returns a joiner for it, or nil if the flag is not set.
func (f *Options) joiner(env *cli.Env, log *slog.Logger) (*joiner, error) {
	if f.Join == "" {
		return nil, f.checkTokenWithoutJoin(env, log)
	}

	j := &joiner{env: env, servers: cli.SplitServers(f.Join), file: f.TokenFile, log: log}
	sockets := 0
	for _, s := range j.servers {
		path, local := strings.CutPrefix(s, "unix:")
		switch {
		case local && path != "":
			sockets++
		case local || !canDial(s):
			return nil, cli.Usagef("--join %q is neither HOST:PORT nor unix:PATH", s).
				WithHint("use a member's --listen address, or unix: followed by the path of the member's cpctl.sock")
		}
	}

	j.local = sockets > 0
	if j.local && sockets < len(j.servers) {
		return nil, cli.Usagef("--join %q mixes sockets and network addresses", f.Join).WithHint("use either sockets, which need no token, or addresses with a token")
	}
	return j, nil
}

// canDial reports whether an address is HOST:PORT with a valid port.
func canDial(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return false
	}
	number, err := net.LookupPort("tcp", port)
	return err == nil && number > 0
}

// checkTokenWithoutJoin rejects --token-file without --join if the data directory is empty. The node
// would otherwise create a new cluster, although the user wants to join one. If the directory already
// belongs to a cluster, --token-file is ignored.
func (f *Options) checkTokenWithoutJoin(env *cli.Env, log *slog.Logger) error {
	if f.TokenFile == "" {
		return nil
	}

	dir, err := env.DataDir()
	if err != nil {
		return err
	}
	if _, err := os.Lstat(filepath.Join(dir, "node.json")); errors.Is(err, fs.ErrNotExist) {
		return cli.Usagef("--token-file requires --join").
			WithHint("pass the addresses of members with --join HOST:PORT[,HOST:PORT]; to create a new cluster, omit --token-file")
	}

	log.Info("ignoring --token-file: the directory already belongs to a cluster", "directory", dir)
	return nil
}

// addresses returns addresses at which other members may be found.
func (j *joiner) addresses() []string {
	if j.local {
		return nil
	}
	return j.servers
}

// warnIfUnreachable warns if the node advertises a loopback address to members on other hosts. That is
// not an error, because an address in --join may belong to this host.
func (j *joiner) warnIfUnreachable(config node.Config) {
	own := cmp.Or(config.Advertise, config.Listen)
	remote := slices.ContainsFunc(j.addresses(), func(address string) bool { return !network.IsLoopback(address) })
	if remote && network.IsLoopback(own) {
		j.log.Warn("this node advertises a loopback address, so members on other hosts cannot reach it", "address", own,
			"hint", "restart it with an address of this host in --listen HOST:PORT, and in --advertise if that is set")
	}
}

// client returns an RPC client for the cluster. It authenticates with the user ID on a socket, and
// with the given credentials over the network.
func (j *joiner) client(own *pki.Credentials) *rpc.Client {
	return rpc.NewClient(rpc.Options{Servers: j.servers, Credentials: own, Log: j.log, Lookup: j.env.Lookup})
}

func (j *joiner) Enrol(ctx context.Context, req cluster.EnrolRequest) (*cluster.Enrolment, error) {
	if j.local {
		c := j.client(nil)
		defer c.Close()
		return c.Enrol(ctx, req)
	}

	token, err := j.readToken()
	if err != nil {
		return nil, err
	}
	return j.env.RequestCertificate(ctx, j.servers, token, req)
}

// Ready validates the token before the directory is prepared for joining, because a prepared
// directory can no longer be used to create a new cluster.
func (j *joiner) Ready() error {
	if j.local {
		return nil
	}
	_, err := j.readToken()
	return err
}

// readToken reads the token once, because stdin cannot be read again.
func (j *joiner) readToken() (pki.Token, error) {
	if j.file == "" {
		return pki.Token{}, cli.Usagef("--join %s requires a token", strings.Join(j.servers, ",")).
			WithHint("create a join token on a member: cpctl token create --role node --name NAME --out FILE; then pass --token-file FILE")
	}
	if j.token == nil {
		t, err := cli.ReadToken(j.env, j.file)
		if err != nil {
			return t, err
		}
		j.token = &t
	}

	return *j.token, nil
}

func (j *joiner) Admit(ctx context.Context, req cluster.AdmitRequest, own pki.Credentials) error {
	if j.local {
		c := j.client(nil)
		defer c.Close()
		return c.Admit(ctx, req)
	}
	c := j.client(&own)
	defer c.Close()
	return retryAfterClockError(c.Join(ctx, req))
}

// retryAfterClockError marks an error as temporary if a wrong clock could have caused it. The node
// already has its certificate, and is admitted once the clock is corrected.
func retryAfterClockError(err error) error {
	var e *store.Error
	if !rpc.OfClocks(err) || !errors.As(err, &e) {
		return err
	}
	return store.Errorf(store.CodeUnavailable, "%s", e.Message)
}
