// Package provider implements an OpenID provider on top of cpctl's published files. One [Provider]
// serves all tenants, each at its own issuer URL.
//
// The files supply clients, secrets, keys and scopes. Configuration changes take effect on the
// next request, and the provider keeps working while the cluster is down. The application manages
// the users, serves the login page, and provides a [Store] for codes and tokens.
//
// Create a provider with [New] and pass it a handler for the login page:
//
//	files, err := reader.Open("/var/lib/cpctl-mirror")
//	...
//	var p *provider.Provider
//	p, err = provider.New(files, provider.Options{
//		SecretKey:  key,
//		Store:      provider.NewMemory(),
//		KeyDir:     "/run/cpctl-mirror/keys", // the --keys-dir of "cpctl mirror"
//		Claims:     users.Claims,
//		Pages:      http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
//			login, err := p.Login(r)
//			...
//			login.Subject, login.AuthTime = user, time.Now() // after authenticating the user
//			p.Grant(w, r, login)
//		}),
//	})
//	http.ListenAndServe(address, p)
//
// Package server adds sessions, and the pages for consent, logout and devices. If you write your own
// pages instead, set the options that it would set: TypedAccessTokens, LogoutPage and
// AllScopesByDefault. Call [Provider.FlushUseReports] after your HTTP server has shut down. The directory
// examples/login contains a complete program.
//
// A program that embeds a cluster member needs no mirror, and sets [Options.SigningKey] instead of KeyDir.
// See examples/embedded.
//
// # Endpoints
//
// Each issuer has these endpoints: /authorize, /oauth/token, /oauth/introspect, /userinfo, /revoke,
// /end_session, /keys (also as /jwks.json) and, with [Options.DevicePage], /device_authorization. The
// metadata is at /.well-known/openid-configuration and /.well-known/oauth-authorization-server, both
// after the issuer's path and before it. If the tenant allows registration, the metadata names
// /register, which a proxy must send to a node. A tenant with the setting "cpctl/keycloak" also has Keycloak's
// paths, and other rules that its applications expect; see keycloak.go.
//
// The supported grant types are authorization_code, refresh_token, client_credentials, the device grant and,
// with [Options.TokenExchange], token exchange. Clients come from the published files, or from Client ID Metadata
// Documents on hosts that the tenant trusts. A client that requires an unsupported feature, such as DPoP, is
// rejected; see [reader.Client.Requirements] and [Options.Handles].
//
// Credentials and tokens are not accepted in a URL's query. Only its own client and the services in its audience can
// introspect a token. The issuer never redirects to a self-registered client's https URI without showing a page.
//
// A client with a [reader.Workload] has no credentials of its own. It sends its client_id, and a JWT from
// its platform as client_assertion. The JWT's only audience must be the issuer. It is accepted for at
// most an hour after its iat, and only once unless the workload is reusable.
//
// Concurrent checks of slow secret hashes are limited, and a request that has waited ten seconds for one
// gets status 503. Generated and remembered secrets do not wait; see [reader.Client.CheckSecret]. After ten
// different wrong secrets for a client with a slow hash, the caller's address gets status 429.
//
// # Design
//
// A failed request never spends a code or a refresh token. The token endpoint first does everything
// that can fail, and consumes the code or rotates the token in its last write to the store. All tokens
// from one login form a family, which is revoked as a whole when its code or refresh token is reused.
// [Options.RefreshGracePeriod] exempts concurrent refreshes.
//
// With [Options.StatelessMachineTokens], services get tokens while the store is down, unless they
// authenticate with a single-use JWT. Introspection reads the grant from the token, and checks it
// against the current client and the stored revocations.
//
// An exchanged token is not stored either. It lists the tokens from which it comes, and each of them is checked
// like a plain token, with the scopes of the last. So whatever ends one token ends all later ones, and a scope
// that one loses affects only those that have it. A gate does the same without the provider.
//
// An error has two texts: the description that the caller gets, and a reason that only
// [Options.Observe] gets. The functions that send an error also report it, so each request is reported once.
//
// Start reading at [Provider.ServeHTTP]. The method client in client.go decides whether a client may
// be used, and authenticate checks its credentials. The file grant.go defines what is stored.
package provider
