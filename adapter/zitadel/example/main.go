//go:build linux

// Example runs a complete login setup: a cpctl node, two tenants, an OpenID provider, and a shop
// that users log in to. It uses a temporary directory, listens only on the loopback interface, and
// stops on Ctrl-C.
//
//	go -C adapter/zitadel run ./example
//
// With -data-dir and -keys-dir, it starts no node and uses the files and keys of a running mirror
// instead; see docs/mirrors.md#log-in-through-a-mirror.
//
// Start reading at pages.go, which contains the provider's login page. The shop is in app.go.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/adapter/zitadel"
	"github.com/cpctl/cpctl/adapter/zitadel/node"
	"github.com/cpctl/cpctl/pkg/reader"
)

func main() {
	node.Main()
	dataDir := flag.String("data-dir", "", "read the published files of the mirror in `DIR` instead of starting a node")
	keysDir := flag.String("keys-dir", "", "read the mirror's signing keys from `DIR`")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	restore := node.Foreground()
	slog.SetLogLoggerLevel(slog.LevelError) // the library logs every rejected request
	var err error
	if *dataDir != "" || *keysDir != "" {
		err = runOnMirror(ctx, os.Stdout, *dataDir, *keysDir)
	} else {
		err = run(ctx, os.Stdout)
	}
	restore()
	if err != nil {
		fmt.Fprintln(os.Stderr, "example:", err)
		os.Exit(1)
	}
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
	provider, shop := "http://"+forProvider.Addr().String(), "http://"+forShop.Addr().String()

	app := newShop(shop)
	for _, t := range []struct{ slug, name string }{{"acme", "Acme Inc."}, {"globex", "Globex"}} {
		secret, err := createTenant(n, t.slug, t.name, provider, shop)
		if err != nil {
			return err
		}
		app.tenants = append(app.tenants, &seller{Slug: t.slug, Name: t.name, issuer: provider + "/" + t.slug, secret: secret})
	}
	if err := n.FollowKeys(); err != nil {
		return err
	}
	files, err := n.Files(ctx)
	if err != nil {
		return err
	}
	pages, err := newProvider(files, n.KeyDir())
	if err != nil {
		return err
	}

	fmt.Fprintf(out, `
Open the shop and log in:

  %s

Then disable the shop's client in a second terminal, and try to log in again:

  export PATH=%s:$PATH CPCTL_SERVER=%s CPCTL_TENANT=acme
  cpctl client update shop --enabled=false

Press Ctrl-C to stop the example and remove its files.
`, shop, n.Dir, n.Server())

	if err := serve(ctx, map[net.Listener]http.Handler{forProvider: pages, forShop: app}); err != nil {
		return err
	}
	fmt.Fprintln(out, "\nStopped the node and removed its files.")
	return nil
}

// serve serves each handler on its listener until ctx is done or a server fails.
func serve(ctx context.Context, handlers map[net.Listener]http.Handler) error {
	ended := make(chan error, len(handlers))
	for listener, handler := range handlers {
		web := &http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second}
		defer web.Close()
		go func() { ended <- web.Serve(listener) }()
	}
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return nil
	}
}

// createTenant creates a tenant with a client named shop, and returns the client's secret.
func createTenant(n *node.Node, slug, name, provider, shop string) (secret string, err error) {
	file := filepath.Join(n.Dir, slug+".secret")
	for _, args := range [][]string{
		{"tenant", "create", slug, "--display-name", name, "--issuer", provider + "/" + slug},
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

// newProvider returns the OpenID provider for all tenants, including its login pages.
func newProvider(files *reader.Reader, keyDir string) (_ http.Handler, err error) {
	p := &pages{}
	o := zitadel.Options{Store: zitadel.NewMemory(), KeyDir: keyDir, Claims: claims, Pages: p, Refuse: refuse}
	rand.Read(o.SecretKey[:])
	p.provider, err = zitadel.New(files, o)
	return p.provider, err
}
