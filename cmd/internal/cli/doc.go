// Package cli contains the code that all cpctl commands share: the process environment, global
// flags, settings and credentials, the cluster connection, file I/O, and exit codes.
//
// The commands are in cmd/internal/command. Start reading at [Env], which every command receives. It prints
// through [console.Console]. [Env.WithCluster] selects the cluster, connects, and renews the certificate (renew.go).
package cli
