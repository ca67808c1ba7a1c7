// Package pki implements a cluster's cryptography: the CA, certificate identities, TLS
// configurations, encryption with the cluster key ("sealing"), client secret hashes, and signing
// keys.
//
// Most functions use randomness, so the leader calls them before it proposes a change, and they are
// never called while an entry is applied. The package has no state and does no file I/O.
//
//   - A node or user is identified by a single URI in its certificate; see [Identity]. Host names
//     are ignored, because node addresses change.
//   - Each use of the cluster key has its own derived key, so a value published for one purpose
//     reveals nothing about the others.
//   - Invalid untrusted input results in a [*store.Error]. Programming errors result in plain errors.
package pki
