//go:build linux || darwin

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/node"
	"github.com/cpctl/cpctl/pkg/reader"
)

// init connects the demo to main, so that the program still builds if the demo files are deleted.
func init() { demo.start, demo.run = node.Main, runDemo }

// runDemo runs the provider together with a shop that users log in to.
func runDemo(ctx context.Context, out io.Writer, c config) error {
	defer node.Foreground()()
	slog.SetLogLoggerLevel(slog.LevelError) // the library logs every rejected request
	if c.dataDir != "" {
		return runOnMirror(ctx, out, c.dataDir, c.keysDir)
	}
	return run(ctx, out)
}

// newDemoProvider returns a provider that keeps everything in memory.
func newDemoProvider(files *reader.Reader, keyDir string) (http.Handler, error) {
	options := provider.Options{Store: provider.NewMemory(), KeyDir: keyDir}
	rand.Read(options.SecretKey[:])
	return newProvider(files, options)
}

// run starts the node, the provider and the shop, and serves until ctx is done.
func run(ctx context.Context, out io.Writer) (err error) {
	fmt.Fprintln(out, "Starting a node with two tenants, an OpenID provider and a shop.")
	n, err := node.Start()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Remove()) }()

	forProvider, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer forProvider.Close()
	forShop, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer forShop.Close()
	base, shop := "http://"+forProvider.Addr().String(), "http://"+forShop.Addr().String()

	app := newShop(shop)
	for _, t := range []struct{ slug, name string }{{"acme", "Acme Inc."}, {"globex", "Globex"}} {
		secret, err := createTenant(n, t.slug, t.name, base, shop)
		if err != nil {
			return err
		}
		app.tenants = append(app.tenants, &seller{Slug: t.slug, Name: t.name, issuer: base + "/" + t.slug, secret: secret})
	}
	if err := n.FollowKeys(); err != nil {
		return err
	}
	files, err := n.Files(ctx)
	if err != nil {
		return err
	}
	pages, err := newDemoProvider(files, n.KeyDir())
	if err != nil {
		return err
	}

	fmt.Fprintf(out, `
Open the shop and log in:

  %s

Then disable the shop's client in a second terminal, and try to log in again:

  export PATH=%s:$PATH CPCTL_SERVER=%s CPCTL_TENANT=acme
  cpctl client disable shop

Press Ctrl-C to stop the example and remove its files.
`, shop, n.Dir, n.Server())

	if err := serve(ctx, map[net.Listener]http.Handler{forProvider: pages, forShop: app}); err != nil {
		return err
	}
	fmt.Fprintln(out, "\nStopped the node and removed its files.")
	return nil
}

// createTenant creates a tenant with a client named shop, and returns the client's secret.
func createTenant(n *node.Node, slug, name, base, shop string) (secret string, err error) {
	file := filepath.Join(n.Dir, slug+".secret")
	for _, args := range [][]string{
		{"tenant", "create", slug, "--display-name", name, "--issuer", base + "/" + slug},
		{"scope", "create", "orders:read", "-t", slug, "--display-name", "Your orders",
			"--description", "Your order history."},
		{"client", "create", "shop", "-t", slug, "--name", name + " Shop", "--confidential", "--secret-out", file,
			"--redirect-uri", shop + "/callback", "--set", `post_logout_redirect_uris=["` + shop + `/"]`,
			"--set", "logo_uri=" + shop + "/logo.svg",
			"--scope", "openid", "--scope", "profile", "--scope", "orders:read"},
		{"key", "rotate", "-t", slug},
	} {
		if _, err := n.Cpctl(args...); err != nil {
			return "", err
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	return string(text[:len(text)-1]), nil
}
