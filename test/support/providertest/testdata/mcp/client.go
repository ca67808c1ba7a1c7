package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"

	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/modelcontextprotocol/go-sdk/oauthex"
)

// runClient connects to a server, and calls its tool once for each line of input. It prints
// "result: TEXT" for each call. To log in, it prints "open: URL" and reads the URL at which the browser
// ends up. client.mjs does the same with the TypeScript SDK. Only here, the line "wait" calls that tool.
func runClient(serverURL, configJSON string) error {
	var config struct {
		Metadata             *oauthex.ClientRegistrationMetadata
		DocumentURL          string
		ClientID, SecretFile string
	}
	if err := json.Unmarshal([]byte(configJSON), &config); err != nil {
		return err
	}
	input := bufio.NewScanner(os.Stdin)
	options := &auth.AuthorizationCodeHandlerConfig{
		RedirectURL: config.Metadata.RedirectURIs[0],
		AuthorizationCodeFetcher: func(_ context.Context, args *auth.AuthorizationArgs) (*auth.AuthorizationResult, error) {
			fmt.Println("open:", args.URL)
			if !input.Scan() {
				return nil, errors.New("the login was canceled")
			}
			callback, err := url.Parse(input.Text())
			if err != nil {
				return nil, err
			}
			query := callback.Query()
			return &auth.AuthorizationResult{Code: query.Get("code"), State: query.Get("state"), Iss: query.Get("iss")}, nil
		},
	}
	switch {
	case config.DocumentURL != "":
		options.ClientIDMetadataDocumentConfig = &auth.ClientIDMetadataDocumentConfig{URL: config.DocumentURL}
	case config.ClientID != "":
		secret, err := readSecret(config.SecretFile)
		if err != nil {
			return err
		}
		options.PreregisteredClient = &oauthex.ClientCredentials{ClientID: config.ClientID, ClientSecretAuth: &oauthex.ClientSecretAuth{ClientSecret: secret}}
	default:
		options.DynamicClientRegistrationConfig = &auth.DynamicClientRegistrationConfig{Metadata: config.Metadata}
	}
	handler, err := auth.NewAuthorizationCodeHandler(options)
	if err != nil {
		return err
	}

	ctx := context.Background()
	client := mcp.NewClient(&mcp.Implementation{Name: "client", Version: "1"}, &mcp.ClientOptions{
		ProgressNotificationHandler: func(_ context.Context, r *mcp.ProgressNotificationClientRequest) {
			fmt.Println("progress:", r.Params.Message)
		},
	})
	session, err := client.Connect(ctx, &mcp.StreamableClientTransport{Endpoint: serverURL, OAuthHandler: handler}, nil)
	if err != nil {
		return err
	}
	defer session.Close()
	for input.Scan() {
		call := &mcp.CallToolParams{Name: "token"}
		if input.Text() == "wait" {
			call = &mcp.CallToolParams{Name: "wait", Meta: mcp.Meta{"progressToken": "1"}}
		}
		result, err := session.CallTool(ctx, call)
		if err != nil {
			fmt.Println("failed:", err)
			return err
		}
		fmt.Println("result:", result.Content[0].(*mcp.TextContent).Text)
	}
	return input.Err()
}
