// Package reader gives an authorization server access to the tenants, clients, scopes and public
// keys that a cpctl node or mirror on the same machine publishes as files. It does not use the
// network.
//
// The package imports only the standard library and golang.org/x/crypto, and does not depend on the
// rest of cpctl apart from small helpers for secret hashes and the age of the files. It never
// writes files, and only a [Reporter] works in the background. All methods are safe for concurrent use.
// It also builds on macOS and Windows, where a server can be tested against a copy of the files.
//
// # Authenticating a client
//
// Pass the mirror's data directory to [Open], and wrap the result with [NewCache]. For each request:
//
//  1. Find the tenant with [Cache.Issuer].
//  2. Form-decode the client ID and secret of a Basic header (RFC 6749 section 2.3.1).
//  3. Get the client with [Cache.Usable], and reject it unless you implement its [Client.Requirements].
//  4. Check its secret with [Client.MatchSecret], and pass the result to [Reporter.Used]. For an
//     authorization request, check [Client.AllowsRedirect] before you send any error to the redirect URI.
//  5. Sign tokens with [Cache.SigningKey] and [Client.Lifetimes], and serve [Cache.JWKS].
//
// The examples authenticate and authorize show these checks for a token request and an authorization request.
// docs/servers/authorization-server.md lists all the rules that a server must enforce.
//
// # Guarantees
//
// The file format is described in docs/servers/file-format.md, for servers written in other languages. A
// server can rely on the following:
//
//   - A document is always complete, and never older than in a previous read.
//   - A [Reader] lookup reads one document and the marker file, data/.applied, which describes the
//     published state. This takes about 20 system calls.
//   - A [Cache] keeps documents in memory, but is never older than the files.
//   - [Reader.View] reads several documents consistently, and retries if the files change during
//     the read. A document that is missing from a settled view does not exist.
//   - After a reboot, reads fail with [ErrNotReady] until the node has verified the files against
//     its log. From then on, the files can be read even while the node is stopped.
//   - If the response to a write contains "published": true, the change is already in the files.
//     [Reader.Changed] reports it within the polling interval.
//
// If a node leaves its cluster or cannot write its files, the last published state stays readable.
// [Reader.Age] reports how old that state may be, and [Reader.MaxAge] sets a limit. On a full
// copy-on-write file system, even the marker file cannot be written, so a [Cache] without that limit
// can miss removals.
//
// In a container, mount the parent directory of data/. The node sometimes replaces data/ as a whole,
// and reads through a mount of data/ itself fail with [ErrNotReady] from then on.
package reader
