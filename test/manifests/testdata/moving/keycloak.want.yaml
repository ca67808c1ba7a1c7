# What has to come of keycloak.json.
tenant:
  display_name: Harbour Goods
  issuer: https://login.harbour.example/auth/realms/harbour
  default_language: pt-BR
  key_policy:
    alg: ES256
  token_policy:
    access_token_ttl: 10m
    id_token_ttl: 10m # Keycloak's ID tokens live as long as its access tokens
    refresh_token_idle_ttl: 45m # ssoSessionIdleTimeout
    refresh_token_ttl: 8h # ssoSessionMaxLifespan
  oauth_policy: # the defaults, and what the clients below have
    grant_types_allowed:
      - authorization_code
      - refresh_token
      - client_credentials
      - urn:ietf:params:oauth:grant-type:device_code
      - urn:ietf:params:oauth:grant-type:token-exchange
      - urn:ietf:params:oauth:grant-type:jwt-bearer
      - urn:openid:params:grant-type:ciba
    token_endpoint_auth_methods_allowed: [client_secret_basic, client_secret_post, private_key_jwt, none, tls_client_auth]

storefront: # nearly all is left out
  grant_types: [authorization_code, refresh_token]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: ["https://store.harbour.example/callback"]
  post_logout_redirect_uris: ["https://store.harbour.example/callback"]
  allowed_cors_origins: ["https://store.harbour.example"]
  scopes: [openid, profile, email, offline_access, address, phone, "orders:read", roles]
  default_scopes: [profile, email, roles]
  require_pkce: false
  first_party: true
  access_token_format: jwt
  secret: not-a-real-secret-0001

spa:
  client_name: Harbour in the browser
  client_uri: https://app.harbour.example/start
  grant_types: [authorization_code, refresh_token] # Keycloak gives public clients no client_credentials
  token_endpoint_auth_method: none
  redirect_uris: ["https://app.harbour.example/callback", "http://localhost:5173/callback"]
  post_logout_redirect_uris: ["https://app.harbour.example/", "https://app.harbour.example/bye"]
  allowed_cors_origins: ["https://app.harbour.example", "http://localhost:5173"]
  scopes: [openid, profile] # one of the two lists is there, so the other one is empty
  default_scopes: [profile]
  require_pkce: true
  first_party: true
  dpop_bound_access_tokens: true
  secret: none

nightly-invoices:
  grant_types: [client_credentials]
  token_endpoint_auth_method: client_secret_basic
  scopes: ["orders:read", ledger]
  default_scopes: ["orders:read"]
  audience: ["https://billing.harbour.example", "https://orders.harbour.example"] # the second one is of its default scope
  access_token_ttl: 2m
  secret: not-a-real-secret-0003

bank:
  grant_types: [authorization_code, refresh_token, "urn:openid:params:grant-type:ciba"]
  token_endpoint_auth_method: private_key_jwt
  token_endpoint_auth_signing_alg: PS256
  jwks_uri: https://bank.example/jwks.json
  redirect_uris: ["https://bank.example/callback"]
  backchannel_token_delivery_mode: ping
  backchannel_client_notification_endpoint: https://bank.example/ciba
  backchannel_logout_uri: https://bank.example/logout
  backchannel_logout_session_required: true
  require_pushed_authorization_requests: true
  require_pkce: false
  secret: none

ferry:
  grant_types: [client_credentials]
  token_endpoint_auth_method: private_key_jwt
  jwks: # the key of the certificate, with the kid that Keycloak gives it
    keys:
      - {kty: EC, crv: P-256, use: sig, kid: LSLyeGHAz5oeK8Ijj5IUKNkcmoMx5JH_GuLk6BfnURA, x: WhOMCU_omjwETHH2v_ERoqPK0J6r02GbWTOeWHCEpPU, y: Ya1irhTbgmMv6opzE2LzFfSfecFn84K3XPUFs-DpRk0}
  secret: none

lighthouse:
  grant_types: [client_credentials, "urn:ietf:params:oauth:grant-type:jwt-bearer"]
  token_endpoint_auth_method: private_key_jwt
  jwks:
    keys:
      - {kty: EC, crv: P-256, kid: lighthouse-1, use: sig, x: SQtxx-I4XOw8d06ISTUuzzBpnvsbfcVgFTIhSzXrPcY, y: etPETHHMtaRfd4o7p393yIGtpmV-KRMAW-CQlgKqFgA}
  secret: none

till:
  grant_types: [client_credentials]
  token_endpoint_auth_method: tls_client_auth
  tls_client_auth_subject_dn: CN=till,O=Harbour Goods,C=PT
  tls_client_certificate_bound_access_tokens: true
  audience: [ledger-api]
  secret: none

scanner:
  refused: x509.subjectdn # a pattern, which cannot be compared here

tv:
  grant_types: ["urn:ietf:params:oauth:grant-type:device_code", refresh_token]
  token_endpoint_auth_method: none
  scopes: [openid, profile, email, offline_access, address, phone, "orders:read", roles]
  default_scopes: [profile, email, roles]
  refresh_token_idle_ttl: 15m
  refresh_token_ttl: 8h
  secret: none

reader:
  grant_types: [authorization_code, refresh_token]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: ["https://reader.harbour.example/callback"]
  scopes: [openid, email, offline_access]
  default_scopes: [email, offline_access]
  frontchannel_logout_uri: https://reader.harbour.example/logout # and no backchannel_logout_uri
  frontchannel_logout_session_required: true
  require_pkce: true
  secret: not-a-real-secret-0010

desk:
  enabled: false
  application_type: native
  grant_types: [authorization_code]
  token_endpoint_auth_method: none
  redirect_uris: ["com.harbour.desk:/callback"]
  first_party: false
  require_pkce: true # a must for public clients; Keycloak did not ask for it
  secret: none

wiki:
  enabled: false # until its redirect URI is exact
  grant_types: [authorization_code, refresh_token]
  secret: {env: WIKI_SECRET}

exchanger: # "on" is not "true", so there is no CIBA
  grant_types: [client_credentials, "urn:ietf:params:oauth:grant-type:token-exchange"]
  token_endpoint_auth_method: client_secret_basic
  secret: none # the console hid it

tides:
  refresh_token_idle_ttl: 45m # limited by ssoSessionIdleTimeout
  id_token_signed_response_alg:
  subject_type: pairwise
  sector_identifier_uri: https://tides.example/hosts.json

ledger-api:
  refused: API

intranet:
  refused: SAML

ship-radio:
  refused: client_secret_jwt
