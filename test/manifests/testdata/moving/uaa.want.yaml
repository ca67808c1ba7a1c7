volunteers:
  client_name: Volunteers
  token_endpoint_auth_method: client_secret_basic
  secret: not-a-real-secret-0004
  grant_types: [authorization_code, refresh_token]
  redirect_uris: [https://volunteers.zoo.example/login]
  scopes: [offline_access, openid] # shifts.read required a group
  require_pkce: false
  first_party: true
  access_token_ttl: 12h
  id_token_ttl: 12h
  refresh_token_ttl: 720h
keeper-robot:
  secret: not-a-real-secret-0005
  grant_types: [client_credentials]
  scopes: [animals.write, uaa.resource]
map:
  token_endpoint_auth_method: none
  secret: none
  grant_types: [authorization_code, refresh_token]
  scopes: [offline_access, openid] # paths.read required a group
  audience: [map]
  identity_providers: [staff]
  first_party: false
  access_token_ttl: 15m
  id_token_ttl: 15m
