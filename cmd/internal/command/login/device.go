package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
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
// (RFC 8628), and returns the ID token. The cluster verifies it. clientSecret may be empty.
func deviceJWT(ctx context.Context, e *cli.Env, trust *cluster.TrustInfo, clientSecret string) (string, error) {
	if e.Flags.NoInput {
		return "", cli.Usagef("trust %q requires a login in a browser, but --no-input is set", trust.Name).
			WithHint("omit --no-input, or pass an ID token with --token-file FILE")
	}
	limit := maxDeviceWait
	if e.Flags.TimeoutGiven && e.Flags.Timeout > 0 {
		limit = e.Flags.Timeout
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
	flow := oauth2.Config{ClientID: trust.ClientID, ClientSecret: clientSecret, Scopes: trust.Scopes, Endpoint: provider.Endpoint()}
	flow.Endpoint.AuthStyle = oauth2.AuthStyleInParams // auto-detection would send every poll twice
	if flow.Endpoint.DeviceAuthURL == "" {
		return "", cli.Usagef("%s does not offer the device flow", trust.Issuer).
			WithHint("enable it at the issuer, or pass an ID token with --token-file FILE")
	}

	var authOptions, tokenOptions []oauth2.AuthCodeOption
	if clientSecret != "" { // x/oauth2 sends it only to the token endpoint
		authOptions = append(authOptions, oauth2.SetAuthURLParam("client_secret", clientSecret))
	}
	if supportsPKCE(provider) {
		verifier := oauth2.GenerateVerifier()
		authOptions = append(authOptions, oauth2.S256ChallengeOption(verifier))
		tokenOptions = append(tokenOptions, oauth2.VerifierOption(verifier))
	}

	code, err := flow.DeviceAuth(ctx, authOptions...)
	if err != nil {
		return "", deviceError(trust, err)
	}
	if err := showDeviceCode(e, code); err != nil {
		return "", err
	}
	var token *oauth2.Token
	for {
		if token, err = flow.DeviceAccessToken(ctx, code, tokenOptions...); err == nil {
			break
		}
		expired := !code.Expiry.IsZero() && !time.Now().Before(code.Expiry)
		switch {
		case expired || ctx.Err() != nil:
			return "", errLoginNotCompleted()
		case !isTemporary(err):
			return "", deviceError(trust, err)
		}
		e.Note("%v; retrying", deviceError(trust, err))
		code.Interval = cmp.Or(code.Interval, 5) + 1 // RFC 8628 section 3.5 asks for slower polls; 5 is its default
	}

	jwt, _ := token.Extra("id_token").(string)
	if jwt == "" {
		return "", store.Errorf(store.CodeDenied, "%s returned no ID token", trust.Issuer).
			WithHint("allow the scope openid for the client %q", trust.ClientID)
	}
	return jwt, nil
}

// supportsPKCE reports whether an issuer advertises the method S256. Keycloak can require it in the
// device flow too.
func supportsPKCE(provider *oidc.Provider) bool {
	var metadata struct {
		Methods []string `json:"code_challenge_methods_supported"`
	}
	return provider.Claims(&metadata) == nil && slices.Contains(metadata.Methods, "S256")
}

// isTemporary reports whether polling should continue after an error.
func isTemporary(err error) bool {
	if response, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := response.Response.StatusCode
		return status >= 500 || status == http.StatusTooManyRequests || response.ErrorCode == "temporarily_unavailable"
	}
	_, isOwn := errors.AsType[*store.Error](err)
	return !isOwn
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
	_, err = fmt.Fprintf(cli.PromptWriter(e), "to log in, open this page and %s %s:\n  %s\n", action, printable(code.UserCode), printable(page.String()))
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
		WithHint("the client %q must be allowed the device flow and the scopes %s; if it has a secret, pass --client-secret-file FILE",
			trust.ClientID, strings.Join(trust.Scopes, ", "))
}
