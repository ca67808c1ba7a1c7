// Package gate protects an API with the access tokens of cpctl-provider, and refuses a token as soon as its
// access has been revoked. It needs only the files of a mirror, so it keeps working while the provider and
// the cluster are down. The command "cpctl gate" offers the same check as a proxy.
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
// A gate verifies a token's signature, issuer, audience, times and scopes, and then asks whether the provider
// would still issue it. A person's token has keyed hashes of their claims, to which the gate applies the
// tenant's current rules with the provider's own code. A rule that is written after the token therefore ends
// that token and no other. No clock is involved, so a revocation also ends a token that a lagging provider
// issues after it.
//
// A gate does not see what only the provider's store knows: /revoke, logouts, the reuse of a refresh token,
// and sessions that a recheck has ended.
//
// The result for a token is remembered until the files change, and its signature is verified again only if the
// keys have changed. Start reading at [Gate.Check].
package gate
