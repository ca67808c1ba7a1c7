package recovery

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
)

// Answer identifies a node of the cluster that was found running during a recovery.
type Answer struct {
	Name       string // from its certificate
	NodeID     string
	Address    string
	Generation uint64
}

// askTimeout limits the probe of each address.
const askTimeout = 2 * time.Second

// Ask probes every address in the directories' last configurations for running nodes, using the
// credentials of s, and stores the results in o.Answers. A recovery would stop those nodes. Ask
// also probes the directories' own addresses, because a directory may be a copy.
func (o *Outlook) Ask(ctx context.Context, s *Survivor, dial func(ctx context.Context, address string) (net.Conn, error)) {
	var addresses []string
	for _, survivor := range o.All {
		for _, m := range survivor.Members {
			addresses = append(addresses, m.Address)
		}
	}

	slices.Sort(addresses)

	var wg sync.WaitGroup
	var mu sync.Mutex // guards o.Answers
	o.Answers = nil
	for _, address := range slices.Compact(addresses) {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, askTimeout)
			defer cancel()
			conn, err := dial(ctx, address)
			if err != nil {
				return
			}
			defer conn.Close()

			id, ok := s.identifyPeer(ctx, conn)
			if !ok {
				return
			}

			mu.Lock()
			defer mu.Unlock()
			o.Answers = append(o.Answers, Answer{Name: id.Name, NodeID: id.NodeID, Address: address, Generation: id.Generation})
		})
	}

	wg.Wait()

	slices.SortFunc(o.Answers, func(a, b Answer) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Address, b.Address))
	})
}

// errIdentified aborts a handshake once the peer has presented its certificate.
var errIdentified = errors.New("peer identified")

// identifyPeer returns the peer's identity if it is a node of this cluster, even if the cluster has
// since gone through a disaster recovery. It accepts unverifiable certificates, because the CA may
// have been replaced since this directory was written. This is safe, because a forged certificate
// can do no more than prevent a recovery.
func (s *Survivor) identifyPeer(ctx context.Context, conn net.Conn) (id pki.Identity, ok bool) {
	config := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{port.ProtocolRPC}, InsecureSkipVerify: true}
	verify := func(tls.ConnectionState) error { return errIdentified }

	_, credentials, err := s.dir.LoadSecrets(s.self)
	if err == nil {
		verified, err := pki.ClientTLS(credentials, s.ClusterID, s.Generation, nil, port.ProtocolRPC, "")
		if err == nil {
			config = verified
			verify = verified.VerifyConnection
		}
	}

	config.VerifyConnection = func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) > 0 {
			var err error
			id, err = pki.IdentityOf(state.PeerCertificates[0])
			ok = err == nil && id.ClusterID == s.ClusterID && id.Role == access.Node && id.Generation >= s.Generation
		}
		return verify(state) // present this node's certificate only to verified peers
	}
	tls.Client(conn, config).HandshakeContext(ctx) // only the peer's certificate matters
	return id, ok
}

// Later returns a running node whose generation is higher than that of these directories, or nil.
// The generation increases with each disaster recovery, so such a node means that the cluster was
// already recovered without them.
func (o *Outlook) Later() *Answer {
	for i, a := range o.Answers {
		if a.Generation > o.Best.Generation {
			return &o.Answers[i]
		}
	}
	return nil
}

// Lives reports whether the cluster still has a quorum: the running nodes and the nodes that could
// be restarted from their directories together form a majority of the voters. It also returns true
// if a running node is missing from the last known configuration, because a majority must have
// admitted that node later.
func (o *Outlook) Lives() bool {
	able := map[string]bool{}
	for _, s := range o.All {
		able[s.NodeID] = s.Starts() || able[s.NodeID]
	}
	for _, a := range o.Answers {
		isMember := slices.ContainsFunc(o.Best.Members, func(m cluster.Member) bool { return m.ID == a.NodeID })
		if !isMember {
			return true
		}
		able[a.NodeID] = true
	}

	count := 0
	for _, m := range o.Best.Members {
		if m.Voter && able[m.ID] {
			count++
		}
	}

	return len(o.Answers) > 0 && count > o.Voters/2
}
