// Package gate protects an API with the access tokens of cpctl-provider, and refuses a token as soon as its
// access has been revoked. It needs only the files of a mirror or a member, so it keeps working while the
// provider and the cluster are down. The command "cpctl gate" offers the same check as a proxy.
//
//	files, err := reader.Open("/var/lib/cpctl-mirror")
//	...
//	g, err := gate.New(reader.NewCache(files), gate.Options{
//		Tenant: "acme", Resource: "https://ledger.acme.example/mcp", Scopes: []string{"mcp:tools"},
//	})
//	...
//	http.ListenAndServe(address, g.Wrap(api)) // api calls gate.From(r.Context())
//
// The tenant must have the field gated. A change applies to new requests once the mirror has published it.
// Requests in progress are aborted shortly afterward, which "cpctl --wait-all" does not wait for.
//
// # Design
//
// A gate verifies a token's signature, issuer, audience, times and scopes, and then compares it with the current
// tenant and client. A person's token has keyed hashes of their claims, to which the gate applies the
// tenant's current rules with the provider's own code. A rule that is written after the token therefore ends
// that token and no other. No clock is involved, so a revocation also ends a token that a lagging provider
// issues after it.
//
// A token that comes from an exchange (RFC 8693) lists the tokens before it, and the gate decides each of them in
// the same way. A change that ends one token therefore ends all that came from it.
//
// A gate does not see what only the provider's store knows: /revoke, logouts, the reuse of a refresh token,
// and sessions that a recheck has ended. It also ignores the fields that only govern how a client obtains
// tokens, such as its redirect URIs or its authentication method.
//
// The result for a token is remembered with the documents that it used or found absent, so an unrelated write
// applies no rule again. The signature is verified again only if the keys have changed. The age of the files
// and their withdrawal are checked every time. Start reading at [Gate.Check].
package gate
