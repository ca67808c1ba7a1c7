kind: client
tenant: acme
client_id: tv
client_name: Acme on your television
token_endpoint_auth_method: none
grant_types:
  - urn:ietf:params:oauth:grant-type:device_code
  - refresh_token
scopes:
  - openid
  - offline_access
