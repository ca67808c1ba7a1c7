// A minimal authorization server in Node.js that reads a mirror's published files. It serves each
// tenant's JWKS and issues access tokens to clients that authenticate with a secret.
// It demonstrates reader.mjs and is not for production: it has no rate limiting and no TLS.
//
//   cpctl mirror --server 10.0.0.1:7700 --token-file login.token --data-dir mirror --keys-dir keys &
//   node server.mjs mirror keys
//   curl -u batch:SECRET -d grant_type=client_credentials http://127.0.0.1:8080/t/acme/token
//
// The arguments can also be a mirror's --data-dir and --keys-dir.
import { constants, createPrivateKey, sign } from 'node:crypto'
import { createServer } from 'node:http'
import { unescape } from 'node:querystring'
import { checkSecret, seconds, signingKey, view } from './reader.mjs'

const [dataDir, keyDir] = process.argv.slice(2)

// unsupported matches the fields in the group "rejected" of docs/fields.md. A client that sets one
// requires a protection that this server does not implement.
const unsupported = /^(dpop|tls_client|require_pushed|require_signed|request_object|id_token_encrypted|userinfo|introspection|authorization_signed|authorization_encrypted)_/

async function jwks(slug) {
  const [tenant, set] = await view(dataDir, get => [get('tenants', slug, 'tenant.json'), get('keys', slug, 'jwks.json')])
  if (!tenant || !set) return [404, { error: 'not_found' }]
  return [200, set, { 'Cache-Control': `max-age=${seconds(tenant.key_policy.jwks_max_age)}` }]
}

// token implements the client_credentials grant (RFC 6749 section 4.4).
async function token(slug, request) {
  const [id, secret] = credentials(request.headers.authorization)
  const form = new URLSearchParams(await body(request))
  const [tenant, client, keyset] = await view(dataDir, get => [
    get('tenants', slug, 'tenant.json'), get('tenants', slug, 'clients', `${id}.json`), get('keys', slug, 'keyset.json')])

  if (tenant?.state !== 'active' || !client?.enabled || client.token_endpoint_auth_method !== 'client_secret_basic' ||
    !checkSecret(client, secret)) {
    return [401, { error: 'invalid_client' }, { 'WWW-Authenticate': 'Basic realm="token"' }]
  }
  if (form.get('grant_type') !== 'client_credentials') return [400, { error: 'unsupported_grant_type' }]
  if (!client.grant_types.includes('client_credentials')) return [400, { error: 'unauthorized_client' }]
  const field = Object.keys(client).find(name => unsupported.test(name) && client[name] !== 'none')
  if (field) {
    console.error(`client ${id} of tenant ${slug} sets ${field}, which this server does not implement`)
    return [400, { error: 'unauthorized_client' }]
  }
  const scope = form.get('scope') || client.default_scopes?.join(' ') || undefined
  if (scope?.split(' ').some(name => !client.scopes.includes(name))) return [400, { error: 'invalid_scope' }]

  const now = Math.floor(Date.now() / 1000)
  const ttl = seconds(client.access_token_ttl || tenant.token_policy.access_token_ttl)
  const jwt = signed(signingKey(keyDir, tenant, keyset), {
    iss: tenant.issuer, sub: id, client_id: id, aud: client.audience, scope, iat: now, exp: now + ttl })
  return [200, { access_token: jwt, token_type: 'Bearer', expires_in: ttl, scope }]
}

function signed(jwk, claims) {
  const encode = part => Buffer.from(JSON.stringify(part)).toString('base64url')
  const text = `${encode({ alg: jwk.alg, kid: jwk.kid, typ: 'at+jwt' })}.${encode(claims)}`
  const key = { key: createPrivateKey({ key: jwk, format: 'jwk' }), dsaEncoding: 'ieee-p1363' } // JWS needs raw ECDSA signatures, not DER
  if (jwk.alg.startsWith('PS')) { // JWS needs a salt as long as the digest
    Object.assign(key, { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST })
  }
  const hash = jwk.alg === 'EdDSA' ? null : `sha${jwk.alg.slice(2)}`
  return `${text}.${sign(hash, Buffer.from(text), key).toString('base64url')}`
}

// credentials parses a Basic header. The ID and secret are form-encoded (RFC 6749 section 2.3.1).
function credentials(header = '') {
  const [, id, secret] = /^([^:]*):?(.*)$/s.exec(Buffer.from(header.replace(/^basic /i, ''), 'base64'))
  return [id, secret].map(part => unescape(part.replaceAll('+', ' ')))
}

async function body(request) {
  let text = ''
  for await (const chunk of request) {
    text += chunk
    if (text.length > 10_000) return '' // this closes the connection
  }
  return text
}

const server = createServer(async (request, response) => {
  const [, slug, endpoint] = /^\/t\/([^/?]+)\/(jwks\.json|token)$/.exec(request.url) ?? []
  const handler = { 'GET jwks.json': jwks, 'POST token': token }[`${request.method} ${endpoint}`]
  let [status, content, headers] = [404, { error: 'not_found' }]
  try {
    if (handler) [status, content, headers] = await handler(slug, request)
  } catch (err) {
    console.error(err.message)
    ;[status, content] = [503, { error: 'temporarily_unavailable' }]
  }
  response.writeHead(status, { 'Content-Type': 'application/json', 'Cache-Control': 'no-store', ...headers })
  response.end(JSON.stringify(content))
})
server.listen(Number(process.env.PORT ?? 8080), '127.0.0.1', () => console.log(`ready: http://127.0.0.1:${server.address().port}`))
