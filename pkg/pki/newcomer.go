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

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

// MaxCSR is the maximum size of a certificate request in bytes. Even a request with an ECDSA P-384
// key and a long name is smaller than 600 bytes.
const MaxCSR = 4 << 10

// EnrolServerTLS returns a node's TLS configuration for clients that have no certificate yet. It
// allows only TLS 1.3 and the protocol alpn. The node sends the CA certificates along with its own,
// because the client knows only a CA fingerprint.
func EnrolServerTLS(c Credentials, alpn string) (*tls.Config, error) {
	own, _, id, err := c.parse()
	if err != nil {
		return nil, err
	}
	if id.Role != access.Node || alpn == "" {
		return nil, fmt.Errorf("local certificate: %s cannot serve enrollment, which requires a node certificate and an ALPN protocol", id)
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
				return denied("the peer does not support protocol %q", alpn)
			}
			return nil
		},
	}, nil
}

// ForNewcomers returns a callback for [tls.Config.GetConfigForClient] that selects cfg if the
// client offers only the protocol alpn. All other clients get the default configuration, which
// requires a certificate, so a client without one cannot negotiate any other protocol.
func ForNewcomers(cfg *tls.Config, alpn string) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	return func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if len(hello.SupportedProtos) == 1 && hello.SupportedProtos[0] == alpn {
			return cfg, nil
		}
		return nil, nil
	}
}

// NewcomerTLS returns the TLS configuration for connecting to a node with a join or login token.
// Before any data is sent, the server must present a node certificate from the CA with the given
// fingerprint (the SHA-256 of its DER encoding), for the same cluster as that CA. Otherwise the
// handshake fails with a [*store.Error] with CodeDenied.
func NewcomerTLS(fingerprint [32]byte, alpn string) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{alpn},
		SessionTicketsDisabled: true,
		// The standard verification needs the CA certificate and a host name. VerifyConnection, which
		// is always called, verifies the CA fingerprint instead.
		InsecureSkipVerify: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if cs.NegotiatedProtocol != alpn {
				return denied("the server does not support protocol %q", alpn)
			}
			if len(cs.PeerCertificates) == 0 {
				return denied("the server presented no certificate")
			}

			for _, ca := range cs.PeerCertificates[1:] {
				if sha256.Sum256(ca.Raw) == fingerprint {
					_, err := verifyNode(cs.PeerCertificates[0], ca, cs.PeerCertificates[1:])
					return err
				}
			}

			return denied("the server does not belong to the cluster that issued the token: it did not present CA %s", hex.EncodeToString(fingerprint[:8])).
				WithHint("check the server address and which cluster issued the token; the token was not sent\nif the CA has been rotated since (cpctl cluster rotate-ca), ask an admin for a new token: cpctl token create")
		},
	}
}

// verifyNode verifies that cert is a node certificate issued by ca, or by a successor that ca has
// cross-signed.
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

// notValidNow returns the error for a certificate that is expired or not yet valid according to the
// local clock. Either the local clock or the issuer's clock may be wrong.
func notValidNow(cert *x509.Certificate) error {
	subject, advice := "the server's certificate", "check the node's log to see why the certificate was not renewed"
	if cert.IsCA {
		subject = "the cluster's CA certificate"
		advice = "ask an admin to replace the CA as a node's log describes, and then to create a new token: cpctl token create"
	}

	now := time.Now()
	term := "it expired at " + cert.NotAfter.UTC().Format(time.RFC3339)
	if now.Before(cert.NotBefore) {
		term = "it becomes valid at " + cert.NotBefore.UTC().Format(time.RFC3339)
	}
	return denied("%s is not valid: %s, and the time on this machine is %s%.0w", subject, term, now.UTC().Format(time.RFC3339), errtext.ErrClock).
		WithHint("set the clock of this machine; if it is already correct, %s", advice)
}

// verifyIssuer verifies that cert chains to ca and that both belong to the same cluster.
func verifyIssuer(cert, ca *x509.Certificate, intermediates []*x509.Certificate, use x509.ExtKeyUsage) (Identity, error) {
	roots, intermediatePool := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(ca)
	for _, c := range intermediates {
		intermediatePool.AddCert(c)
	}
	if _, err := cert.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediatePool, KeyUsages: []x509.ExtKeyUsage{use}}); err != nil {
		var invalid x509.CertificateInvalidError
		if errors.As(err, &invalid) && invalid.Reason == x509.Expired {
			return Identity{}, notValidNow(invalid.Cert)
		}
		return Identity{}, denied("the certificate is invalid or was not issued by the cluster's CA: %v", err)
	}

	id, err := IdentityOf(cert)
	if err != nil {
		return id, err
	}
	if !ca.IsCA || len(ca.URIs) != 1 || ca.URIs[0].String() != uriScheme+"://"+id.ClusterID {
		return id, denied("%s belongs to cluster %s, but the CA certificate is not for that cluster", id, id.ClusterID)
	}
	return id, nil
}

// CheckEnrolment validates the response to an enrollment request. The certificate must be for the
// key in csrDER and be signed by a CA in caPEM, and caPEM must include the CA with the given
// fingerprint. During a CA rotation the signer may be the other CA. That is safe because
// [NewcomerTLS] has already authenticated the node against the fingerprint.
func CheckEnrolment(fingerprint [32]byte, csrDER, certPEM, caPEM []byte) (Identity, error) {
	csr, err := x509.ParseCertificateRequest(csrDER)
	if err != nil {
		return Identity{}, err
	}

	cert, err := parseCertPEM(certPEM)
	if err != nil {
		return Identity{}, damaged("the cluster sent an invalid certificate: %v", err)
	}
	if !samePublicKey(csr.PublicKey, cert.PublicKey) {
		return Identity{}, damaged("the cluster sent a certificate for a different key")
	}

	cas, err := parseBundle(caPEM)
	if err != nil {
		return Identity{}, damaged("the cluster sent an invalid CA certificate: %v", err)
	}
	if !slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return sha256.Sum256(ca.Raw) == fingerprint }) {
		return Identity{}, damaged("the cluster sent a CA certificate that does not match the token")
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

// CSRKey verifies the signature of a certificate request and returns the SHA-256 of its public key
// in hex.
func CSRKey(csrDER []byte) (string, error) {
	if len(csrDER) > MaxCSR {
		return "", store.Errorf(store.CodeInvalid, "certificate request is too large: %d bytes (maximum %d)", len(csrDER), MaxCSR)
	}

	csr, err := x509.ParseCertificateRequest(csrDER)
	if err == nil {
		err = checkMemberKey(csr.PublicKey) // check the key type first, because verifying a signature is slow for a huge key
	}
	if err == nil {
		err = csr.CheckSignature()
	}
	if err != nil {
		return "", store.Errorf(store.CodeInvalid, "invalid certificate request: %v", err)
	}

	return fmt.Sprintf("%x", sha256.Sum256(csr.RawSubjectPublicKeyInfo)), nil
}
