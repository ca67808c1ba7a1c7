// Package api implements a node's HTTP API under /v1, for programs that cannot use the Go client. See
// docs/reference/http.md. Each route corresponds to a command, and responds with that command's -o json
// output.
//
// The RPC server authenticates the caller, limits resource use and performs the calls, so this
// package contains only routes and no permission checks. Start reading at [New]. write.go has the
// routes that change one object. openapi.go builds the OpenAPI document, and schemas.go builds the
// schemas of requests and responses.
package api
