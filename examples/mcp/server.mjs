// An MCP server that calls the ledger API in its user's name. It runs behind a gate with --pass-token,
// and exchanges each caller's token for one that the API accepts. docs/guide/2-people-and-mcp.md sets up
// the client and both gates.
//
//   npm ci
//   node server.mjs HOST:PORT ISSUER CLIENT_ID SECRET_FILE API_URL
//
// It trusts the gate's headers, so only the gate may be able to reach HOST:PORT.
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { toNodeHandler } from '@modelcontextprotocol/node'
import { createMcpHandler, McpServer } from '@modelcontextprotocol/server'
import * as oauth from 'openid-client'
import { z } from 'zod'

const [address, issuer, clientID, secretFile, apiURL] = process.argv.slice(2)
const secret = readFileSync(secretFile, 'utf8').trim()
const provider = await oauth.discovery(new URL(issuer), clientID, secret, oauth.ClientSecretBasic(), {
  execute: issuer.startsWith('http:') ? [oauth.allowInsecureRequests] : [],
})

// exchange returns a token for the API. It names no resource, because the client's audience has only one.
async function exchange(token) {
  const response = await oauth.genericGrantRequest(provider, 'urn:ietf:params:oauth:grant-type:token-exchange', {
    subject_token: token,
    subject_token_type: 'urn:ietf:params:oauth:token-type:access_token',
  })
  return response.access_token
}

// newServer returns the tools for one request. The SDK turns their exceptions into tool errors.
function newServer({ authInfo: { token, scopes } }) {
  async function callAPI(method, body) {
    if (!token) throw new Error('You have no access to the ledger at the moment.')
    const response = await fetch(`${apiURL}/entries`, { method, body, headers: { Authorization: `Bearer ${token}` } })
    if (!response.ok) throw new Error(`The ledger responded with ${response.status}.`)
    return { content: [{ type: 'text', text: await response.text() }] }
  }

  const server = new McpServer({ name: 'ledger', version: '1' })
  server.registerTool('list_entries', { description: 'List the entries of the ledger.' }, () => callAPI('GET'))
  server.registerTool('add_entry', { description: 'Add an entry to the ledger.', inputSchema: z.object({ text: z.string() }) }, ({ text }) => {
    // A 403 would make many clients start a login that cannot help.
    if (!scopes.includes('ledger:write')) throw new Error('You may only read the ledger.')
    return callAPI('POST', text)
  })
  return server
}

const serveMCP = toNodeHandler(createMcpHandler(newServer))
const listener = createServer(async (request, response) => {
  request.auth = { scopes: request.headers['x-auth-scope']?.split(' ') ?? [] }

  // The token may have expired since the gate checked it. Exchange it before the response begins, so that
  // a 401 can still make the client refresh it and repeat the call.
  try {
    request.auth.token = await exchange(request.headers.authorization.split(' ').at(-1))
  } catch (error) {
    if (error.error === 'invalid_request') {
      return response.writeHead(401, { 'WWW-Authenticate': 'Bearer error="invalid_token"' }).end()
    }
    console.error('the exchange failed:', error.error ?? error.message)
  }
  await serveMCP(request, response)
})

const { hostname, port } = new URL(`http://${address}`)
listener.listen(port, hostname, () => console.log(`ready: http://${hostname}:${listener.address().port}`))
