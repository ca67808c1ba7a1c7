package rpc

import (
	"log/slog"

	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/internal/rpc/wire"
)

// These are the types with which a member serves calls. A client does not need them.
type (
	// A Server handles calls for a Node. Its method Serve(path) starts it on a Unix socket, and Close stops it.
	Server = server.Server
	Node   = local.Node

	// Goodbye is the error of a call whose server has rejected the caller and closed the connection.
	Goodbye = wire.Goodbye
)

// NewServer returns a server for the node. Its Serve method starts it.
func NewServer(node Node, log *slog.Logger) (*Server, error) { return server.New(node, log) }
