kind: tenant
slug: acme
display_name: Acme Inc.
issuer: https://id.acme.example
key_policy:
  auto_rotate: true
token_policy:
  access_token_ttl: 10m
oauth_policy:
  grant_types_allowed:
    - authorization_code
    - refresh_token
    - client_credentials
    - urn:ietf:params:oauth:grant-type:device_code
