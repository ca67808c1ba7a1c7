// Authserver is a minimal authorization server that reads a node's published files. It serves each
// tenant's JWKS and issues access tokens to clients that authenticate with a secret. It demonstrates
// package reader and is not for production: it has no scopes, no rate limiting and no TLS.
//
//	cpctl key export -t acme --out acme.jwk
//	authserver -data-dir /var/lib/cpctl -key acme=acme.jwk
//	curl http://127.0.0.1:8080/t/acme/jwks.json
//	curl -u batch:SECRET -d grant_type=client_credentials http://127.0.0.1:8080/t/acme/token
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/pkg/reader"
)

// server uses only the published files. It sees a change as soon as the cpctl command that made the
// change has returned.
type server struct {
	files *reader.Cache
	keys  map[string]string // paths of exported signing keys, by tenant slug
}

func main() {
	log.SetFlags(0)
	s := &server{keys: map[string]string{}}
	dataDir := flag.String("data-dir", "/var/lib/cpctl", "data directory of the node")
	listen := flag.String("listen", "127.0.0.1:8080", "address to listen on")
	flag.Func("key", "a tenant's signing key from cpctl key export, as SLUG=FILE (repeatable)", func(v string) error {
		slug, file, ok := strings.Cut(v, "=")
		if !ok {
			return errors.New("expected SLUG=FILE")
		}
		s.keys[slug] = file
		return nil
	})
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := s.run(ctx, *dataDir, *listen); err != nil && ctx.Err() == nil {
		log.Fatalf("authserver: %v", err)
	}
}

func (s *server) run(ctx context.Context, dataDir, listen string) error {
	files, err := reader.Open(dataDir)
	if err != nil {
		return err
	}
	if _, err := files.Changed(ctx, reader.Marker{}); err != nil { // wait until the node has verified its files
		return err
	}
	s.files = reader.NewCache(files)
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	log.Printf("ready: http://%s", l.Addr())
	mux := http.NewServeMux()
	mux.HandleFunc("GET /t/{tenant}/jwks.json", s.jwks)
	mux.HandleFunc("POST /t/{tenant}/token", s.token)
	web := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	context.AfterFunc(ctx, func() { web.Close() })
	return web.Serve(l)
}
