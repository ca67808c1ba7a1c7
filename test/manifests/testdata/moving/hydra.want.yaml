# What has to come of hydra.json.
tenant:
  state: active
  token_policy: # the defaults of Hydra: an export of clients has no configuration
    access_token_ttl: 1h
    id_token_ttl: 1h
    refresh_token_idle_ttl: 720h
    refresh_token_ttl: 720h

shop-web:
  grant_types: [authorization_code, refresh_token]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: ["https://shop.example/login/callback"]
  post_logout_redirect_uris: ["https://shop.example/"]
  scopes: [offline, offline_access, openid, profile] # "offline" gives refresh tokens as well
  require_pkce: false
  first_party: true
  backchannel_logout_uri: https://shop.example/logout
  backchannel_logout_session_required: true # Hydra's logout tokens have sid, and no sub
  settings: {theme: summer}
  secret: not-a-real-secret-0001

shop-spa: # nearly all is left out
  grant_types: [authorization_code]
  token_endpoint_auth_method: none
  redirect_uris: ["https://spa.shop.example/callback", "http://localhost:5173/callback"]
  allowed_cors_origins: ["https://spa.shop.example"] # Hydra drops the slash; the wildcard is noted
  scopes: [offline, offline_access, openid]
  require_pkce: true # Hydra did not ask for it, which is noted
  secret: none

shop-app:
  application_type: native
  grant_types: [authorization_code, refresh_token]
  token_endpoint_auth_method: none
  redirect_uris: ["com.shop.app:/callback", "http://127.0.0.1/callback"]
  scopes: [offline_access, openid]
  access_token_format: opaque
  require_pkce: true
  secret: none # a public client uses none

warehouse:
  grant_types: [client_credentials]
  token_endpoint_auth_method: client_secret_post
  scopes: ["stock:read"] # the wildcard reports.* is noted
  audience: ["https://stock.shop.example", "https://prices.shop.example"]
  access_token_format: jwt
  access_token_ttl: 5m
  secret: $pbkdf2-sha256$i=25000,l=32$ABEiM0RVZneImaq7zN3u/w$zRCdA4Je5k/LVkBP+F3EM78nty+jYcCFL2v8FX+bVv8 # of not-a-real-secret-0003

billing:
  grant_types: [client_credentials]
  token_endpoint_auth_method: private_key_jwt
  token_endpoint_auth_signing_alg: ES256
  jwks_uri: https://billing.shop.example/jwks.json
  scopes: ["invoices:write"]
  secret: none # Hydra makes one for every client, and does not take it from this one

ledger:
  grant_types: [authorization_code]
  token_endpoint_auth_method: private_key_jwt
  redirect_uris: ["https://ledger.shop.example/cb"]
  scopes: [ledger, openid]
  require_pkce: false
  request_object_signing_alg: ES256
  request_uris: ["https://ledger.shop.example/request.jwt"]
  secret: none

tv:
  grant_types: ["urn:ietf:params:oauth:grant-type:device_code", refresh_token]
  token_endpoint_auth_method: none
  scopes: [offline_access, openid]
  access_token_ttl: 30m # 1h after a refresh
  refresh_token_idle_ttl: 240h # 360h after a refresh
  secret: none

portal:
  grant_types: [authorization_code, refresh_token, client_credentials]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: ["https://portal.shop.example/cb"]
  scopes: [offline_access, openid, "orders:read"]
  require_pkce: false
  access_token_ttl: 5m # the shortest of 2h, 30m and 5m; lifetimes of flows that it does not have do not count
  id_token_ttl: 10m
  refresh_token_idle_ttl: 240h
  secret: {env: PORTAL_SECRET}

back-office:
  grant_types: [authorization_code] # implicit is noted
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: ["https://office.shop.example/cb"]
  scopes: [email, openid]
  require_pkce: false
  secret: none # REDACTED is no secret

old-widget: # implicit becomes authorization_code
  grant_types: [authorization_code]
  token_endpoint_auth_method: none

payroll:
  refused: client_secret_jwt

partner:
  grant_types: ["urn:ietf:params:oauth:grant-type:jwt-bearer"]
  token_endpoint_auth_method: client_secret_basic
  scopes: ["orders:read"]
  audience: ["https://orders.shop.example"]
  access_token_ttl: 10m
  secret: not-a-real-secret-0006

forum:
  grant_types: [authorization_code]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: ["https://forum.example/cb", "https://www.forum.example/cb"]
  scopes: [email, openid]
  require_pkce: false
  subject_type: pairwise
  sector_identifier_uri: https://forum.example/sector.json
  userinfo_signed_response_alg: RS256
  frontchannel_logout_uri: https://forum.example/logout
  frontchannel_logout_session_required: true
  localized: {"client_name#ja": フォーラム}
  secret: not-a-real-secret-0007

bank: # written by another server than Hydra
  grant_types: [authorization_code]
  token_endpoint_auth_method: tls_client_auth
  tls_client_auth_subject_dn: CN=bank.example,O=Bank
  tls_client_certificate_bound_access_tokens: true
  redirect_uris: ["https://bank.example/cb"]
  scopes: [accounts, openid]
  require_pkce: true
  require_pushed_authorization_requests: true
  default_max_age: 300
  id_token_signed_response_alg: PS256
  authorization_signed_response_alg: PS256
  software_id: bank-web
  secret: none

5b0f8c1e-6d3a-4c0b-9a57-2f1f6a3c9d10: # written by MITREid Connect
  client_name: Archive
  grant_types: [authorization_code, "urn:ietf:params:oauth:grant-type:token-exchange"]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: ["https://archive.shop.example/cb"]
  scopes: [openid]
  require_pkce: false
  require_auth_time: true
  secret: none # it ended in 2017

intranet:
  enabled: false # http is good on loopback addresses only, in Hydra as well
  grant_types: [authorization_code]
  token_endpoint_auth_method: client_secret_basic
  scopes: [openid]
  require_pkce: false
  secret: not-a-real-secret-0009
