kind: tenant
slug: acme
display_name: Acme Inc.
login:
  upstream: dev
  allow: [{groups: eng}, {groups: sales}]
registration: open
registration_scopes: ["mcp:tools"]
resources:
  - uri: http://127.0.0.1:3000/mcp
  - uri: http://localhost:3000/mcp
---
kind: scope
tenant: acme
name: groups
display_name: Your groups
claims: [groups]
---
kind: scope
tenant: acme
name: orders:read
display_name: Read orders
---
kind: scope
tenant: acme
name: mcp:tools
display_name: Use tools
description: Run the tools of the Acme MCP server.
claims: [email, groups]
---
kind: client
tenant: acme
client_id: batch
grant_types: [client_credentials]
scopes: ["orders:read"]
audience: ["https://api.acme.example"]
---
kind: client
tenant: acme
client_id: web
client_name: Acme Web
application_type: native # lets the application use any loopback port
first_party: true
grant_types: [authorization_code, refresh_token]
redirect_uris:
  - http://127.0.0.1:3000/callback
  - http://localhost:3000/callback
  - http://localhost:8250/oidc/callback # Vault's command line
post_logout_redirect_uris: ["http://127.0.0.1:3000/", "http://localhost:3000/", "http://127.0.0.1:3000", "http://localhost:3000"]
scopes: [openid, profile, email, groups, offline_access, "orders:read"]
audience: ["https://api.acme.example"]
