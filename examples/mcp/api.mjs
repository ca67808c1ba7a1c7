// The ledger API that server.mjs calls. It keeps its entries in memory.
//
//   node api.mjs HOST:PORT
//
// It trusts its gate's headers, so only the gate may be able to reach HOST:PORT.
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'

const entries = []
const listener = createServer(async (request, response) => {
  if (request.method === 'POST') {
    // The gate requires only ledger:read.
    if (!request.headers['x-auth-scope']?.split(' ').includes('ledger:write')) return response.writeHead(403).end()
    const entry = await text(request).catch(() => null)
    if (!entry) return response.writeHead(400).end()
    entries.push({ text: entry, by: request.headers['x-auth-subject'], via: request.headers['x-auth-client'] })
  }
  response.writeHead(200, { 'Content-Type': 'application/json' }).end(JSON.stringify(entries))
})

const { hostname, port } = new URL(`http://${process.argv[2]}`)
listener.listen(port, hostname, () => console.log(`ready: http://${hostname}:${listener.address().port}`))
