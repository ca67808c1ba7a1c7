// Package signup measures how a backend signs up and offboards customers. It sends the requests of
// docs/reference/http.md to three nodes, and gets each customer's first token from a real provider.
//
// Start with [Start] and [Platform.SignUp].
package signup

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// fillers is the number of concurrent sign-ups in [Platform.Fill]. With many more, some would get their keys only
// at the leader's next scan.
const fillers = 24

// Platform is a cluster of three nodes with a mirror, a provider and a backend's login.
type Platform struct {
	*nodes.Cluster
	Mirror, Provider *nodes.Process

	// Retries counts the backend's requests that were repeated after status 503 or 504.
	Retries atomic.Int64

	issuers   string // the provider's URL, to which an issuer adds its slug
	backend   []api  // one for each node
	admin     api    // the first node's socket, which has no rate limits
	provider  api
	customers atomic.Int64
}

// Start runs a platform in the new directory dir. cpctl and provider are the paths of the programs. The caller
// must call End, even after an error.
func Start(dir, cpctl, provider string, nodeFlags ...string) (*Platform, error) {
	p := &Platform{Cluster: &nodes.Cluster{Binary: cpctl, Base: dir, Logs: dir, Args: nodeFlags}}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return p, err
	}
	if err := p.Found(3); err != nil {
		return p, err
	}
	p.admin = socketAPI(p.Nodes[0])

	err := p.run(
		"token create --role mirror --name mirror --all-tenants --signing-keys --out mirror.token",
		"token create --role operator --name backend --owner signup --out backend.token",
		"login "+p.Nodes[0].Address+" --token-file backend.token --name prod --config backend.yaml",
		"context export --config backend.yaml --out backend.pem",
	)
	if err != nil {
		return p, err
	}
	for _, n := range p.Nodes {
		remote, err := remoteAPI(n, filepath.Join(dir, "backend.pem"))
		if err != nil {
			return p, err
		}
		p.backend = append(p.backend, remote)
	}

	keys := "--keys-dir=" + filepath.Join(dir, "keys")
	if p.Mirror, err = p.StartMirror("mirror", p.Nodes[0].Address, filepath.Join(dir, "mirror.token"), keys); err != nil {
		return p, err
	}
	if p.Provider, p.issuers, err = p.StartProvider(provider, "mirror", keys); err != nil {
		return p, err
	}
	p.provider = newAPI(p.issuers, &http.Transport{})

	// An admin must create the first tenant on the issuers' host.
	return p, p.run("tenant create platform --issuer " + p.issuers + "/platform")
}

// End kills all processes.
func (p *Platform) End() {
	for _, server := range []*nodes.Process{p.Provider, p.Mirror} {
		if server != nil {
			server.End()
		}
	}
	p.Cluster.End()
}

// command returns a cpctl command. It uses the first node's socket, unless it has the backend's configuration.
func (p *Platform) command(line string) *exec.Cmd {
	cmd := exec.Command(p.Binary, strings.Fields(line)...)
	cmd.Dir, cmd.Env = p.Base, append(os.Environ(), "CPCTL_TIMEOUT=10m")
	if !strings.Contains(line, "--config") {
		cmd.Env = append(cmd.Env, "CPCTL_SERVER="+p.Nodes[0].Server())
	}
	return cmd
}

func (p *Platform) run(lines ...string) error {
	for _, line := range lines {
		if _, err := nodes.Timed(p.command(line)); err != nil {
			return err
		}
	}
	return nil
}

// Fill adds count customers with ES256 keys, and gets a token for each. Their requests are those of a backend, but
// use a socket, and so are not rate limited.
func (p *Platform) Fill(count int) error {
	_, err := p.add(count)
	return err
}

func (p *Platform) add(count int) ([]*Customer, error) {
	defer p.Retries.Store(0)
	added := make([]*Customer, count)
	_, err := nodes.Callers(fillers, nodes.Numbers(0, count), func(_, i int) error {
		added[i] = p.newCustomer("ES256")
		return p.signUp(p.admin, added[i], "?all=true") // on a busy machine, the mirror may move to another node
	})
	return added, err
}

// AddFormer signs up count customers and deletes them, which leaves a record of each in the state. They come and go
// in groups, whose deletions share one small archive.
func (p *Platform) AddFormer(count int) error {
	const group = 100
	for left := count; left > 0; left -= group {
		added, err := p.add(min(left, group))
		if err != nil {
			return err
		}
		for _, c := range added {
			if _, err := p.retry(p.admin, request{method: "DELETE", path: c.path(), header: idempotent()}); err != nil {
				return err
			}
		}
	}
	return nil
}
