package login

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// issuerTimeout limits one request to an issuer of JWTs.
const issuerTimeout = 20 * time.Second

// issuerClient returns a client for an issuer of JWTs. It trusts the CAs in caPEM, or the system's if
// that is empty. It follows no redirects, because requests carry credentials.
func issuerClient(ctx context.Context, caPEM string) (*http.Client, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if caPEM != "" {
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(caPEM)) {
			return nil, errors.New("the trust has an invalid CA certificate for its issuer")
		}
	}
	return &http.Client{
		Transport:     issuerTransport{ctx, transport},
		Timeout:       issuerTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// issuerTransport rejects unencrypted requests. It also binds every request to ctx, because x/oauth2
// sends the device authorization request without a context, where Ctrl-C could not stop it.
type issuerTransport struct {
	ctx  context.Context
	next http.RoundTripper
}

func (t issuerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := checkEncrypted(r.URL); err != nil {
		return nil, err
	}
	return t.next.RoundTrip(r.WithContext(t.ctx))
}

// checkEncrypted returns an error unless u is an https URL, or an http URL with a loopback address.
func checkEncrypted(u *url.URL) error {
	loopback := u.Scheme == "http" && net.ParseIP(u.Hostname()).IsLoopback()
	if u.Scheme == "https" || loopback {
		return nil
	}
	return cli.Usagef("the issuer's URL %q does not use https", u.Redacted())
}
