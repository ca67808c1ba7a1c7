package node

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/cli/console"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/member"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/pkg/pki"
)

// joiner joins the cluster given by --join, with the token in --token-file.
type joiner struct {
	member.Joiner
	env   *cli.Env
	file  string     // path of the token file
	token *pki.Token // nil until the file has been read
}

var _ node.Joiner = (*joiner)(nil)

// joiner validates --join and returns a joiner for it, or nil if the flag is not set.
func (f *Options) joiner(env *cli.Env, log *slog.Logger) (*joiner, error) {
	if f.Join == "" {
		return nil, f.checkTokenWithoutJoin(env, log)
	}

	j := &joiner{env: env, file: f.TokenFile}
	j.Joiner = member.Joiner{
		Servers: cli.SplitServers(f.Join),
		Token:   j.readToken,
		Request: env.Enrol,
		Lookup:  env.Lookup,
		Log:     log,
	}
	if err := j.Check(console.CodeUsage); err != nil {
		return nil, err
	}
	return j, nil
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

// warnIfUnreachable warns if the node advertises a loopback address to members on other hosts. That is
// not an error, because an address in --join may belong to this host.
func (j *joiner) warnIfUnreachable(config node.Config) {
	own := cmp.Or(config.Advertise, config.Listen, defaultListen)
	remote := slices.ContainsFunc(j.Addresses(), func(address string) bool { return !network.IsLoopback(address) })
	if remote && network.IsLoopback(own) {
		j.Log.Warn("this node advertises a loopback address, so members on other hosts cannot reach it", "address", own,
			"hint", "restart it with an address of this host in --listen HOST:PORT, and in --advertise if that is set")
	}
}

// readToken reads the token once, because stdin cannot be read again.
func (j *joiner) readToken() (pki.Token, error) {
	if j.file == "" {
		return pki.Token{}, cli.Usagef("--join %s requires a token", strings.Join(j.Servers, ",")).
			WithHint("create a join token on a member, and pass its file with --token-file:\ncpctl token create --role node --name NAME --out FILE")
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
