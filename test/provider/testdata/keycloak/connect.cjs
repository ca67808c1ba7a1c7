// Uses keycloak-connect for a login, and to check tokens as an API does.
// Usage: node connect.cjs SERVER SECRET REDIRECT_URI TOKEN...
const readline = require('node:readline/promises')
const Keycloak = require('keycloak-connect')

const [server, secret, redirectURI, ...tokens] = process.argv.slice(2)
const config = { realm: 'acme', 'auth-server-url': server, credentials: { secret } }
const application = new Keycloak({}, { ...config, resource: 'py' })
const api = new Keycloak({}, { ...config, resource: 'orders-api', 'bearer-only': true, 'verify-token-audience': true })

// statusFor passes a request through the API's middleware, which requires the role read.
function statusFor(token) {
  return new Promise(resolve => {
    const request = { url: '/', query: {}, headers: { authorization: `Bearer ${token}` } }
    const handlers = [...api.middleware(), api.protect('read'), () => resolve(200)]
    const next = () => handlers.shift()(request, { status: resolve, end() {} }, next)
    next()
  })
}

async function main() {
  console.log('open:', application.loginUrl('state', redirectURI))
  const code = await readline.createInterface({ input: process.stdin }).question('')
  const grant = await application.grantManager.obtainFromCode({ session: { auth_redirect_uri: redirectURI } }, code)
  console.log('person:', grant.id_token.content.preferred_username)

  const statuses = []
  for (const token of [grant.access_token.token, grant.id_token.token, ...tokens]) {
    statuses.push(await statusFor(token))
  }
  console.log('statuses:', statuses.join(' '))
}

main()
