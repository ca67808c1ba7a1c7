# A tenant for this example in "cpctl dev". Run "npm ci" in this folder, and then, in its parent:
#
#   cpctl dev -f mcp/ledger.yaml --gate http://127.0.0.1:3002/mcp
#
# In another terminal, run the "export CPCTL_SERVER=..." command that it prints. Then start the API, its
# gate and the MCP server:
#
#   dir=$(mktemp -d)
#   echo cpctl-dev-secret-not-for-production >"$dir/secret"
#   cpctl token create --role gate --name api -t acme --out "$dir/token"
#   address=$(cpctl cluster status -o json | jq -r '.nodes[0].address')
#   node mcp/api.mjs 127.0.0.1:3003 &
#   cpctl gate --server "$address" --token-file "$dir/token" --data-dir "$dir/gate" -t acme --listen 127.0.0.1:8083 \
#       --resource https://api.acme.example --to http://127.0.0.1:3003 --scope ledger:read &
#   node mcp/server.mjs 127.0.0.1:3002 http://127.0.0.1:8080/acme ledger-mcp "$dir/secret" http://127.0.0.1:8083 &
#
# Add http://127.0.0.1:8081/mcp to your MCP client, and log in as ana. Each start of "cpctl dev" creates a
# new cluster, so after a restart, stop these three jobs and repeat the commands.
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
