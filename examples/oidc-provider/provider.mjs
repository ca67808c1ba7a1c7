// Configures oidc-provider from cpctl's published files.
import { createHmac, createPublicKey, randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
import Provider, { errors, ExternalSigningKey } from 'oidc-provider'
import MemoryAdapter from 'oidc-provider/lib/adapters/memory_adapter.js'
import { checkSecret, seconds, signingKey, view } from '../node/reader.mjs'

const grantTypes = ['authorization_code', 'refresh_token', 'client_credentials']

// The library would silently ignore these client fields, so clients that set them are rejected.
const unsupportedFields = ['tls_client_certificate_bound_access_tokens', 'frontchannel_logout_uri', 'identity_providers']

let current

// currentProvider returns the request handler for the tenant. The library reads keys and scopes only
// when it is constructed, so a change to them, such as a key rotation, creates a new instance.
// Sessions and tokens survive that, because they are in the store.
export async function currentProvider(options) {
  const { dataDir, keyDir, slug } = options
  const files = await view(dataDir, get => ({
    tenant: get('tenants', slug, 'tenant.json'),
    keyset: get('keys', slug, 'keyset.json'),
    jwks: get('keys', slug, 'jwks.json'),
    scopes: readdirSync(`${dataDir}/data/tenants/${slug}/scopes`).filter(file => file.endsWith('.json'))
      .map(file => get('tenants', slug, 'scopes', decodeURIComponent(file))).filter(Boolean),
  }))
  const algs = [undefined, ...files.tenant.more_key_algs ?? []]
  const signingKeys = algs.map(alg => signingKey(keyDir, files.tenant, files.keyset, alg))

  const version = JSON.stringify([files, signingKeys.map(key => key.kid)])
  if (current?.version !== version) current = { version, handler: newProvider(options, files, signingKeys).callback() }
  return current.handler
}

function newProvider(options, { tenant, jwks, scopes }, signingKeys) {
  const lifetime = (client, field) => seconds(client.cpctl[field] || tenant.token_policy[field] || '')
  const verificationKeys = jwks.keys.filter(jwk => !signingKeys.some(key => key.kid === jwk.kid)).map(jwk => new VerificationKey(jwk))
  const algs = signingKeys.map(key => key.alg)
  const enabled = { enabled: true }

  const provider = new Provider(tenant.issuer, {
    adapter: model => model === 'Client' ? { find: id => clientMetadata(options, id) } : new Store(model, options),
    jwks: { keys: [...signingKeys, ...verificationKeys] }, // the library signs with the first key that fits
    cookies: { keys: [options.secret] },
    routes: { jwks: '/jwks.json' },
    scopes: scopes.map(scope => scope.name),
    claims: Object.fromEntries(scopes.filter(scope => scope.claims.length > 0).map(scope => [scope.name, scope.claims])),
    responseTypes: ['code'],
    subjectTypes: ['public', 'pairwise'],
    clientAuthMethods: ['client_secret_basic', 'client_secret_post', 'private_key_jwt', 'none'],
    clientDefaults: { id_token_signed_response_alg: algs[0], authorization_signed_response_alg: algs[0], introspection_signed_response_alg: algs[0] },
    enabledJWA: { idTokenSigningAlgValues: algs, userinfoSigningAlgValues: algs, introspectionSigningAlgValues: algs, authorizationSigningAlgValues: algs },
    extraClientMetadata: { properties: ['cpctl'] }, // client.cpctl is the published document
    features: { // DPoP and pushed authorization requests are enabled by default
      backchannelLogout: enabled, clientCredentials: enabled, encryption: enabled, jwtIntrospection: enabled,
      jwtResponseModes: enabled, jwtUserinfo: enabled, requestObjects: enabled, revocation: enabled,
      introspection: { // by default, every confidential client could introspect every token
        enabled: true,
        async allowedPolicy(ctx, caller, token) {
          if (caller.clientId === token.clientId) return true
          const owner = await usableClient(options, token.clientId)
          return caller.clientAuthMethod !== 'none' && token.kind !== 'RefreshToken' && Boolean(owner?.audience.includes(caller.clientId))
        },
      },
      externalSigningSupport: { enabled: true, ack: 'experimental-01' }, // for VerificationKey
      resourceIndicators: {
        getResourceServerInfo(ctx, resource, client) {
          if (!client.cpctl.audience.includes(resource)) throw new errors.InvalidTarget()
          return { scope: client.cpctl.scopes.join(' '), accessTokenFormat: client.cpctl.access_token_format || 'jwt' }
        },
      },
    },

    findAccount: (ctx, sub) => ({ accountId: sub, claims: () => ({ sub, name: sub }) }), // look up your users here
    pairwiseIdentifier: (ctx, sub, client) =>
      createHmac('sha256', options.secret).update(JSON.stringify([tenant.uid, client.sectorIdentifier, sub])).digest('base64url'),
    pkce: { required: (ctx, client) => client.cpctl.require_pkce },
    clientBasedCORS: (ctx, origin, client) => client.cpctl.allowed_cors_origins.includes(origin),

    // This hook runs for every access token. The library's own check allows all scopes if the
    // client has none, and does not notice a scope that was removed from the client after the login.
    extraTokenClaims(ctx, token) {
      const forbidden = [...token.scopes].find(scope => !ctx.oidc.client.cpctl.scopes.includes(scope))
      if (forbidden) throw new errors.InvalidScope('requested scope is not allowed', forbidden)
    },

    rotateRefreshToken: true, // each use issues a new token, which restarts the idle lifetime
    ttl: {
      AccessToken: (ctx, token, client) => lifetime(client, 'access_token_ttl'),
      ClientCredentials: (ctx, token, client) => lifetime(client, 'access_token_ttl'),
      IdToken: (ctx, token, client) => lifetime(client, 'id_token_ttl'),
      RefreshToken(ctx, token, client) {
        const sinceLogin = lifetime(client, 'refresh_token_ttl') - token.totalLifetime()
        return Math.max(1, Math.min(sinceLogin, lifetime(client, 'refresh_token_idle_ttl') || Infinity))
      },
      Interaction: seconds('15m'),
      Session: seconds('12h'),
      Grant: seconds('87600h'), // tokens stop working when their grant expires, so it must outlive them
    },
  })

  provider.proxy = true // server.mjs sets the X-Forwarded headers
  provider.on('server_error', (ctx, err) => console.error(err.message))
  provider.Client.prototype.compareClientSecret = function (secret) {
    const method = Provider.ctx.get('Authorization') ? 'client_secret_basic' : 'client_secret_post'
    return method === this.clientAuthMethod && checkSecret(this.cpctl, secret)
  }
  return provider
}

// VerificationKey is a published key that does not sign here. With it, the library still accepts an
// id_token_hint that was issued before a rotation.
class VerificationKey extends ExternalSigningKey {
  #key

  constructor(jwk) {
    super()
    this.kid = jwk.kid
    this.alg = jwk.alg
    this.#key = createPublicKey({ key: jwk, format: 'jwk' })
  }

  keyObject() { return this.#key }
}

// usableClient returns a client's document if the client is enabled and its tenant is active.
async function usableClient({ dataDir, slug }, id) {
  const [tenant, client] = await view(dataDir, get => [get('tenants', slug, 'tenant.json'), get('tenants', slug, 'clients', `${id}.json`)])
  return tenant?.state === 'active' && client?.enabled ? client : undefined
}

// The library requires a client_secret, but cpctl publishes only hashes; see compareClientSecret.
const placeholderSecret = randomBytes(32).toString('hex')

// clientMetadata converts a client's document to the library's format. Both use the standard field names.
async function clientMetadata(options, id) {
  const client = await usableClient(options, id)
  if (!client) return undefined

  const isSet = value => value !== null && value !== false && value.length !== 0
  const fields = Object.fromEntries(Object.entries(client).filter(([, value]) => isSet(value)))
  const unsupported = unsupportedFields.find(field => field in fields)
  if (unsupported) {
    console.error(`client ${JSON.stringify(id)} is rejected because this server does not implement ${unsupported}`)
    return undefined
  }
  return {
    ...fields,
    cpctl: client,
    client_secret: placeholderSecret,
    scope: client.scopes.join(' ') || undefined,
    grant_types: client.grant_types.filter(type => grantTypes.includes(type)),
    response_types: client.response_types,
    redirect_uris: client.redirect_uris,
  }
}

// Store binds codes, tokens and consents to the uid of their client. They stop working while the
// client is disabled, and a re-created client does not inherit them.
class Store extends MemoryAdapter {
  #options

  constructor(model, options) {
    super(model)
    this.#options = options
  }

  async upsert(id, payload, expiresIn) {
    const client = payload.clientId && await usableClient(this.#options, payload.clientId)
    return super.upsert(id, { ...payload, clientUid: client?.uid }, expiresIn)
  }

  async find(id) {
    const payload = await super.find(id)
    if (!payload?.clientId) return payload
    const client = await usableClient(this.#options, payload.clientId)
    return client && client.uid === payload.clientUid ? payload : undefined
  }
}
