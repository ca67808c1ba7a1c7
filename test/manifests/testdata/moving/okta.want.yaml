0oaTickets0001:
  client_name: Tickets
  token_endpoint_auth_method: client_secret_basic
  secret: not-a-real-secret-0001
  grant_types: [authorization_code, refresh_token]
  redirect_uris: [https://tickets.zoo.example/callback]
  post_logout_redirect_uris: [https://tickets.zoo.example/]
  scopes: [address, email, groups, offline_access, openid, phone, profile]
  require_pkce: false
  first_party: false
  access_token_ttl: 30m
  refresh_token_idle_ttl: 168h
0oaFeeding0002:
  enabled: false # it was not active
  token_endpoint_auth_method: none
  secret: none
  grant_types: [authorization_code]
  redirect_uris: [https://feeding.zoo.example/cb]
  require_pkce: true
  first_party: true
  access_token_ttl: 1h
0oaReport0003:
  token_endpoint_auth_method: private_key_jwt
  secret: none
  grant_types: [client_credentials]
  redirect_uris: []
