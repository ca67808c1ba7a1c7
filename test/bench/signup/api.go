package signup

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// api sends HTTP requests to one server, and reuses its connections.
type api struct {
	url    string
	client *http.Client
}

type request struct {
	method, path string
	header       http.Header
	body         []byte
}

type response struct {
	status int
	etag   string
	body   []byte
}

func newAPI(url string, transport *http.Transport) api {
	transport.MaxIdleConnsPerHost = fillers
	return api{url, &http.Client{Transport: transport, Timeout: nodes.Patience}}
}

func socketAPI(n *nodes.Node) api {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(n.Server(), "unix:"))
	}
	return newAPI("http://node", &http.Transport{DialContext: dial})
}

// remoteAPI connects to a node over TLS, with the file that "cpctl context export" writes.
func remoteAPI(n *nodes.Node, file string) (api, error) {
	pem, err := os.ReadFile(file)
	if err != nil {
		return api{}, err
	}
	cert, err := tls.X509KeyPair(pem, pem)
	if err != nil {
		return api{}, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	config := &tls.Config{
		Certificates:       []tls.Certificate{cert},
		InsecureSkipVerify: true, // VerifyConnection checks all but the host name
		VerifyConnection: func(state tls.ConnectionState) error {
			_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots})
			return err
		},
	}
	return newAPI("https://"+n.Address, &http.Transport{TLSClientConfig: config}), nil
}

func (a api) send(r request) (response, error) {
	req, err := http.NewRequest(r.method, a.url+r.path, bytes.NewReader(r.body))
	if err != nil {
		return response{}, err
	}
	maps.Copy(req.Header, r.header)
	answer, err := a.client.Do(req)
	if err != nil {
		return response{}, err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	return response{answer.StatusCode, answer.Header.Get("ETag"), body}, err
}
