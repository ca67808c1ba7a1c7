package pki

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

// MaxCSR is the maximum size of a certificate request in bytes. One with an ECDSA P-384
// key and a long name has less than 600.
const MaxCSR = 4 << 10

// EnrolServerTLS returns the TLS configuration of a node for clients without a
// certificate. It allows only TLS 1.3 and the protocol alpn. The node sends its
// certificate together with those of the authorities, because the client knows only the
// fingerprint of one of them.
func EnrolServerTLS(c Credentials, alpn string) (*tls.Config, error) {
	own, _, id, err := c.parse()
	if err != nil {
		return nil, err
	}
	if id.Role != access.Node || alpn == "" {
		return nil, fmt.Errorf("own certificate: %s cannot serve, only a node can, and one protocol", id)
	}

	own.Certificate = slices.Clone(own.Certificate)
	for rest := c.CAPEM; ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			break
		}
		own.Certificate = append(own.Certificate, block.Bytes)
	}

	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{own},
		NextProtos:             []string{alpn},
		SessionTicketsDisabled: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if cs.NegotiatedProtocol != alpn {
				return denied("the peer does not speak %q", alpn)
			}
			return nil
		},
	}, nil
}

// ForNewcomers returns a function for tls.Config.GetConfigForClient. It selects cfg for
// a client that offers only the protocol alpn. All other clients keep the configuration
// that requires a certificate, so that no client can choose between the two.
func ForNewcomers(cfg *tls.Config, alpn string) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	return func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if len(hello.SupportedProtos) == 1 && hello.SupportedProtos[0] == alpn {
			return cfg, nil
		}
		return nil, nil
	}
}

// NewcomerTLS returns the TLS configuration with which the holder of a token connects
// to a node. Before any data is sent, the node must show the certificate of a node that
// is signed by the authority with this fingerprint (SHA-256 of its DER) and belongs to
// the same cluster. Otherwise the error is an *store.Error of CodeDenied.
func NewcomerTLS(fingerprint [32]byte, alpn string) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{alpn},
		SessionTicketsDisabled: true,
		// The standard verification needs the certificate of the authority and a host
		// name. VerifyConnection, which is always called, verifies the fingerprint instead.
		InsecureSkipVerify: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if cs.NegotiatedProtocol != alpn {
				return denied("the server does not speak %q", alpn)
			}
			if len(cs.PeerCertificates) == 0 {
				return denied("the server showed no certificate")
			}

			for _, ca := range cs.PeerCertificates[1:] {
				if sha256.Sum256(ca.Raw) == fingerprint {
					_, err := verifyNode(cs.PeerCertificates[0], ca, cs.PeerCertificates[1:])
					return err
				}
			}

			return denied("the server is not of the cluster that the token is for: it does not have the authority %s", hex.EncodeToString(fingerprint[:8])).
				WithHint("look at the address, and at where the token comes from; nothing was said to the server\nif the authority was replaced since (cpctl cluster rotate-ca), an admin makes another token: cpctl token create")
		},
	}
}

// verifyNode verifies the certificate of a node. Its issuer is ca, or the next
// authority if ca has certified that one.
func verifyNode(cert, ca *x509.Certificate, intermediates []*x509.Certificate) (Identity, error) {
	id, err := verifyIssuer(cert, ca, intermediates, x509.ExtKeyUsageServerAuth)
	if err != nil {
		return id, err
	}
	if id.Role != access.Node {
		return id, denied("the server is %s, which is not a node", id)
	}
	return id, nil
}

// notValidNow returns the error for a certificate that is not valid at the time of this
// machine. One of the two clocks is or was wrong.
func notValidNow(cert *x509.Certificate) error {
	what, why := "the certificate that the cluster shows", "the log of the node says why it has no newer one"
	if cert.IsCA {
		what = "the authority of the cluster"
		why = "a clock was wrong when the cluster was founded:\n" +
			"an admin types cpctl cluster rotate-ca at a node, and then makes another token: cpctl token create"
	}

	now := time.Now()
	term := "it has expired at " + cert.NotAfter.UTC().Format(time.RFC3339)
	if now.Before(cert.NotBefore) {
		term = "it begins at " + cert.NotBefore.UTC().Format(time.RFC3339)
	}
	return denied("%s is not good now: %s, and the clock of this machine says %s%.0w", what, term, now.UTC().Format(time.RFC3339), errtext.ErrClock).
		WithHint("set the clock of this machine; if it is right, %s", why)
}

// verifyIssuer verifies that an authority has issued a certificate and belongs to the
// same cluster.
func verifyIssuer(cert, ca *x509.Certificate, intermediates []*x509.Certificate, use x509.ExtKeyUsage) (Identity, error) {
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(ca)
	for _, c := range intermediates {
		between.AddCert(c)
	}
	if _, err := cert.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{use}}); err != nil {
		var invalid x509.CertificateInvalidError
		if errors.As(err, &invalid) && invalid.Reason == x509.Expired {
			return Identity{}, notValidNow(invalid.Cert)
		}
		return Identity{}, denied("the certificate was not issued by the cluster's authority, or is not good now: %v", err)
	}

	id, err := IdentityOf(cert)
	if err != nil {
		return id, err
	}
	if !ca.IsCA || len(ca.URIs) != 1 || ca.URIs[0].String() != uriScheme+"://"+id.ClusterID {
		return id, denied("%s is of cluster %s, and the authority is not", id, id.ClusterID)
	}
	return id, nil
}

// CheckEnrolment checks the answer of a cluster to a newcomer. The certificate must be
// for the key of the request, and signed by one of the authorities in the answer, one
// of which must have this fingerprint. During a roll-over the signer may be the other
// one, because NewcomerTLS has already verified the node with the fingerprint.
func CheckEnrolment(fingerprint [32]byte, csrDER, certPEM, caPEM []byte) (Identity, error) {
	asked, err := x509.ParseCertificateRequest(csrDER)
	if err != nil {
		return Identity{}, err
	}

	cert, err := parseCertPEM(certPEM)
	if err != nil {
		return Identity{}, damaged("the certificate that the cluster sent: %v", err)
	}
	if !samePublicKey(asked.PublicKey, cert.PublicKey) {
		return Identity{}, damaged("the certificate that the cluster sent is for another key")
	}

	cas, err := parseBundle(caPEM)
	if err != nil {
		return Identity{}, damaged("the authority that the cluster sent: %v", err)
	}
	if !slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return sha256.Sum256(ca.Raw) == fingerprint }) {
		return Identity{}, damaged("the cluster sent another authority than that of the token")
	}

	for _, ca := range cas {
		var id Identity
		id, err = verifyIssuer(cert, ca, nil, x509.ExtKeyUsageClientAuth)
		if err == nil {
			return id, nil
		}
	}

	return Identity{}, err
}

// CSRKey returns the SHA-256, in hex, of the public key in a certificate request, after
// a check that its holder has the private key.
func CSRKey(csrDER []byte) (string, error) {
	if len(csrDER) > MaxCSR {
		return "", store.Errorf(store.CodeInvalid, "a certificate request of %d bytes; at most %d are allowed", len(csrDER), MaxCSR)
	}

	csr, err := x509.ParseCertificateRequest(csrDER)
	if err == nil {
		err = checkMemberKey(csr.PublicKey) // before the signature, whose check is slow for a large key
	}
	if err == nil {
		err = csr.CheckSignature()
	}
	if err != nil {
		return "", store.Errorf(store.CodeInvalid, "certificate request: %v", err)
	}

	return fmt.Sprintf("%x", sha256.Sum256(csr.RawSubjectPublicKeyInfo)), nil
}
