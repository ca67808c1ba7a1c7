kind: client
tenant: acme
client_id: dashboard
client_name: Dashboard
token_endpoint_auth_method: none # a browser application cannot keep a secret
redirect_uris:
  - https://dashboard.acme.example/callback
  - http://localhost:5173/callback # for development
allowed_cors_origins:
  - https://dashboard.acme.example
  - http://localhost:5173
scopes:
  - openid
  - orders:read
