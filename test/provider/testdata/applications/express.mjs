// A web application on express-openid-connect, with only the settings that the guide names.
//
//   node express.mjs ORIGIN ISSUER CLIENT_ID CLIENT_SECRET
import { randomUUID } from 'node:crypto';
import express from 'express';
import openid from 'express-openid-connect';

const [baseURL, issuerBaseURL, clientID, clientSecret] = process.argv.slice(2);
const app = express();
app.use(openid.auth({
  baseURL, issuerBaseURL, clientID, clientSecret,
  authorizationParams: { response_type: 'code' },
  idpLogout: true,
  authRequired: false, secret: randomUUID(), // for the application's own pages and cookie
}));
app.get('/', (request, response) => {
  const user = request.oidc.user;
  response.send(user ? `Hello, ${user.name}. <a href="/logout">Log out</a>` : 'Nobody is logged in. <a href="/login">Log in</a>');
});
const { port, hostname } = new URL(baseURL);
app.listen(port, hostname, () => console.log(`ready: ${baseURL}`));
