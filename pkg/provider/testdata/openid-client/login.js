// Logs in and refreshes as each client, with assertions that an Ed25519 key signs. It prints their alg header,
// and the result of a refresh without an assertion.
//
// Usage: node login.js ISSUER REDIRECT_URI PRIVATE_JWK CLIENT_ID...
import * as oidc from 'openid-client'

const [issuer, redirectURI, jwk, ...clients] = process.argv.slice(2)
const key = await crypto.subtle.importKey('jwk', JSON.parse(jwk), 'Ed25519', false, ['sign'])

for (const id of clients) {
  const discover = (auth) => oidc.discovery(new URL(issuer), id, undefined, auth, { execute: [oidc.allowInsecureRequests] })
  let alg
  const config = await discover(oidc.PrivateKeyJwt(key, { [oidc.modifyAssertion]: (header) => { alg = header.alg } }))

  const pkceCodeVerifier = oidc.randomPKCECodeVerifier()
  let url = oidc.buildAuthorizationUrl(config, {
    redirect_uri: redirectURI,
    scope: 'openid offline_access',
    code_challenge: await oidc.calculatePKCECodeChallenge(pkceCodeVerifier),
    code_challenge_method: 'S256',
  })
  while (url.origin === new URL(issuer).origin) {
    const response = await fetch(url, { redirect: 'manual' })
    if (!response.headers.has('location')) throw new Error(`${id}: ${response.status} ${await response.text()}`)
    url = new URL(response.headers.get('location'), url)
  }
  let tokens = await oidc.authorizationCodeGrant(config, url, { pkceCodeVerifier })
  tokens = await oidc.refreshTokenGrant(config, tokens.refresh_token)

  const unsigned = await oidc.refreshTokenGrant(await discover(oidc.None()), tokens.refresh_token).then(() => 200, (e) => e.status)
  console.log(id, alg, unsigned)
}
