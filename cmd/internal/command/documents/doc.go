// Package documents implements "cpctl tenant", "cpctl client" and "cpctl scope", and the
// commands that describe their fields: "cpctl explain" and "cpctl schema".
//
// The three kinds share their subcommands, each in its own file: create, get, list, update,
// edit and delete. Start reading at client.go, which declares one kind, and then noun.go,
// which builds the commands from that declaration.
package documents
