//go:build linux || darwin

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/cpctl/cpctl/pkg/reader"
)

// runOnMirror runs the provider and the shop on the files and keys of an existing mirror, until ctx
// is done. The provider listens at the tenant's issuer, and the shop at its client's redirect URI.
func runOnMirror(ctx context.Context, out io.Writer, dataDir, keysDir string) error {
	files, err := reader.Open(dataDir)
	if err != nil {
		return err
	}
	tenant, client, err := findShop(files)
	if err != nil {
		return err
	}
	pages, err := newDemoProvider(files, keysDir)
	if err != nil {
		return err
	}

	forProvider, err := listenAt(tenant.Issuer)
	if err != nil {
		return fmt.Errorf("issuer of tenant %s: %w", tenant.Slug, err)
	}
	defer forProvider.Close()
	forShop, err := listenAt(client.RedirectURIs[0])
	if err != nil {
		return fmt.Errorf("redirect URI of client shop: %w", err)
	}
	defer forShop.Close()

	app := newShop("http://" + forShop.Addr().String())
	app.tenants = []*seller{{Slug: tenant.Slug, Name: tenant.DisplayName, issuer: tenant.Issuer}}
	fmt.Fprintf(out, "Open the shop and log in:\n\n  %s\n\nPress Ctrl-C to stop the example.\n", app.address)
	return serve(ctx, map[net.Listener]http.Handler{forProvider: pages, forShop: app})
}

// findShop returns the first tenant that has a public client named shop, and that client.
func findShop(files *reader.Reader) (*reader.Tenant, *reader.Client, error) {
	slugs, err := files.Tenants()
	if err != nil {
		return nil, nil, err
	}
	for _, slug := range slugs {
		client, err := files.Client(slug, "shop")
		if errors.Is(err, reader.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		if client.TokenEndpointAuthMethod == "none" && len(client.RedirectURIs) > 0 {
			tenant, err := files.Tenant(slug)
			return tenant, client, err
		}
	}
	return nil, nil, errors.New("no tenant has a public client named shop; see the package comment in examples/login/main.go")
}

// listenAt listens on the host and port of a URL. It accepts only loopback addresses, because the
// example's users have no passwords.
func listenAt(address string) (net.Listener, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" || !net.ParseIP(u.Hostname()).IsLoopback() || u.Port() == "" {
		return nil, fmt.Errorf("%q must start with http://127.0.0.1:PORT", address)
	}
	return net.Listen("tcp", u.Host)
}
