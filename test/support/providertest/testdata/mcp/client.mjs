// An MCP client on the official TypeScript SDK. See runClient in client.go for its input and output.
// Only here, a line of JSON names the tool and its arguments, and a tool error is printed as "error: TEXT".
//
//   node client.mjs SERVER_URL CONFIG_JSON
import { createInterface } from 'node:readline';
import { Client, StreamableHTTPClientTransport, UnauthorizedError } from '@modelcontextprotocol/client';

const serverURL = new URL(process.argv[2]);
const config = JSON.parse(process.argv[3]);
const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

const saved = {};
const authProvider = {
  redirectUrl: config.metadata.redirect_uris[0],
  clientMetadata: config.metadata,
  clientMetadataUrl: config.documentURL,
  clientInformation: () => saved.client,
  saveClientInformation: (client) => { saved.client = client; },
  discoveryState: () => saved.discovery,
  saveDiscoveryState: (discovery) => { saved.discovery = discovery; },
  codeVerifier: () => saved.verifier,
  saveCodeVerifier: (verifier) => { saved.verifier = verifier; },
  tokens: () => saved.tokens,
  saveTokens: (tokens) => { saved.tokens = tokens; },
  redirectToAuthorization: (url) => console.log(`open: ${url}`),
};

const client = new Client({ name: 'client', version: '1' });
const transport = new StreamableHTTPClientTransport(serverURL, { authProvider });
try {
  await client.connect(transport);
} catch (error) {
  if (!(error instanceof UnauthorizedError)) throw error;
  await transport.finishAuth(new URL((await input.next()).value).searchParams);
  await client.connect(new StreamableHTTPClientTransport(serverURL, { authProvider }));
}

for await (const line of input) {
  if (line.startsWith('{')) {
    const result = await client.callTool(JSON.parse(line));
    console.log(`${result.isError ? 'error' : 'result'}: ${result.content[0].text}`);
    continue;
  }
  // Agents call tools in parallel. The SDK then refreshes the token once for each call.
  const results = await Promise.all([1, 2, 3].map(() => client.callTool({ name: 'token', arguments: {} })));
  console.log(`result: ${results.map((result) => result.content[0].text).join(' ')}`);
}
await client.close();
