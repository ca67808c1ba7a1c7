// Package api is the HTTP interface of a node, /v1, for programs in languages without a client of their own: docs/http.md.
// A request does what a command does, and its answer is what the command prints with -o json.
//
// package server has authenticated the caller, limits what one can take, and makes the calls. So there are no rights here,
// only routes: begin with New. openapi.go describes them for other programs.
package api
