// An OpenID provider for one tenant, built on the npm package oidc-provider. It reads clients,
// scopes and keys from a mirror's files; see docs/servers/authorization-server.md. Changes to
// clients and keys take effect without a restart. It needs Node.js 26 or later. Copy it together with
// ../node/reader.mjs.
//
//   npm ci
//   PROVIDER_SECRET=$(openssl rand -hex 32) node server.mjs DATA_DIR KEYS_DIR TENANT
//
// Keep PROVIDER_SECRET and never change it, because pairwise subjects are derived from it.
//
// The example has these gaps:
//   - It uses the library's in-memory store, and its development pages, which accept any name and
//     password and do not mark self-registered clients. Replace both before you deploy it.
//   - It rejects clients with certificate-bound tokens, frontchannel_logout_uri or identity_providers.
//   - It lacks the device grant, default_scopes, and the tenant's resources and client_metadata_hosts.
//   - It issues refresh tokens only for requests with the scope offline_access and prompt=consent.
import { createServer } from 'node:http'
import { currentProvider } from './provider.mjs'
import { seconds, view } from '../node/reader.mjs'

const [dataDir, keyDir, slug] = process.argv.slice(2)
const secret = process.env.PROVIDER_SECRET ?? '' // signs cookies and derives pairwise subjects, so it must not change
if (!slug || secret.length < 32) {
  console.error('usage: node server.mjs DATA_DIR KEYS_DIR TENANT, with at least 32 random characters in PROVIDER_SECRET')
  process.exit(2)
}

async function handle(request, response) {
  const [tenant, jwks] = await view(dataDir, get => [get('tenants', slug, 'tenant.json'), get('keys', slug, 'jwks.json')])
  if (!tenant?.issuer || !jwks) throw new Error(`tenant ${slug} does not exist, or has no issuer or no keys`)
  const issuer = new URL(tenant.issuer)
  const prefix = issuer.pathname.replace(/\/$/, '')
  if (!request.url.startsWith(`${prefix}/`)) return response.writeHead(404).end()

  // Serve the published key set directly, so that it stays available while no key can sign.
  if (request.url === `${prefix}/jwks.json`) {
    return response.writeHead(200, {
      'Content-Type': 'application/jwk-set+json',
      'Cache-Control': `public, max-age=${seconds(tenant.key_policy.jwks_max_age)}`,
      'Access-Control-Allow-Origin': '*',
    }).end(JSON.stringify(jwks))
  }

  // The library derives its URLs from the request, so make the request match the issuer.
  request.headers['x-forwarded-host'] = issuer.host
  request.headers['x-forwarded-proto'] = issuer.protocol.slice(0, -1)
  request.originalUrl = request.url
  request.url = request.url.slice(prefix.length)
  const provider = await currentProvider({ dataDir, keyDir, slug, secret })
  await provider(request, response)
}

const server = createServer((request, response) => handle(request, response).catch(err => {
  console.error(err.message)
  response.writeHead(503, { 'Content-Type': 'application/json', 'Retry-After': '1' }).end('{"error": "temporarily_unavailable"}')
}))
server.listen(Number(process.env.PORT ?? 8080), '127.0.0.1', () => console.log(`ready: http://127.0.0.1:${server.address().port}`))
