// Package importing implements "cpctl import", which turns the exports of other servers into manifests. It is optional,
// and contacts no cluster.
//
// Start reading at import.go. foreign.go reads the files, package convert converts their content, and package rules
// describes the fields of each server.
package importing
