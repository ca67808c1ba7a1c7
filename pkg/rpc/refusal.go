package rpc

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// TLS alerts (RFC 8446, section 6) with which a server rejects the client. crypto/tls exports no
// type for alerts received from the peer, so they are matched by text.
var (
	// alertBad is bad_certificate: the certificate is revoked, was issued on the other side of a
	// disaster recovery, or has a role without access.
	alertBad       = tls.AlertError(42).Error()
	alertRevoked   = tls.AlertError(44).Error() // certificate_revoked
	alertExpired   = tls.AlertError(45).Error() // certificate_expired: expired or not yet valid
	alertUnknown   = tls.AlertError(46).Error() // certificate_unknown
	alertUnknownCA = tls.AlertError(48).Error() // unknown_ca
	alertDenied    = tls.AlertError(49).Error() // access_denied
	alertRequired  = tls.AlertError(116).Error()
	alertProtocol  = tls.AlertError(120).Error() // no_application_protocol
	alertVersion   = tls.AlertError(70).Error()  // protocol_version
)

// explainRefusal returns a CodeDenied error with a hint if err means that the server rejected the
// client or the client rejected the server. It returns a CodeUnavailable error for an unknown host
// name. For errors that a retry may fix, such as a failed connection, it returns nil.
func (c *Client) explainRefusal(server string, err error) *store.Error {
	if path, local := strings.CutPrefix(server, "unix:"); local {
		return socketRefusal(path, err)
	}

	if own, ok := errors.AsType[*store.Error](err); ok {
		if errors.As(err, new(*pki.OtherGeneration)) {
			return store.Errorf(store.CodeDenied, "server %s: %s", server, own.Message).WithHint("%s", own.Hint)
		}
		if own.Code == store.CodeDenied && own.Hint == "" { // from package pki: wrong cluster, or not a node
			return store.Errorf(store.CodeDenied, "server %s: %s", server, own.Message).
				WithHint("%s", c.suggestContext("check the server and identity in use"))
		}
		if own.Code == store.CodeDenied || own.Code == store.CodeInvalid {
			return own
		}
		return nil
	}

	if dnsErr, ok := errors.AsType[*net.DNSError](err); ok && dnsErr.IsNotFound {
		return store.Errorf(store.CodeUnavailable, "cannot connect to %s: no such host", server).
			WithHint("%s", c.suggestContext("check the host name"))
	}
	if errors.As(err, new(tls.RecordHeaderError)) {
		return store.Errorf(store.CodeDenied, "server %s is not a cpctl node: it does not use TLS", server).
			WithHint("use the address from the node's --listen flag; %s", c.suggestContext("check the server in use"))
	}

	if theirs, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return c.untrustedServer(server, theirs)
	}

	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return c.explainAlert(server, op.Err.Error())
	}
	return nil
}

// untrustedServer returns the error for a server whose certificate failed verification.
func (c *Client) untrustedServer(server string, err *tls.CertificateVerificationError) *store.Error {
	var invalid x509.CertificateInvalidError
	expired := errors.As(err, &invalid) && invalid.Reason == x509.Expired
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return store.Errorf(store.CodeDenied,
			"the certificate of server %s is signed by an unknown CA: the server belongs to another cluster, or the cluster's CA was rotated",
			server).
			WithHint("%s\nif the CA was rotated (cpctl cluster rotate-ca), %s",
				c.suggestContext("check the server in use"), c.loginHint())
	case expired && invalid.Cert.IsCA:
		return clockError("the CA certificate of server %s is valid from %s to %s, but the time on this machine is %s",
			server, formatTime(invalid.Cert.NotBefore), formatTime(invalid.Cert.NotAfter), formatTime(time.Now())).
			WithHint("check this machine's clock; if it is correct, replace the CA as a node's log describes,\nthen %s",
				c.loginHint())
	case expired:
		at := invalid.Cert
		return clockError("the certificate of server %s is valid from %s to %s, but the time on this machine is %s",
			server, formatTime(at.NotBefore), formatTime(at.NotAfter), formatTime(time.Now())).
			WithHint("check this machine's clock; if it is correct, the node failed to renew its certificate: see the node's log")
	}

	return store.Errorf(store.CodeDenied, "server %s did not present a valid node certificate: %v", server, err.Err)
}

// explainAlert returns the error for a TLS alert from a server, or nil if a retry may succeed.
func (c *Client) explainAlert(server, alert string) *store.Error {
	who := "the client certificate"
	if own := c.credentials.Load(); own != nil {
		if id, err := own.Identity(); err == nil {
			who = "the certificate of " + id.String()
		}
	}
	refused := func(why string) *store.Error {
		return store.Errorf(store.CodeDenied, "server %s rejected %s: %s", server, who, why)
	}
	switch alert {
	case alertExpired:
		return clockError("%v", refused("it has expired or is not yet valid according to the server's clock")).
			WithHint("compare the clocks of both machines; if the certificate has expired, %s", c.loginHint())
	case alertUnknownCA:
		return refused("it was issued by another cluster, or by a CA that has since been rotated").
			WithHint("%s\nif the CA was rotated (cpctl cluster rotate-ca), %s",
				c.suggestContext("check the server and identity in use"), c.loginHint())
	case alertBad, alertRevoked, alertUnknown, alertDenied, alertRequired:
		if c.hasTrust() {
			return refused("its trust was deleted, or it was issued before the cluster was recovered").
				WithHint("%s", c.loginHint())
		}
		return refused("it was revoked, or was issued before the cluster was recovered").
			WithHint("%s", c.loginHint())
	case alertProtocol:
		return store.Errorf(store.CodeDenied, "server %s does not support the protocol of this cpctl version", server).
			WithHint("check that the port is a node's --listen port and that the versions match: cpctl version")
	case alertVersion:
		return store.Errorf(store.CodeDenied, "server %s does not support TLS 1.3", server).
			WithHint("check that the port is a node's --listen port")
	}

	return nil // internal errors and similar alerts may be temporary
}

// checkCertificate returns an error if the client's own certificate has expired or is not yet valid.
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
	case now.After(cert.NotAfter) && id.Trust != "":
		return store.Errorf(store.CodeDenied, "the login of %s expired on %s", id, formatTime(cert.NotAfter)).
			WithHint("%s", c.loginHint())
	case now.After(cert.NotAfter):
		return store.Errorf(store.CodeDenied, "the certificate of %s expired on %s", id, formatTime(cert.NotAfter)).
			WithHint("log in again with a new token: %s\nan admin can create the token: %s\n(the time on this machine is %s)",
				c.loginCommand(), tokenCommand(id), formatTime(now))
	case now.Before(cert.NotBefore):
		return clockError("the certificate of %s is not valid before %s, but the time on this machine is %s",
			id, formatTime(cert.NotBefore), formatTime(now)).
			WithHint("check this machine's clock")
	}

	return nil
}

// tokenCommand returns the command that creates a login token with the same rights as id.
func tokenCommand(id pki.Identity) string {
	name, _, _ := strings.Cut(id.Name, access.OwnerSeparator)
	command := "cpctl token create --role " + store.ShellWord(string(id.Actor("").AtMost().Role)) + " --name " + store.ShellWord(name)
	switch {
	case id.Owner != "":
		command += " --owner " + store.ShellWord(id.Owner)
	case id.Tenant != "":
		command += " -t " + store.ShellWord(id.Tenant)
	}
	return command
}

// clockError returns a CodeDenied error that is marked as possibly caused by a wrong clock.
func clockError(format string, args ...any) *store.Error {
	return store.Errorf(store.CodeDenied, "%s%.0w", fmt.Sprintf(format, args...), errtext.ErrClock)
}

// OfClocks reports whether err may be caused by an incorrect clock, in which case correcting the
// clock resolves it.
func OfClocks(err error) bool {
	return errors.Is(err, errtext.ErrClock)
}

// hasTrust reports whether the client's certificate comes from a trust.
func (c *Client) hasTrust() bool {
	own := c.credentials.Load()
	if own == nil {
		return false
	}
	id, err := own.Identity()
	return err == nil && id.Trust != ""
}

// loginHint tells the user how to obtain new credentials.
func (c *Client) loginHint() string {
	if !c.hasTrust() {
		return "log in again with a new token: " + c.loginCommand()
	}

	// On its own line, the long command is not wrapped.
	command := cmp.Or(c.opts.Login, "cpctl login HOST:PORT --trust NAME --ca-fingerprint FINGERPRINT")
	if strings.Contains(command, " --token-file ") {
		return "a JWT works only once, so log in again when the file has a new one:\n" + command
	}
	return "log in again:\n" + command
}

// loginCommand returns the command that error hints suggest for obtaining new credentials.
func (c *Client) loginCommand() string {
	if c.opts.Login != "" {
		return c.opts.Login
	}
	if own := c.credentials.Load(); own != nil {
		if id, err := own.Identity(); err == nil && id.Role == access.Node {
			return "cpctl node --join HOST:PORT --token-file FILE, after you move the contents of its data directory aside"
		}
	}
	return "cpctl login HOST:PORT --token-file FILE --name CONTEXT"
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
