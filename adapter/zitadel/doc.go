// Package zitadel implements an OpenID provider on top of cpctl's published files, using
// github.com/zitadel/oidc. One [Provider] serves all tenants, each at its own issuer URL.
//
// The adapter supplies clients, secrets, keys and scopes. Configuration changes take effect on the
// next request, and the provider keeps working while the cluster is down. The application manages
// the users, serves the login page, and provides a [Store] for codes and tokens.
//
// Create a provider with [New] and pass it a handler for the login page:
//
//	files, err := reader.Open("/var/lib/cpctl-mirror")
//	...
//	var provider *zitadel.Provider
//	provider, err = zitadel.New(files, zitadel.Options{
//		SecretKey:  key,
//		Store:      zitadel.NewMemory(),
//		KeyDir:     "/run/cpctl-mirror/keys", // the --keys-dir of "cpctl mirror"
//		Claims:     users.Claims,
//		Pages:      http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
//			login, err := provider.Login(r)
//			...
//			login.Subject, login.AuthTime = user, time.Now() // after authenticating the user
//			provider.Grant(w, r, login)
//		}),
//	})
//	http.ListenAndServe(address, provider)
//
// The example directory contains a complete program, including a consent page.
//
// Each issuer has these endpoints: /.well-known/openid-configuration, /keys, /authorize,
// /oauth/token, /oauth/introspect, /userinfo, /revoke and /end_session. The supported grant types
// are authorization_code, refresh_token and client_credentials.
package zitadel
