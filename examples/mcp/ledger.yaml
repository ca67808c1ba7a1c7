# A tenant for this example in "cpctl dev". docs/reference/dev.md#test-a-token-exchange has the commands.
kind: tenant
slug: acme
login: {upstream: dev, allow: [{groups: eng}]}
registration: open
registration_scopes: ["ledger:read", "ledger:write"]
resources: [{uri: "http://127.0.0.1:8081/mcp", introspection_client: ledger-mcp}]
oauth_policy:
  grant_types_allowed: [authorization_code, refresh_token, "urn:ietf:params:oauth:grant-type:token-exchange"]
---
{kind: scope, tenant: acme, name: "ledger:read"}
---
{kind: scope, tenant: acme, name: "ledger:write"}
---
kind: client
tenant: acme
client_id: ledger-mcp
grant_types: ["urn:ietf:params:oauth:grant-type:token-exchange"]
scopes: ["ledger:read", "ledger:write"]
audience: ["https://api.acme.example"]
