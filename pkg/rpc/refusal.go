package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// TLS alerts (RFC 8446, section 6) with which a server refuses our certificate.
// crypto/tls has no types for the alerts of the other side, only these texts.
var (
	alertBad       = tls.AlertError(42).Error() // bad_certificate: revoked, another generation, or a role without access
	alertRevoked   = tls.AlertError(44).Error() // certificate_revoked
	alertExpired   = tls.AlertError(45).Error() // certificate_expired, or not good yet
	alertUnknown   = tls.AlertError(46).Error() // certificate_unknown
	alertUnknownCA = tls.AlertError(48).Error() // unknown_ca
	alertDenied    = tls.AlertError(49).Error() // access_denied
	alertRequired  = tls.AlertError(116).Error()
	alertProtocol  = tls.AlertError(120).Error() // no_application_protocol
	alertVersion   = tls.AlertError(70).Error()  // protocol_version
)

// explainRefusal returns an error of CodeDenied with a hint if the server has refused
// us, or we the server. For an unknown host name the error has CodeUnavailable. For all
// other errors, such as a failed connection, it returns nil, because a later attempt
// may succeed.
func (c *Client) explainRefusal(server string, err error) *store.Error {
	if path, local := strings.CutPrefix(server, "unix:"); local {
		return socketRefusal(path, err)
	}

	var own *store.Error
	if errors.As(err, &own) {
		if errors.As(err, new(*pki.OtherGeneration)) {
			return store.Errorf(store.CodeDenied, "server %s: %s", server, own.Message).WithHint("%s", own.Hint)
		}
		if own.Code == store.CodeDenied && own.Hint == "" { // of package pki: another cluster, no node
			return store.Errorf(store.CodeDenied, "server %s: %s", server, own.Message).
				WithHint("see where the commands go and as whom: cpctl context show")
		}
		if own.Code == store.CodeDenied || own.Code == store.CodeInvalid {
			return own
		}
		return nil
	}

	var unnamed *net.DNSError
	if errors.As(err, &unnamed) && unnamed.IsNotFound {
		return store.Errorf(store.CodeUnavailable, "cannot connect to %s: there is no such host", server).
			WithHint("is the name right? see: cpctl context show")
	}
	if errors.As(err, new(tls.RecordHeaderError)) {
		return store.Errorf(store.CodeDenied, "server %s is no node: it does not speak TLS", server).
			WithHint("the address of a node is that of its --listen; see where the commands go: cpctl context show")
	}

	var theirs *tls.CertificateVerificationError
	if errors.As(err, &theirs) {
		return c.untrustedServer(server, theirs)
	}

	var op *net.OpError
	if errors.As(err, &op) && op.Op == "remote error" {
		return c.explainAlert(server, op.Err.Error())
	}
	return nil
}

// untrustedServer returns the error for a server whose certificate we do not accept.
func (c *Client) untrustedServer(server string, err *tls.CertificateVerificationError) *store.Error {
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return store.Errorf(store.CodeDenied, "server %s is of another cluster than this context, or the authority of the cluster was replaced since: its certificate has another one", server).
			WithHint("see where the commands go: cpctl context show\nif it is the cluster that is meant (cpctl cluster rotate-ca was used), log in again with a new token: %s", c.loginCommand())
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && invalid.Cert.IsCA:
		return clockError("the authority of the cluster of server %s is good from %s to %s, and the clock of this machine says %s",
			server, formatTime(invalid.Cert.NotBefore), formatTime(invalid.Cert.NotAfter), formatTime(time.Now())).
			WithHint("set the clock; if it is right, a clock was wrong when the cluster was founded: type cpctl cluster rotate-ca at a node,\nand log in again with a new token: %s", c.loginCommand())
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		at := invalid.Cert
		return clockError("the certificate of server %s is good from %s to %s, and the clock of this machine says %s",
			server, formatTime(at.NotBefore), formatTime(at.NotAfter), formatTime(time.Now())).
			WithHint("set the clock; if it is right, the node has not renewed its certificate: its log says why")
	}

	return store.Errorf(store.CodeDenied, "the certificate of server %s is not that of a node: %v", server, err.Err)
}

// explainAlert returns the error for a server that does not accept our certificate.
func (c *Client) explainAlert(server, alert string) *store.Error {
	who := "our certificate"
	if c.opts.Credentials != nil {
		if id, err := c.opts.Credentials.Identity(); err == nil {
			who = "the certificate of " + id.String()
		}
	}
	refused := func(why string) *store.Error {
		return store.Errorf(store.CodeDenied, "server %s refuses %s: %s", server, who, why)
	}
	switch alert {
	case alertExpired:
		return clockError("%v", refused("by its clock it has expired or is not good yet")).
			WithHint("compare the clocks of both machines; if it has expired, log in again: %s", c.loginCommand())
	case alertUnknownCA:
		return refused("it was not issued by that cluster, or by an authority that was replaced since").
			WithHint("see where the commands go and as whom: cpctl context show\nif it is the cluster that is meant (cpctl cluster rotate-ca was used), log in again with a new token: %s", c.loginCommand())
	case alertBad, alertRevoked, alertUnknown, alertDenied, alertRequired:
		return refused("it was revoked, or is of a time before the cluster was recovered").
			WithHint("log in again with a new token: %s", c.loginCommand())
	case alertProtocol:
		return store.Errorf(store.CodeDenied, "server %s does not speak the protocol of this cpctl", server).
			WithHint("is it the port of a node (--listen), and of this version? see: cpctl version")
	case alertVersion:
		return store.Errorf(store.CodeDenied, "server %s does not speak TLS 1.3", server).WithHint("is it the port of a node (--listen)?")
	}

	return nil // internal errors and similar alerts may be temporary
}

// checkCertificate checks that our own certificate is valid now.
func (c *Client) checkCertificate(own pki.Credentials, now time.Time) error {
	id, err := own.Identity()
	if err != nil {
		return err
	}

	cert, err := own.Leaf()
	if err != nil {
		return err
	}

	switch {
	case now.After(cert.NotAfter):
		return store.Errorf(store.CodeDenied, "the certificate of %s expired on %s", id, formatTime(cert.NotAfter)).
			WithHint("log in again with a new token: %s\nan admin makes one: cpctl token create --role %s --name %s\n(the clock of this machine says %s)",
				c.loginCommand(), id.Role, id.Name, formatTime(now))
	case now.Before(cert.NotBefore):
		return clockError("the certificate of %s is good from %s on, and the clock of this machine says %s", id, formatTime(cert.NotBefore), formatTime(now)).
			WithHint("set the clock")
	}

	return nil
}

// clockError returns an error of CodeDenied for which [OfClocks] is true.
func clockError(format string, args ...any) *store.Error {
	return store.Errorf(store.CodeDenied, "%s%.0w", fmt.Sprintf(format, args...), errtext.ErrClock)
}

// OfClocks reports whether an error may be caused by a wrong clock, so that it
// disappears when the clock is set.
func OfClocks(err error) bool {
	return errors.Is(err, errtext.ErrClock)
}

// loginCommand returns the command for new credentials.
func (c *Client) loginCommand() string {
	if c.opts.Login != "" {
		return c.opts.Login
	}
	if c.opts.Credentials != nil {
		if id, err := c.opts.Credentials.Identity(); err == nil && id.Role == access.Node {
			return "cpctl node --join HOST:PORT --token-file FILE, with an empty data directory"
		}
	}
	return "cpctl login HOST:PORT --token-file FILE --name CONTEXT"
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
