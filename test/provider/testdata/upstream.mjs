// An SSO on the npm package oidc-provider, with its development pages, which accept any password.
//
//   node upstream.mjs REDIRECT_URI CLIENT_SECRET
import { createServer } from 'node:http';
import Provider from 'oidc-provider';

const [redirectURI, secret] = process.argv.slice(2);

// For a browser, 127.0.0.2 is another site than 127.0.0.1, so it applies the SameSite rules.
const server = createServer().listen(0, '127.0.0.2', () => {
  const issuer = `http://127.0.0.2:${server.address().port}`;
  const provider = new Provider(issuer, {
    clients: [{ client_id: 'cpctl', client_secret: secret, redirect_uris: [redirectURI] }],
    claims: { openid: ['sub'], email: ['email', 'email_verified'], profile: ['name'], groups: ['groups'] },
    pkce: { required: () => true },
    // The package sends these claims only from its userinfo endpoint.
    findAccount: (_, id) => ({
      accountId: id,
      claims: () => ({ sub: id, name: `${id} of Acme`, email: `${id}@acme.example`, email_verified: true, groups: id === 'anna' ? ['eng', 'staff'] : ['sales'] }),
    }),
  });
  server.on('request', provider.callback());
  process.stdout.write(`ready: ${issuer}\n`);
});
console.info = console.error; // keep the package's notices off stdout
