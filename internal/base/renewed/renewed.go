// Package renewed lets a long-running command pass a renewed certificate to its RPC client, without adding
// to the public API of package rpc.
package renewed

// Key is the context key of a func() *pki.Credentials, which returns the latest credentials or nil.
type Key struct {
	// Original is the *pki.Credentials in the client's options. Other clients are not affected.
	Original any
}
