'300000000000000002':
  client_name: Keepers
  token_endpoint_auth_method: client_secret_post
  secret: not-a-real-secret-0002
  grant_types: [authorization_code, refresh_token]
  scopes: [address, email, offline_access, openid, phone, profile]
  allowed_cors_origins: [https://admin.zoo.example, https://keepers.zoo.example] # the second is that of its redirect URI
  access_token_format: jwt
  access_token_ttl: 12h
  id_token_ttl: 12h
  refresh_token_idle_ttl: 720h
  refresh_token_ttl: 2160h
  require_pkce: false
'300000000000000003':
  application_type: native
  token_endpoint_auth_method: none
  secret: none
  grant_types: [authorization_code]
  redirect_uris: ['example.zoo.vet:/callback']
  access_token_format: opaque
  require_pkce: true
