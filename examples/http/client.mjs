// Apply manifests, read a client and check its secret: client.mjs unix:SOCKET, or client.mjs HOST:PORT PEM-FILE.
import { randomBytes, randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'

const [address, file] = process.argv.slice(2)
const pem = file && readFileSync(file)
const [, host, port] = address.match(/^(.*):(.*)$/)
const node = host === 'unix'
  ? { socketPath: port }
  // Nodes are authenticated by the cluster's CA, not by their host names.
  : { host, port, ca: pem, cert: pem, key: pem, checkServerIdentity: () => undefined }

function ask (method, path, body, headers = {}) {
  return new Promise((resolve, reject) => {
    const request = (pem ? https : http).request({ ...node, method, path, headers }, response => {
      let text = ''
      response.setEncoding('utf8').on('data', part => { text += part }).on('end', () => {
        const answer = JSON.parse(text)
        response.statusCode === 200 ? resolve(answer) : reject(new Error(answer.error.message))
      })
    })
    request.on('error', reject).end(body && JSON.stringify(body))
  })
}

const secret = randomBytes(32).toString('base64url')
const applied = await ask('POST', '/v1/apply', [
  { kind: 'client', tenant: 'acme', client_id: 'reports', grant_types: ['client_credentials'], client_secret: secret }
], { 'Idempotency-Key': randomUUID() })
console.log(applied.created, 'created,', applied.updated, 'updated')

const client = await ask('GET', '/v1/tenants/acme/clients/reports')
console.log(client.client_id, 'may use', client.grant_types)

for (const guess of [secret, 'another']) {
  console.log((await ask('POST', '/v1/tenants/acme/clients/reports/check', { client_secret: guess })).good)
}
