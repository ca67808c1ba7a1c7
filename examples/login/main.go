//go:build linux || darwin

// Example is an OpenID provider with its own users, for all tenants of a mirror. The pages and sessions
// come from package server. If your users are in an SSO, run cpctl-provider instead.
//
// Without flags, it runs a demo: a cpctl node, two tenants, the provider, and a shop that users log
// in to. The demo uses a temporary directory, listens only on the loopback interface, and stops on
// Ctrl-C.
//
//	go run ./examples/login
//
// With only -data-dir and -keys-dir, the demo uses a running mirror instead of its own node. One of the
// mirror's tenants needs signing keys, an issuer on a loopback address, and a public client named shop.
// The provider listens at that issuer, and the shop at the client's redirect URI:
//
//	cpctl tenant update globex --issuer http://127.0.0.1:8080/globex
//	cpctl scope create orders:read -t globex --display-name "Your orders"
//	cpctl client create shop -t globex --public --redirect-uri http://127.0.0.1:8081/callback \
//		--set 'post_logout_redirect_uris=["http://127.0.0.1:8081/"]' --scope openid --scope profile --scope orders:read
//	go run ./examples/login -data-dir "$PWD/mirror" -keys-dir "$PWD/keys"
//
// With -listen, it runs only the provider; see docs/servers/authorization-server.md.
//
//	example -listen 127.0.0.1:8080 -data-dir /var/lib/cpctl-mirror -keys-dir /run/cpctl-mirror/keys \
//		-redis redis://redis.internal:6379 -secret-key-file secret.key
//
// In a copy, replace users.go, whose users have no passwords, and delete the tests and the files
// whose names start with "demo". Start reading at provider.go and users.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// demo is set by demo.go, if that file exists.
var demo struct {
	start func()
	run   func(context.Context, io.Writer, config) error
}

func main() {
	if demo.start != nil {
		demo.start()
	}
	c, err := parseFlags(os.Args[1:], os.Stderr)
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		os.Exit(2) // parseFlags has printed the error
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if c.listen != "" {
		err = runProvider(ctx, os.Stdout, c)
	} else {
		err = demo.run(ctx, os.Stdout, c)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "example:", err)
		os.Exit(1)
	}
}

// runProvider serves the provider until ctx is done.
func runProvider(ctx context.Context, out io.Writer, c config) error {
	address, err := net.ResolveTCPAddr("tcp", c.listen)
	if err != nil {
		return fmt.Errorf("-listen: %w", err)
	}
	if !checksPasswords && !address.IP.IsLoopback() {
		return errors.New("-listen must be a loopback address, such as 127.0.0.1:8080, until users.go checks passwords")
	}
	handler, closeStore, err := newServer(ctx, c)
	if err != nil {
		return err
	}
	defer closeStore()

	listener, err := net.ListenTCP("tcp", address)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "ready: http://%s\n", listener.Addr())
	return serve(ctx, map[net.Listener]http.Handler{listener: handler})
}

// serve serves each handler on its listener until ctx is done or a server fails. It then lets
// running requests finish, so that a restart loses no token responses.
func serve(ctx context.Context, handlers map[net.Listener]http.Handler) error {
	failed := make(chan error, len(handlers))
	for listener, handler := range handlers {
		server := &http.Server{Handler: handler, ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute}
		go func() { failed <- server.Serve(listener) }()
		defer func() {
			grace, cancel := context.WithTimeout(context.Background(), 3*time.Second)
			defer cancel()
			server.Shutdown(grace)
			server.Close()
		}()
	}
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return nil
	}
}
