package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/hosts"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/base/parallel"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	otherClusterInterval  = 2 * time.Second // delay between checks
	sharedClusterInterval = time.Minute     // the same for a node that is not the only member
	otherClusterTimeout   = 3 * time.Second // limits one check, and so the delay of a start
)

// otherCluster detects that a node is the only member of its cluster, although its --join or its join
// token belongs to another one. That happens if a node starts once with an empty directory and without
// --join, for example after it has lost its disk.
//
// A member of a larger cluster only logs a warning, as when old members return after a rebuild. If it
// became unready, one wiped node could take down a healthy majority.
//
// It only reports, because it cannot know which cluster is the real one: after a recovery or a
// rebuild, the real cluster has one member too. For the same reason, it does not need to authenticate
// the servers that it asks.
type otherCluster struct {
	env       *cli.Env
	servers   []string // from --join
	tokenFile string
	log       *slog.Logger

	joinFinding string                 // kept if the server becomes unreachable again
	problem     atomic.Pointer[string] // nil before the first check
}

// describe returns the problem and its remedy, or "" if there is none.
func (o *otherCluster) describe() string {
	if problem := o.problem.Load(); problem != nil {
		return *problem
	}
	return ""
}

// watch checks n once, and then in the background until ctx is done. It must be called before n
// serves requests, so that a second cluster is not ready at first.
func (o *otherCluster) watch(ctx context.Context, n *node.Node) {
	if len(o.servers) == 0 && o.tokenFile == "" {
		return
	}

	o.check(ctx, n)
	go o.warnIfJoinLeadsElsewhere(ctx, n)
	go func() {
		for loop.Sleep(ctx, otherClusterInterval) {
			o.check(ctx, n)
		}
	}()
}

func isOnlyMember(n *node.Node) bool {
	members := n.Members()
	return len(members) == 1 && members[0].ID == n.ID()
}

// warnIfJoinLeadsElsewhere checks --join while n is not the only member, until ctx is done. It logs each
// new finding.
func (o *otherCluster) warnIfJoinLeadsElsewhere(ctx context.Context, n *node.Node) {
	logged := ""
	for {
		finding := ""
		if !isOnlyMember(n) {
			finding = o.checkServers(ctx, n.ClusterID())
		}
		if finding != "" && finding != logged {
			logged = finding
			o.log.Warn("--join leads to another cluster, and both may accept writes",
				"problem", fmt.Sprintf("this node is a member of cluster %s, but %s", n.ClusterID(), finding),
				"hint", "find out which cluster is the current one, and stop the nodes of the other; see: cpctl cluster status")
		}

		if !loop.Sleep(ctx, sharedClusterInterval) {
			return
		}
	}
}

// check updates the problem, and logs it if it is new.
func (o *otherCluster) check(ctx context.Context, n *node.Node) {
	if !isOnlyMember(n) {
		o.joinFinding = ""
		o.problem.Store(nil)
		return
	}

	if o.joinFinding == "" {
		o.joinFinding = o.checkServers(ctx, n.ClusterID())
	}
	finding := cmp.Or(o.joinFinding, o.checkToken(n.Image()))
	if finding == "" {
		o.problem.Store(nil)
		return
	}

	problem := fmt.Sprintf("this node is the only member of cluster %s, but %s; "+
		"keep only one of the two clusters: the one with your tenants, or either one if both were just restored from the same archive; "+
		"to keep this one, restart this node without --join and --token-file; "+
		"to join the other, stop this node, move the contents of its data directory aside, and start it with an unused join token "+
		"(if the other cluster still lists it, first run on one of its nodes: cpctl cluster remove %s --data-dir DIR)", n.ClusterID(), finding, store.ShellWord(n.Name()))
	if problem != o.describe() {
		o.log.Warn("this node may have become a second cluster", "problem", problem)
		o.problem.Store(&problem)
	}
}

// checkServers describes the first server that does not belong to the cluster ownID, or returns "".
func (o *otherCluster) checkServers(ctx context.Context, ownID string) string {
	ctx, cancel := context.WithTimeout(ctx, otherClusterTimeout)
	defer cancel()

	return firstResult(o.servers, func(server string) string {
		addresses := []string{server}
		if cli.IsRemote(server) {
			addresses, _ = hosts.Addresses(ctx, o.env.Lookup, server) // an unknown name is unreachable
		}
		return firstResult(addresses, func(address string) string {
			id, err := clusterAt(ctx, server, address)
			if err != nil || id == ownID {
				return ""
			}
			return fmt.Sprintf("--join %s belongs to cluster %s", server, id)
		})
	})
}

// firstResult calls ask for all addresses in parallel, so that a silent one hides no other, and
// returns the first result that is not empty.
func firstResult(addresses []string, ask func(string) string) string {
	results := make([]string, len(addresses))
	var calls parallel.Group
	for i, address := range addresses {
		calls.Go(func() { results[i] = ask(address) })
	}
	calls.Wait()
	return cmp.Or(results...)
}

// clusterAt returns the cluster ID of the node at one address of a server.
func clusterAt(ctx context.Context, server, address string) (string, error) {
	if path, local := strings.CutPrefix(address, "unix:"); local {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", path) // the client would wait for a node that is down
		if err != nil {
			return "", err
		}
		conn.Close()

		c := rpc.NewClient(rpc.Options{Servers: []string{address}})
		defer c.Close()
		status, err := c.Status(ctx)
		if err != nil {
			return "", err
		}
		return status.ClusterID, nil
	}

	// The enrollment protocol needs no client certificate. Nothing is sent after the handshake.
	host, _, _ := net.SplitHostPort(server) // for proxies that route by SNI
	config := &tls.Config{MinVersion: tls.VersionTLS13, ServerName: host, NextProtos: []string{port.ProtocolEnrol}, InsecureSkipVerify: true}
	conn, err := network.Dialer{Timeout: otherClusterTimeout}.DialTLS(ctx, address, config)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	id, err := pki.IdentityOf(conn.ConnectionState().PeerCertificates[0])
	return id.ClusterID, err
}

// checkToken describes a join token of another cluster, or returns "". A member needs no token, so
// one that is missing or invalid is ignored.
func (o *otherCluster) checkToken(img *store.Image) string {
	if info, err := os.Stat(o.tokenFile); o.tokenFile == "-" || err != nil || !info.Mode().IsRegular() { // a pipe could block
		return ""
	}
	token, err := cli.ReadToken(o.env, o.tokenFile)
	if err != nil || mayHaveIssued(img, token) {
		return ""
	}
	return fmt.Sprintf("its join token belongs to the cluster with CA sha256:%x", token.CA[:8])
}

// mayHaveIssued reports whether a token may be from the cluster with the state img. A token names
// only a CA, and a cluster forgets its retired CAs. An unknown CA is therefore conclusive only in a
// cluster that no node has ever joined. Each node's newest certificate record is kept forever.
func mayHaveIssued(img *store.Image, token pki.Token) bool {
	var found mutation.Found
	img.System(applier.ClusterPath, &found)
	authorities := map[string]bool{pki.AuthorityID([]byte(found.CA)): true}
	nodes := map[string]bool{}
	for doc := range img.Scan(applier.CertsPrefix) {
		var c mutation.Certificate
		img.System(doc.Path, &c)
		authorities[c.Authority] = true
		if c.NodeID != "" {
			nodes[c.NodeID] = true
		}
	}
	return len(nodes) != 1 || authorities[hex.EncodeToString(token.CA[:])]
}
