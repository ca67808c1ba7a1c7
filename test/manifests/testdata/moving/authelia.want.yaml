tenant:
  issuer: https://auth.acme.example
  more_key_algs: [ES256]
  token_policy:
    access_token_ttl: 30m
    id_token_ttl: 1h
    refresh_token_idle_ttl: 336h
    max_access_token_ttl: 48h
    max_refresh_token_ttl: 2160h

portal:
  grant_types: [authorization_code]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: [https://portal.acme.example/callback]
  scopes: [openid, groups, profile, email]
  response_modes: [form_post, query]
  require_pkce: false
  access_token_format: opaque
  allowed_cors_origins: [https://console.acme.example, https://portal.acme.example]
  secret: $pbkdf2-sha512$310000$ezUabO9d9o80OwL5r.dceA$4l4HHOIDdt6QOzZY0sFmdY/OmPUCm/Szb0XqkxXFzn76.GbeqxvN9Y10hmCkadySo.BO6hX2zpe9UoYIKK/IjQ

wiki:
  client_name: Wiki
  grant_types: [authorization_code]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: [https://wiki.acme.example/callback]
  scopes: [openid, profile]
  require_pkce: false
  secret: not-a-real-secret-0002

shop:
  client_name: Shop
  grant_types: [authorization_code, refresh_token]
  token_endpoint_auth_method: none
  redirect_uris: [https://shop.acme.example/callback, 'http://localhost:5173/callback']
  scopes: [openid, email, offline_access]
  require_pkce: true
  access_token_ttl: 15m
  refresh_token_idle_ttl: 2160h
  refresh_token_ttl: 2160h # raised to the idle timeout
  allowed_cors_origins: [https://console.acme.example, https://shop.acme.example]
  secret: none

desktop:
  grant_types: [authorization_code]
  token_endpoint_auth_method: none
  redirect_uris: [http://127.0.0.1/callback, 'com.acme.desktop:/callback']
  scopes: [openid]
  require_pkce: true
  secret: none

television:
  grant_types: ['urn:ietf:params:oauth:grant-type:device_code', refresh_token]
  token_endpoint_auth_method: none
  scopes: [openid, offline_access]
  secret: none

report-job:
  grant_types: [client_credentials]
  token_endpoint_auth_method: client_secret_post
  scopes: []
  audience: [https://reports.acme.example]
  access_token_ttl: 10m
  secret: not-a-real-secret-0003

payroll:
  grant_types: [authorization_code]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: [https://payroll.acme.example/callback]
  scopes: [openid, staff]
  require_pkce: true
  first_party: true
  require_pushed_authorization_requests: true
  secret: {env: PAYROLL_SECRET}

photos:
  grant_types: [authorization_code]
  token_endpoint_auth_method: client_secret_post
  redirect_uris: [https://photos.acme.example/auth/login, 'app.photos:///oauth-callback']
  scopes: [openid, profile, email]
  response_modes: [query]
  require_pkce: true
  first_party: false
  access_token_ttl: 48h
  secret: none

files:
  grant_types: [authorization_code]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: [https://files.acme.example/callback]
  scopes: [openid, groups]
  require_pkce: false
  secret: {env: FILES_SECRET}

bank:
  grant_types: [authorization_code]
  token_endpoint_auth_method: private_key_jwt
  token_endpoint_auth_signing_alg: ES256
  redirect_uris: [https://bank.acme.example/callback]
  scopes: [openid]
  require_pkce: false
  id_token_signed_response_alg: ES256
  access_token_format: jwt
  jwks:
    keys:
      - kty: EC
        crv: P-256
        x: dNYIWiDub0wa4hZgFLkmnjM3xi4JQ_OqxaGjww8-rBc
        y: RuarEgGv-CVeJ-cnNi7rWzDXy4MInUPY89s4KtRb_II
        kid: bank-1
        use: sig
  secret: none

partner:
  grant_types: [authorization_code]
  token_endpoint_auth_method: private_key_jwt
  token_endpoint_auth_signing_alg: RS256
  redirect_uris: [https://partner.example/callback]
  scopes: [openid, email]
  require_pkce: false
  jwks_uri: https://partner.example/jwks.json
  subject_type: pairwise
  sector_identifier_uri: https://partner.example/sector.json
  userinfo_signed_response_alg: RS256
  userinfo_encrypted_response_alg: RSA-OAEP-256
  secret: none

old-bank:
  refused: client_secret_jwt

dashboard: # implicit becomes authorization_code
  grant_types: [authorization_code]
  token_endpoint_auth_method: none

intranet:
  grant_types: [authorization_code]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: [https://intranet.acme.example/callback]
  scopes: [openid]
  require_pkce: false
  secret: not-a-real-secret-0006

printer:
  enabled: false
  grant_types: [authorization_code]
  token_endpoint_auth_method: client_secret_basic
  scopes: [openid]
  require_pkce: false
  secret: none
