kind: client
tenant: acme
client_id: invoices
client_name: Nightly invoices
grant_types:
  - client_credentials
scopes:
  - orders:read
audience:
  - https://api.acme.example
access_token_ttl: 5m
