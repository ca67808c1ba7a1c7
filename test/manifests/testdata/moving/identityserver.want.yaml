shop:
  client_name: Shop
  token_endpoint_auth_method: client_secret_basic
  secret: not-a-real-secret-0032 # the first one has expired
  grant_types: [authorization_code, refresh_token]
  scopes: [offline_access, openid, orders]
  require_pkce: true
  first_party: true
  access_token_ttl: 1h
  id_token_ttl: 5m
  refresh_token_ttl: 720h
  access_token_format: jwt
stock:
  token_endpoint_auth_method: private_key_jwt
  secret: none
  grant_types: [client_credentials]
  access_token_ttl: 10m
  access_token_format: opaque
scales:
  refused: X509Thumbprint
guide:
  enabled: false
  token_endpoint_auth_method: none
  secret: none
  grant_types: [authorization_code, refresh_token]
  allowed_cors_origins: [https://guide.zoo.example]
  first_party: false
  refresh_token_idle_ttl: 24h
  refresh_token_ttl: 720h
  default_max_age: 3600
old-api-page: # implicit becomes authorization_code with PKCE
  token_endpoint_auth_method: none
  secret: none
  grant_types: [authorization_code]
  redirect_uris: [https://api.zoo.example/oauth2-redirect.html]
  require_pkce: true
