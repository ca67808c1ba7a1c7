// Package cli contains the code that all cpctl commands share: the process environment, global
// flags, settings and credentials, the cluster connection, file I/O, and exit codes.
//
// The commands are in cmd/internal/command. Start reading at [Env], which every command receives. It prints
// through [console.Console]. [Env.WithCluster] selects the cluster and connects. It also renews the current
// context's certificate when that is due (renew.go).
package cli
