// Package cli has what all commands of cpctl share: the environment of the process,
// global flags, settings and credentials from flags, variables and contexts, the
// connection to the cluster, reading and writing of files, and exit codes.
//
// The commands themselves are in cmd/internal/command. Begin reading at Env: every command gets
// one, and uses the rest through its methods.
package cli
