// A single-page application on oidc-client-ts, with only the settings that the guide names.
//
//   node browser.mjs ORIGIN ISSUER CLIENT_ID
import express from 'express';

const [origin, authority, client_id] = process.argv.slice(2);
const settings = { authority, client_id, redirect_uri: `${origin}/callback`, post_logout_redirect_uri: origin, scope: 'openid email profile' };
const app = express();
app.use(express.static(`${import.meta.dirname}/node_modules/oidc-client-ts/dist/browser`));
app.get(['/', '/callback'], (_, response) => response.send(`<!doctype html>
<p></p><a href="#">Log in or out</a>
<script src="/oidc-client-ts.min.js"></script>
<script type="module">
  const manager = new oidc.UserManager(${JSON.stringify(settings)});
  const user = await (location.pathname === '/callback' ? manager.signinCallback() : manager.getUser());
  document.querySelector('a').onclick = () => (user ? manager.signoutRedirect() : manager.signinRedirect());
  document.querySelector('p').textContent = user ? 'Hello, ' + user.profile.name + '.' : 'Nobody is logged in.';
</script>`));
const { port, hostname } = new URL(origin);
app.listen(port, hostname, () => console.log(`ready: ${origin}`));
