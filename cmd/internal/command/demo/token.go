//go:build linux || darwin

package demo

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/tokens/ssoprovider"
)

// revokeSecret starts a mirror, the provider on the mirror's files, and a gate in front of a small API. It
// requests a token and calls the API, before and after a revocation.
func (d *demo) revokeSecret(ctx context.Context, listener net.Listener) error {
	if err := d.step("5. An optional gate accepts a token at an API, until its secret is replaced."); err != nil {
		return err
	}
	if err := d.cluster.startMirror(ctx); err != nil {
		return err
	}
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the provider would log the refusal
	p, err := ssoprovider.New(ssoprovider.Config{DataDir: d.cluster.mirror.dir, KeysDir: d.cluster.keysDir()})
	if err != nil {
		return err
	}
	mux, base := http.NewServeMux(), "http://"+listener.Addr().String()
	mux.Handle("/", p)
	mux.HandleFunc("/orders", func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "hello, "+r.Header.Get("X-Auth-Subject"))
	})
	go http.Serve(listener, mux) // until the listener is closed
	secret, err := os.ReadFile(d.cluster.secretFile())
	if err != nil {
		return err
	}
	gate, stopGate, err := d.cluster.startGate(ctx, base)
	if err != nil {
		return err
	}
	defer stopGate()

	var token string // the first one
	tryBoth := func(want int, color string) error {
		status, body, err := send(ctx, http.MethodPost, base+"/oauth/token", "Basic "+base64.StdEncoding.EncodeToString([]byte("batch:"+strings.TrimSpace(string(secret)))), want)
		if err != nil {
			return err
		}
		var response struct {
			Token string `json:"access_token"`
			Error string `json:"error"`
		}
		if err := json.Unmarshal([]byte(body), &response); err != nil {
			return err
		}
		token = cmp.Or(token, response.Token)
		issued := status + "   " + cmp.Or(response.Error, output.Truncate(token, 32))
		if status, body, err = send(ctx, http.MethodGet, gate+"/orders", "Bearer "+token, want); err != nil {
			return err
		}
		if want != http.StatusOK {
			body = "the same token, which has not expired"
		}
		paint := d.env.Painter().Color
		return d.printLines("  POST /oauth/token   "+paint(color, issued), "  GET  /orders        "+paint(color, status+"   "+body))
	}
	if err := tryBoth(http.StatusOK, output.Green); err != nil {
		return err
	}
	// A client's only secret is revoked by replacing it.
	out, err := d.echoAndRun(ctx, "client", "secret", "rotate", "batch", "-t", "acme", "--overlap", "0s", "--wait")
	if err != nil {
		return err
	}
	if err := d.quote(out, "in effect on"); err != nil {
		return err
	}
	return tryBoth(http.StatusUnauthorized, output.Red)
}

// send sends a request, which asks for a token if it is a POST. It fails unless the response has the status want.
func send(ctx context.Context, method, url, authorization string, want int) (status, body string, _ error) {
	var form io.Reader
	if method == http.MethodPost {
		form = strings.NewReader("grant_type=client_credentials")
	}
	request, err := http.NewRequestWithContext(ctx, method, url, form)
	if err != nil {
		return "", "", err
	}
	request.Header = http.Header{"Authorization": {authorization}, "Content-Type": {"application/x-www-form-urlencoded"}}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", "", err
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		return "", "", fmt.Errorf("the response to %s %s is %s instead of %d", method, url, response.Status, want)
	}
	text, err := io.ReadAll(response.Body)
	return response.Status, string(text), err
}
