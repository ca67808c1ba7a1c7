package people

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxDeviceWait limits a device flow whose code does not expire earlier. It replaces the default of
// --timeout, which is too short for a person.
const maxDeviceWait = 15 * time.Minute

// deviceJWT lets a person log in at the trust's issuer with the device authorization grant
// (RFC 8628), and returns the ID token. The cluster verifies it.
func deviceJWT(ctx context.Context, e *cli.Env, trust *cluster.TrustInfo) (string, error) {
	if e.Flags.NoInput {
		return "", cli.Usagef("trust %q requires a login in a browser, but --no-input is set", trust.Name).
			WithHint("omit --no-input, or pass an ID token with --token-file FILE")
	}
	limit := maxDeviceWait
	if e.Flags.TimeoutGiven && e.Flags.Timeout > 0 {
		limit = time.Duration(e.Flags.Timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	client, err := issuerClient(ctx, trust.IssuerCA)
	if err != nil {
		return "", err
	}
	ctx = oidc.ClientContext(ctx, client) // x/oauth2 uses the same context key
	provider, err := oidc.NewProvider(ctx, trust.Issuer)
	if err != nil {
		return "", deviceError(trust, err)
	}
	flow := oauth2.Config{ClientID: trust.ClientID, Scopes: trust.Scopes, Endpoint: provider.Endpoint()}
	flow.Endpoint.AuthStyle = oauth2.AuthStyleInParams // a public client has no secret
	if flow.Endpoint.DeviceAuthURL == "" {
		return "", cli.Usagef("%s does not offer the device flow", trust.Issuer).
			WithHint("enable it at the issuer, or pass an ID token with --token-file FILE")
	}

	code, err := flow.DeviceAuth(ctx)
	if err != nil {
		return "", deviceError(trust, err)
	}
	if err := showDeviceCode(e, code); err != nil {
		return "", err
	}
	token, err := flow.DeviceAccessToken(ctx, code)
	expired := !code.Expiry.IsZero() && !time.Now().Before(code.Expiry)
	switch {
	case err != nil && (expired || ctx.Err() != nil):
		return "", errLoginNotCompleted()
	case err != nil:
		return "", deviceError(trust, err)
	}

	jwt, _ := token.Extra("id_token").(string)
	if jwt == "" {
		return "", store.Errorf(store.CodeDenied, "%s returned no ID token", trust.Issuer).
			WithHint("allow the scope openid for the client %q", trust.ClientID)
	}
	return jwt, nil
}

// showDeviceCode tells the person where to log in. It ignores --quiet, because the login cannot
// proceed otherwise.
func showDeviceCode(e *cli.Env, code *oauth2.DeviceAuthResponse) error {
	page, err := url.Parse(cmp.Or(code.VerificationURIComplete, code.VerificationURI))
	if err != nil || code.UserCode == "" {
		return errors.New("the issuer returned an invalid device authorization response")
	}
	if err := checkEncrypted(page); err != nil {
		return err
	}

	action := "enter the code"
	if code.VerificationURIComplete != "" {
		action = "check that it shows the code"
	}
	printable := func(s string) string { return output.Clean(output.OneLine(s)) }
	_, err = fmt.Fprintf(e.Err, "to log in, open this page and %s %s:\n  %s\n", action, printable(code.UserCode), printable(page.String()))
	return err
}

func errLoginNotCompleted() error {
	return store.Errorf(store.CodeUnavailable, "the login in the browser was not completed in time").WithHint("run the command again for a new code")
}

// deviceError converts an error of the device flow.
func deviceError(trust *cluster.TrustInfo, err error) error {
	if own, ok := errors.AsType[*store.Error](err); ok {
		return own
	}
	rejection, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok || rejection.ErrorCode == "" || rejection.Response.StatusCode >= 500 {
		reason, _, _ := strings.Cut(err.Error(), "\n") // a whole error page may follow
		return store.Errorf(store.CodeUnavailable, "cannot log in at %s: %.300s", trust.Issuer, reason)
	}

	switch rejection.ErrorCode {
	case "expired_token":
		return errLoginNotCompleted()
	case "access_denied":
		return store.Errorf(store.CodeDenied, "the login at %s was denied", trust.Issuer)
	}
	reason := output.OneLine(strings.TrimSuffix(rejection.ErrorCode+": "+rejection.ErrorDescription, ": "))
	return store.Errorf(store.CodeDenied, "%s rejected the login: %.300s", trust.Issuer, reason).
		WithHint("%q must be a public client that may use the device flow and the scopes %s", trust.ClientID, strings.Join(trust.Scopes, ", "))
}
