kind: client
tenant: acme
client_id: app
client_name: Acme on your phone
application_type: native
token_endpoint_auth_method: none
redirect_uris:
  - com.acme.app:/callback # on a phone
  - http://127.0.0.1/callback # on a computer, with any port
grant_types:
  - authorization_code
  - refresh_token
scopes:
  - openid
  - offline_access
  - orders:read
