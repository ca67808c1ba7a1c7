// The npm package oidc-provider at its fastest: one client in memory, with a plaintext secret, and no
// files. The benchmark passes the settings as JSON in the environment variable SETTINGS.
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'

const { library, issuer, keyFile, client, secret, scope, lifetime } = JSON.parse(process.env.SETTINGS)
const { default: Provider } = await import(library)
const key = JSON.parse(readFileSync(keyFile))

const provider = new Provider(issuer, {
  jwks: { keys: [key] },
  scopes: [scope],
  clients: [{
    client_id: client, client_secret: secret, scope, grant_types: ['client_credentials'], response_types: [], redirect_uris: [],
    id_token_signed_response_alg: key.alg,
  }],
  ttl: { ClientCredentials: lifetime },
  features: {
    clientCredentials: { enabled: true },
    devInteractions: { enabled: false },
    resourceIndicators: { getResourceServerInfo: () => ({ scope, accessTokenFormat: 'jwt', jwt: { sign: { alg: key.alg } } }) },
  },
})
const server = createServer(provider.callback())
server.listen(0, '127.0.0.1', () => console.log(`ready: http://127.0.0.1:${server.address().port}`))
