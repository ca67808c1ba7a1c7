tenant:
  issuer: https://login.parks.example/dex
  token_policy: {access_token_ttl: 90m, id_token_ttl: 90m, refresh_token_ttl: 2160h, refresh_token_idle_ttl: 336h}
  oauth_policy:
    require_pkce: false
    grant_types_allowed: [authorization_code, refresh_token, client_credentials, 'urn:ietf:params:oauth:grant-type:device_code']
  key_policy: {alg: ES256}

permits:
  client_name: Permits
  logo_uri: https://permits.parks.example/logo.png
  token_endpoint_auth_method: client_secret_basic
  secret: not-a-real-secret-0001
  # Dex lets every client with a secret have tokens of its own, once the grant type is on.
  grant_types: [authorization_code, refresh_token, client_credentials]
  redirect_uris: [https://permits.parks.example/login/callback, http://localhost:3000/login/callback]
  post_logout_redirect_uris: [https://permits.parks.example/]
  backchannel_logout_uri: https://permits.parks.example/logged-out
  scopes: [email, 'federated:id', groups, offline_access, openid, profile]
  access_token_format: jwt
  require_pkce: false
  first_party: true

map:
  token_endpoint_auth_method: none
  secret: none
  grant_types: [authorization_code, refresh_token]
  redirect_uris: [https://map.parks.example/callback]
  allowed_cors_origins: [https://map.parks.example]
  require_pkce: true
  first_party: true

booking:
  token_endpoint_auth_method: client_secret_basic
  secret: not-a-real-secret-0002
  grant_types: [authorization_code, refresh_token] # public: no client_credentials
  redirect_uris: [https://booking.parks.example/cb]
  allowed_cors_origins: [https://booking.parks.example]
  require_pkce: false

rangers:
  token_endpoint_auth_method: client_secret_basic
  secret: {env: RANGERS_SECRET}
  redirect_uris: [https://rangers.parks.example/cb]
  identity_providers: [staff]

DASHBOARD_CLIENT_ID:
  refused: environment variable

info-screen:
  token_endpoint_auth_method: none
  secret: none
  grant_types: ['urn:ietf:params:oauth:grant-type:device_code', refresh_token]
  redirect_uris: []

kiosk:
  secret: not-a-real-secret-0003
  grant_types: [authorization_code, refresh_token, client_credentials, 'urn:ietf:params:oauth:grant-type:device_code']
  redirect_uris: [https://kiosk.parks.example/cb]

parkctl: # any path on the loopback interface: somebody has to name the one in use
  enabled: false
  token_endpoint_auth_method: none
  secret: none
  grant_types: [authorization_code, refresh_token, 'urn:ietf:params:oauth:grant-type:device_code']
  require_pkce: true

weather:
  secret: not-a-real-secret-0004
  grant_types: [client_credentials]
  redirect_uris: []

reports:
  secret: {env: REPORTS_SECRET}

wiki:
  secret: {env: WIKI_SECRET}

shop:
  secret: not-a-real-$ecret-0005
  redirect_uris: [https://shop.parks.example/cb]

proxy: # an address without a host is none here
  enabled: false
  secret: not-a-real-secret-0006

old-forum:
  token_endpoint_auth_method: client_secret_basic
  secret: none
  redirect_uris: [https://forum.parks.example/cb]
