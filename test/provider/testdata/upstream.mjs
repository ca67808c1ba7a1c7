// An SSO on the npm package oidc-provider, with its development pages, which accept any password.
//
//   node upstream.mjs REDIRECT_URI CLIENT_SECRET
//
// Each line of input changes a user. It is a JSON object with "id", and "groups" or "disabled".
import { createServer } from 'node:http';
import { createInterface } from 'node:readline';
import Provider from 'oidc-provider';

const [redirectURI, secret] = process.argv.slice(2);

const users = new Map([['anna', { groups: ['eng', 'staff'] }]]);
createInterface({ input: process.stdin }).on('line', (line) => {
  const user = JSON.parse(line);
  users.set(user.id, user);
  process.stdout.write(`changed: ${user.id}\n`);
});

// For a browser, 127.0.0.2 is another site than 127.0.0.1, so it applies the SameSite rules.
const server = createServer().listen(0, '127.0.0.2', () => {
  const issuer = `http://127.0.0.2:${server.address().port}`;
  const provider = new Provider(issuer, {
    clients: [{ client_id: 'cpctl', client_secret: secret, redirect_uris: [redirectURI], grant_types: ['authorization_code', 'refresh_token'] }],
    claims: { openid: ['sub'], email: ['email', 'email_verified'], profile: ['name'], groups: ['groups'] },
    pkce: { required: () => true },
    rotateRefreshToken: true, // a second use revokes the grant
    // The package sends these claims only from its userinfo endpoint.
    findAccount: (_, id) => users.get(id)?.disabled ? undefined : ({
      accountId: id,
      claims: () => ({ sub: id, name: `${id} of Acme`, email: `${id}@acme.example`, email_verified: true, groups: users.get(id)?.groups ?? ['sales'] }),
    }),
  });
  server.on('request', provider.callback());
  process.stdout.write(`ready: ${issuer}\n`);
});
console.info = console.error; // keep the package's notices off stdout
