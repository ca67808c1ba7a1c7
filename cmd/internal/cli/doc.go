// Package cli contains the code that all cpctl commands share: the process environment, global
// flags, settings and credentials, the cluster connection, file I/O, and exit codes.
//
// The commands are in cmd/internal/command. Start reading at [Env]: every command receives one and
// reaches the rest of the package through its methods.
package cli
