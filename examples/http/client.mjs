// Create, check, disable and delete one client: client.mjs unix:SOCKET, or client.mjs HOST:PORT PEM-FILE.
import { randomUUID } from 'node:crypto'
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

// call sends a request, and returns the response's JSON and ETag.
function call (method, path, body, headers = {}) {
  return new Promise((resolve, reject) => {
    const request = (pem ? https : http).request({ ...node, method, path, headers }, response => {
      let text = ''
      response.setEncoding('utf8').on('data', part => { text += part }).on('end', () => {
        const json = JSON.parse(text)
        response.statusCode < 300 ? resolve({ json, etag: response.headers.etag }) : reject(new Error(json.error.message))
      })
    })
    request.on('error', reject).end(body && JSON.stringify(body))
  })
}

const path = '/v1/tenants/acme/clients/reports'

// The response is the only place where the generated secret appears.
const created = await call('POST', '/v1/tenants/acme/clients',
  { client_id: 'reports', grant_types: ['client_credentials'] }, { 'Idempotency-Key': randomUUID() })

const client = await call('GET', path)
console.log(client.json.client_id, 'may use', client.json.grant_types)
const check = { client_secret: created.json.client_secret }
console.log((await call('POST', `${path}/check`, check)).json.good)

// With If-Match, a request fails if someone else has changed the client in the meantime.
const disabled = await call('PATCH', path, { enabled: false }, { 'If-Match': client.etag })
console.log((await call('POST', `${path}/check`, check)).json.good)
await call('DELETE', path, undefined, { 'If-Match': disabled.etag })
