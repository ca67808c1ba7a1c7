package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/modelcontextprotocol/go-sdk/oauthex"
)

// runServer prints its URL and serves the tool "token", which returns the caller's access token. It
// verifies tokens itself.
func runServer(issuer, secretFile string) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	const metadataPath = "/.well-known/oauth-protected-resource/mcp"
	origin := "http://" + listener.Addr().String()
	resource, scopes := origin+"/mcp", []string{"mcp:tools"}

	server := mcp.NewServer(&mcp.Implementation{Name: "server", Version: "1"}, nil)
	mcp.AddTool(server, &mcp.Tool{Name: "token"}, func(_ context.Context, r *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, any, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: r.Extra.TokenInfo.Extra["token"].(string)}}}, nil, nil
	})

	// The verifier checks the signature, iss, aud and exp.
	verifier := oidc.NewVerifier(issuer, oidc.NewRemoteKeySet(context.Background(), issuer+"/jwks.json"),
		&oidc.Config{ClientID: resource, SupportedSigningAlgs: []string{oidc.RS256, oidc.ES256}})
	verify := func(ctx context.Context, token string, _ *http.Request) (*auth.TokenInfo, error) {
		verified, err := verifier.Verify(ctx, token)
		if err != nil {
			return nil, fmt.Errorf("%w: %v", auth.ErrInvalidToken, err)
		}
		var claims struct{ Scope string }
		if err := verified.Claims(&claims); err != nil {
			return nil, err
		}
		if err := introspect(issuer, secretFile, token); err != nil {
			return nil, err
		}
		return &auth.TokenInfo{
			UserID: verified.Subject, Scopes: strings.Fields(claims.Scope), Expiration: verified.Expiry, Extra: map[string]any{"token": token},
		}, nil
	}

	protect := auth.RequireBearerToken(verify, &auth.RequireBearerTokenOptions{ResourceMetadataURL: origin + metadataPath, Scopes: scopes})
	http.Handle("/mcp", protect(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true})))
	http.Handle(metadataPath, auth.ProtectedResourceMetadataHandler(&oauthex.ProtectedResourceMetadata{
		Resource: resource, AuthorizationServers: []string{issuer}, ScopesSupported: scopes,
	}))
	fmt.Println("ready:", resource)
	return http.Serve(listener, nil)
}

// introspect returns an error unless the token is active. It does nothing without a secret file.
func introspect(issuer, secretFile, token string) error {
	if secretFile == "" {
		return nil
	}
	secret, err := readSecret(secretFile) // the file is created after the server has started
	if err != nil {
		return err
	}
	request, err := http.NewRequest(http.MethodPost, issuer+"/oauth/introspect", strings.NewReader(url.Values{"token": {token}}.Encode()))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth("mcp-server", url.QueryEscape(secret))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	var result struct{ Active bool }
	if response.StatusCode != http.StatusOK || json.NewDecoder(response.Body).Decode(&result) != nil {
		return fmt.Errorf("introspection failed: %s", response.Status)
	}
	if !result.Active {
		return fmt.Errorf("%w: the token is not active", auth.ErrInvalidToken)
	}
	return nil
}
