package trusts

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/internal/base/jwks"
	"github.com/cpctl/cpctl/internal/base/text"
	"github.com/cpctl/cpctl/pkg/cluster"
)

const (
	// fetchTimeout covers both requests of a fetch.
	fetchTimeout = 10 * time.Second
	maxResponse  = 1 << 20
)

// source describes how to fetch an issuer's keys. Trusts with the same source share the keys.
type source struct {
	issuer    string
	ca        string // PEM; empty for the system's roots
	tokenFile string
}

// fetchKeys reads the issuer's discovery document and then the JWKS that it names. It uses only
// https and follows no redirects.
func fetchKeys(ctx context.Context, src source) (jwks.Set, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()

	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if src.ca != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(src.ca))
	}
	client := &http.Client{
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	token, err := readBearerToken(src.tokenFile)
	if err != nil {
		return nil, err
	}

	discoveryURL := strings.TrimSuffix(src.issuer, "/") + "/.well-known/openid-configuration"
	body, err := get(ctx, client, discoveryURL, token)
	if err != nil {
		return nil, err
	}
	var discovery struct {
		Issuer  string `json:"issuer"`
		JWKSURI string `json:"jwks_uri"`
	}
	if json.Unmarshal(body, &discovery) != nil {
		return nil, fmt.Errorf("%s is not a discovery document", discoveryURL)
	}
	if discovery.Issuer != src.issuer {
		return nil, fmt.Errorf("the discovery document is for issuer %.100q, not %q", discovery.Issuer, src.issuer)
	}
	jwksURL, err := url.Parse(discovery.JWKSURI)
	if err != nil || jwksURL.Scheme != "https" {
		return nil, fmt.Errorf("the issuer's jwks_uri %.100q is not an https URL", discovery.JWKSURI)
	}

	// Kubernetes names its API server by another address in jwks_uri. The token goes to another host
	// only if the issuer's own CA vouches for that host.
	if src.ca == "" && !strings.HasPrefix(discoveryURL, "https://"+jwksURL.Host+"/") {
		token = ""
	}
	if body, err = get(ctx, client, jwksURL.String(), token); err != nil {
		return nil, err
	}
	return parseKeys(body)
}

// get returns the body of a response. Errors never quote the body.
func get(ctx context.Context, client *http.Client, address, token string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	if resp.StatusCode/100 == 3 {
		return nil, fmt.Errorf("GET %s: status %d; redirects are not followed", address, resp.StatusCode)
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: status %d", address, resp.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	if err == nil && len(body) > maxResponse {
		err = errors.New("the response is larger than 1 MiB")
	}
	if err != nil {
		return nil, fmt.Errorf("GET %s: %w", address, err)
	}
	return body, nil
}

// readBearerToken returns the token in a file, or "" if path is empty. The file is read for every
// fetch, because Kubernetes replaces it.
func readBearerToken(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a named pipe must not block
	if err != nil {
		return "", err
	}
	defer f.Close()
	if st, err := f.Stat(); err != nil || !st.Mode().IsRegular() || st.Size() > cluster.MaxJWT {
		return "", fmt.Errorf("%s is not a regular file of at most 32 KiB", path)
	}

	b, err := io.ReadAll(io.LimitReader(f, cluster.MaxJWT))
	if err != nil {
		return "", err
	}
	b, err = text.Decode(b)
	token := strings.TrimSpace(string(b))
	if err != nil || !isWord(token) {
		return "", fmt.Errorf("%s does not contain a bearer token", path)
	}
	return token, nil
}
