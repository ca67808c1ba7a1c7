//go:build linux

package demo

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/ssoprovider"
)

// revokeSecret starts the provider on the mirror's files, and requests a token before and after a revocation.
func (d *demo) revokeSecret(ctx context.Context, listener net.Listener) error {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the provider would log the refusal
	p, err := ssoprovider.New(ssoprovider.Config{DataDir: d.cluster.mirror.dir, KeysDir: d.cluster.keysDir()})
	if err != nil {
		return err
	}
	go http.Serve(listener, p) // until the listener is closed
	secret, err := os.ReadFile(d.cluster.secretFile())
	if err != nil {
		return err
	}

	requestToken := func(want int, color string) error {
		result, err := postToken(ctx, "http://"+listener.Addr().String()+"/oauth/token", strings.TrimSpace(string(secret)), want)
		if err != nil {
			return err
		}
		return d.printLines("  POST /oauth/token   " + d.env.Painter().Color(color, result))
	}
	if err := errors.Join(d.printLines(""), d.text("The provider issues tokens from those files, until you revoke the secret:"), requestToken(http.StatusOK, output.Green)); err != nil {
		return err
	}
	args := []string{"client", "secret", "rotate", "batch", "-t", "acme", "--overlap", "0s", "--wait"}
	out, err := d.cluster.run(ctx, args...) // a client's only secret is revoked by replacing it
	if err != nil {
		return err
	}
	confirmation := out[max(0, strings.Index(out, "in effect on")):]
	confirmation, _, _ = strings.Cut(confirmation, "\n")
	return errors.Join(d.commands(d.typed+" "+strings.Join(args, " ")), d.printLines("  "+confirmation), requestToken(http.StatusUnauthorized, output.Red))
}

// postToken requests a token for the client batch, and describes the response. It fails unless the
// response has the status want.
func postToken(ctx context.Context, endpoint, secret string, want int) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader("grant_type=client_credentials"))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth("batch", secret)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		return "", fmt.Errorf("the provider responded to a token request with %s instead of %d", response.Status, want)
	}
	var body struct {
		Token string `json:"access_token"`
		Error string `json:"error"`
	}
	err = json.NewDecoder(response.Body).Decode(&body)
	return fmt.Sprintf("%s   %s", response.Status, cmp.Or(body.Error, output.Truncate(body.Token, 32))), err
}
