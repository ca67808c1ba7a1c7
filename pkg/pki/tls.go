package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/pkg/access"
)

// Credentials holds a node's or user's certificate, its private key (PKCS #8), and the cluster's CA
// certificates, all in PEM. CAPEM has two certificates during a CA rotation. CertPEM may include
// intermediates, which are also sent to peers; see [Authority.Introduce].
type Credentials struct{ CertPEM, KeyPEM, CAPEM []byte }

// ServerTLS returns the TLS configuration of a node.
//
// It allows only TLS 1.3 and the protocols in alpn. A client must present an unrevoked certificate
// for this cluster and generation; a user's certificate may be from an earlier generation. All
// roles are accepted, so the caller must pass the peer certificate to [IdentityOf] and decide which
// roles may use each protocol.
//
// revoked must not be nil and must be safe for concurrent use. Session resumption is disabled,
// because it would skip the revocation check. When a client is rejected, it receives a TLS alert,
// and the handshake returns a [*tls.CertificateVerificationError] for an unknown CA or an expired
// certificate, or a [*store.Error] with CodeDenied for anything else.
func ServerTLS(c Credentials, clusterID string, generation uint64, revoked func(serial string) bool, alpn []string) (*tls.Config, error) {
	if revoked == nil || len(alpn) == 0 {
		return nil, errors.New("server TLS configuration requires a revocation check and an ALPN protocol")
	}

	own, roots, id, err := c.parse()
	if err != nil {
		return nil, err
	}

	expect := peerCheck{own: id, revoked: revoked, alpn: slices.Clone(alpn)}
	if err := id.checkCluster(clusterID, generation); err != nil {
		return nil, fmt.Errorf("local certificate: %w", err)
	}
	if id.Role != access.Node {
		return nil, fmt.Errorf("local certificate: %s is not a node and cannot act as a server", id)
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{own},
		ClientAuth:             tls.RequireAndVerifyClientCert,
		ClientCAs:              roots,
		NextProtos:             expect.alpn,
		SessionTicketsDisabled: true,
		VerifyConnection:       expect.verify,
	}, nil
}

// ClientTLS returns the TLS configuration with which a node or user connects to a node.
//
// It allows only TLS 1.3 and the protocol alpn. The server must present an unrevoked node
// certificate for this cluster and generation; users also accept later generations. If wantNodeID
// is not empty, the server must have that ID. Host names are not checked. revoked may be nil if the
// caller has no revocation list, as in the CLI. Expiry is checked against the returned
// configuration's Time function, if the caller sets it.
//
// In TLS 1.3 the client's handshake ends before the server has checked its certificate,
// so a rejection is reported by the first read.
func ClientTLS(c Credentials, clusterID string, generation uint64, revoked func(string) bool, alpn string, wantNodeID string) (*tls.Config, error) {
	if alpn == "" {
		return nil, errors.New("client TLS configuration requires an ALPN protocol")
	}

	own, roots, id, err := c.parse()
	if err != nil {
		return nil, err
	}

	expect := peerCheck{own: id, revoked: revoked, alpn: []string{alpn}}
	if err := id.checkCluster(clusterID, generation); err != nil {
		return nil, fmt.Errorf("local certificate: %w", err)
	}

	cfg := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{own},
		NextProtos:             expect.alpn,
		SessionTicketsDisabled: true, // never resume a session; ClientSessionCache is left nil too
		// The standard verification checks the host name. VerifyConnection, which is
		// always called, checks the cluster and the node instead.
		InsecureSkipVerify: true,
	}
	cfg.VerifyConnection = func(cs tls.ConnectionState) error {
		if len(cs.PeerCertificates) == 0 {
			return denied("the peer presented no certificate")
		}

		intermediatePool := x509.NewCertPool() // may hold the next CA, cross-signed by the trusted CA
		for _, c := range cs.PeerCertificates[1:] {
			intermediatePool.AddCert(c)
		}
		options := x509.VerifyOptions{Roots: roots, Intermediates: intermediatePool, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
		if cfg.Time != nil {
			options.CurrentTime = cfg.Time()
		}
		_, err := cs.PeerCertificates[0].Verify(options)
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: cs.PeerCertificates, Err: err}
		}
		return expect.verifyNode(cs, wantNodeID)
	}
	return cfg, nil
}

// parse returns the key pair, the pool of trusted CAs, and the certificate's identity.
func (c Credentials) parse() (own tls.Certificate, roots *x509.CertPool, id Identity, err error) {
	own, err = tls.X509KeyPair(c.CertPEM, c.KeyPEM)
	if err != nil {
		return own, nil, id, fmt.Errorf("local certificate: %w", err)
	}

	roots = x509.NewCertPool()
	if !roots.AppendCertsFromPEM(c.CAPEM) {
		return own, nil, id, errors.New("no CA certificate found")
	}

	id, err = IdentityOf(own.Leaf)
	if err != nil {
		return own, nil, id, fmt.Errorf("local certificate: %w", err)
	}
	return own, roots, id, nil
}

// peerCheck checks the identity of a peer whose certificate is already verified.
type peerCheck struct {
	own     Identity
	revoked func(serial string) bool // nil disables the revocation check
	alpn    []string
}

// verify checks a peer of any role.
func (p peerCheck) verify(cs tls.ConnectionState) error {
	_, err := p.identify(cs)
	return err
}

// verifyNode checks that the peer is a node and, unless wantNodeID is empty, that it has that ID.
func (p peerCheck) verifyNode(cs tls.ConnectionState, wantNodeID string) error {
	id, err := p.identify(cs)
	if err != nil {
		return err
	}
	if id.Role != access.Node {
		return denied("%s is not a node", id)
	}
	if wantNodeID != "" && id.NodeID != wantNodeID {
		return denied("connected to node %s (%s), but expected node %s", id.NodeID, id.Name, wantNodeID)
	}
	return nil
}

// identify checks the peer and returns its identity.
func (p peerCheck) identify(cs tls.ConnectionState) (Identity, error) {
	if !slices.Contains(p.alpn, cs.NegotiatedProtocol) {
		return Identity{}, denied("the peer supports none of the protocols %q", p.alpn)
	}
	if len(cs.PeerCertificates) == 0 {
		return Identity{}, denied("the peer presented no certificate")
	}

	id, err := IdentityOf(cs.PeerCertificates[0])
	if err != nil {
		return Identity{}, err
	}
	if err := p.checkCluster(id); err != nil {
		return Identity{}, err
	}
	if p.revoked != nil && p.revoked(id.Serial) {
		return Identity{}, denied("the certificate %s of %s was revoked", id.Serial, id)
	}
	return id, nil
}

// checkCluster compares the peer's cluster and generation with the local certificate's. A
// generation mismatch is reported as an [*OtherGeneration].
func (p peerCheck) checkCluster(id Identity) error {
	if id.ClusterID != p.own.ClusterID {
		return denied("%s belongs to cluster %s, not %s", id, id.ClusterID, p.own.ClusterID)
	}

	same := id.Generation == p.own.Generation && id.Recovery == p.own.Recovery
	peerIsEarlierUser := id.Role != access.Node && id.Generation < p.own.Generation
	selfIsEarlierUser := p.own.Role != access.Node && id.Generation > p.own.Generation
	if same || peerIsEarlierUser || selfIsEarlierUser {
		return nil
	}

	return &OtherGeneration{Own: p.own, Peer: id}
}

// checkCluster returns an error unless id belongs to the given cluster and generation.
func (id Identity) checkCluster(clusterID string, generation uint64) error {
	if id.ClusterID != clusterID || id.Generation != generation {
		return denied("the certificate of %s is for another cluster or another disaster recovery of this cluster: got cluster %s (generation %d), expected cluster %s (generation %d)", id, id.ClusterID, id.Generation, clusterID, generation)
	}
	return nil
}
