package main

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"runtime/pprof"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

// serveCommand is the first argument with which the benchmark starts itself as a server.
const serveCommand = "serve"

// serve runs the server "limit", "library" or a gate's baseline until SIGTERM. The arguments come from
// [bench.goServer] or [gateHost.baseline].
func serve(args []string) error {
	kind, t, profile := args[0], &tenant{dataDir: args[1], slug: args[2]}, args[3]
	var newHandler func(*tenant) (http.Handler, error)
	switch kind {
	case "limit":
		newHandler = newLimit
	case "library":
		newHandler = newLibrary
	default:
		newHandler = func(*tenant) (http.Handler, error) { return newBaseline(kind, args[1]) }
	}
	handler, err := newHandler(t)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	if profile != "" {
		file, err := os.Create(profile)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, func() { listener.Close() })
	fmt.Printf("ready: http://%s\n", listener.Addr())
	return http.Serve(listener, handler)
}

func newLibrary(t *tenant) (http.Handler, error) {
	files, err := reader.Open(t.dataDir)
	if err != nil {
		return nil, err
	}
	return provider.New(files, provider.Options{
		SecretKey: [32]byte{1}, Store: provider.NewMemory(), KeyDir: t.keyDir(), Pages: http.NotFoundHandler(),
		Claims: func(context.Context, string, string) (map[string]any, error) { return nil, provider.ErrNoUser },
	})
}

// newLimit returns a handler that only signs a constant token. It parses, checks and stores nothing.
func newLimit(t *tenant) (http.Handler, error) {
	jwk, err := os.ReadFile(t.keyFile())
	if err != nil {
		return nil, err
	}
	key, err := reader.ParseSigningKey(jwk)
	if err != nil {
		return nil, err
	}
	encode, now := base64.RawURLEncoding.EncodeToString, time.Now()
	signed := encode(fmt.Appendf(nil, `{"alg":%q,"kid":%q,"typ":"at+jwt"}`, key.Alg, key.KID)) + "." +
		encode(fmt.Appendf(nil, `{"iss":%q,"sub":%q,"aud":[%q],"exp":%d,"iat":%d,"client_id":%q,"jti":%q,"scope":%q}`,
			issuerOf(t.slug), fastClient, audience, now.Add(lifetime).Unix(), now.Unix(), fastClient, rand.Text(), scope))

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		signature, err := sign(key.Key, []byte(signed))
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"access_token":"`+signed+"."+encode(signature)+`","token_type":"Bearer","expires_in":900}`)
	}), nil
}

// sign returns an EdDSA, ES256 or RS256 signature.
func sign(key crypto.Signer, message []byte) ([]byte, error) {
	if ed, ok := key.(ed25519.PrivateKey); ok {
		return ed25519.Sign(ed, message), nil
	}
	digest := sha256.Sum256(message)
	ec, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return key.Sign(rand.Reader, digest[:], crypto.SHA256)
	}
	r, s, err := ecdsa.Sign(rand.Reader, ec, digest[:])
	if err != nil {
		return nil, err
	}
	signature := make([]byte, 64)
	r.FillBytes(signature[:32])
	s.FillBytes(signature[32:])
	return signature, nil
}
