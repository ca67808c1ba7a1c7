kind: client
tenant: acme
client_id: shop
client_name: Shop
redirect_uris:
  - https://shop.acme.example/login/callback
post_logout_redirect_uris:
  - https://shop.acme.example/
grant_types:
  - authorization_code
  - refresh_token
scopes:
  - openid
  - profile
  - email
  - offline_access
