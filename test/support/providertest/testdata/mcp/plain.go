package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// runPlainServer prints its origin, and serves MCP without any authentication. The tool "token" returns the
// request's headers. The tool "wait" reports progress, and returns after a request for /release.
func runPlainServer(address, path string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	text := func(s string) *mcp.CallToolResult {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: s}}}
	}
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })

	server := mcp.NewServer(&mcp.Implementation{Name: "plain", Version: "1"}, nil)
	mcp.AddTool(server, &mcp.Tool{Name: "token"}, func(_ context.Context, r *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, any, error) {
		return text(strings.TrimPrefix(fmt.Sprint(r.Extra.Header), "map")), nil, nil
	})
	mcp.AddTool(server, &mcp.Tool{Name: "wait"}, func(ctx context.Context, r *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, any, error) {
		err := r.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: r.Params.GetProgressToken(), Message: "waiting"})
		if err == nil {
			<-released
		}
		return text("released"), nil, err
	})
	http.Handle(path, mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true}))
	http.HandleFunc("/release", func(http.ResponseWriter, *http.Request) { release() })
	fmt.Println("ready: http://" + listener.Addr().String())
	return http.Serve(listener, nil)
}
