# What has to come out of auth0.json. Each comment says why, where that is not plain.

tenant:
  display_name: Harbour Books
  issuer: https://login.harbour.example/ # with the slash, as Auth0's tokens have it; the other domain is not ready
  contacts: [it@harbour.example]
  default_language: de
  more_key_algs: [PS256] # for bank-feed
  token_policy:
    access_token_ttl: 10m # the shortest of the APIs

book-shop:
  client_name: Book Shop
  secret: not-a-real-secret-0001
  token_endpoint_auth_method: client_secret_basic
  grant_types: [authorization_code, refresh_token]
  redirect_uris: [https://shop.harbour.example/callback]
  post_logout_redirect_uris: [https://shop.harbour.example/]
  backchannel_logout_uri: https://shop.harbour.example/logged-out
  scopes: [openid, profile, email, address, phone, offline_access]
  first_party: true
  require_pkce: false
  id_token_ttl: 1h
  refresh_token_ttl: 504h # not the 30 days of a new tenant

gift-shop: # nearly everything is missing
  secret: not-a-real-secret-0002
  token_endpoint_auth_method: client_secret_post
  grant_types: [authorization_code, refresh_token] # it has no grant as a machine, and implicit is ruled out
  redirect_uris: [https://gifts.harbour.example/callback]
  first_party: true
  require_pkce: false
  id_token_ttl: 10h

reader-web:
  secret: none # Auth0 has one, and never asks for it
  token_endpoint_auth_method: none
  grant_types: [authorization_code, refresh_token]
  redirect_uris: [https://read.harbour.example/callback, http://localhost:3000/callback]
  allowed_cors_origins: [https://read.harbour.example, http://localhost:3000, https://widgets.harbour.example]
  first_party: true
  require_pkce: true
  id_token_ttl: 10h
  refresh_token_ttl: 336h
  refresh_token_idle_ttl: 24h

reader-app:
  secret: none
  token_endpoint_auth_method: none
  application_type: native
  grant_types: [authorization_code, refresh_token]
  redirect_uris: ["example.harbour.reader://login.harbour.example/ios/callback"]
  first_party: true
  require_pkce: true
  dpop_bound_access_tokens: true
  id_token_ttl: 5m
  refresh_token_idle_ttl: 168h
  refresh_token_ttl: 720h # the tenant's, because Auth0's was infinite

kiosk: # its refresh tokens never expire at Auth0; here they have the lifetime of the tenant
  secret: none
  token_endpoint_auth_method: none
  application_type: native
  grant_types: ["urn:ietf:params:oauth:grant-type:device_code", refresh_token]
  scopes: [openid, profile, email, address, phone, offline_access]
  first_party: true
  id_token_ttl: 10h

nightly-stock:
  audience: [https://api.harbour.example/stock]
  secret: {env: NIGHTLY_STOCK_SECRET}
  token_endpoint_auth_method: client_secret_post
  grant_types: [client_credentials] # without callbacks no user can log in

payroll:
  refused: key # private_key_jwt, and Auth0 never gives keys out

back-office:
  secret: none # a certificate replaces it
  token_endpoint_auth_method: tls_client_auth
  tls_client_auth_subject_dn: CN=office.harbour.example,O=Harbour Books,C=DE
  grant_types: [authorization_code]
  redirect_uris: [https://office.harbour.example/callback]
  scopes: [openid, profile, email, address, phone, offline_access]
  default_max_age: 0
  first_party: true
  require_pkce: false

bank-feed:
  secret: none
  token_endpoint_auth_method: private_key_jwt
  grant_types: [authorization_code]
  redirect_uris: [https://bank.harbour.example/callback]
  require_pkce: true # of its compliance level, as the next one
  require_pushed_authorization_requests: true
  id_token_ttl: 10m
  id_token_signed_response_alg: PS256

tpc_PartnerShelf:
  secret: not-a-real-secret-0007
  token_endpoint_auth_method: client_secret_post
  grant_types: [authorization_code]
  redirect_uris: [https://partner.example/callback]
  scopes: [openid, profile, email, address, phone, offline_access, 'orders:read']
  audience: [https://api.harbour.example/orders]
  first_party: false
  require_pkce: true
  id_token_ttl: 1h

tpc_ReadingAgent:
  secret: none
  token_endpoint_auth_method: private_key_jwt
  jwks_uri: https://agent.example/jwks.json
  grant_types: [authorization_code]
  redirect_uris: [https://agent.example/callback]
  scopes: [openid, profile, email, address, phone, offline_access]
  first_party: false
  require_pkce: true

old-portal: # implicit and password are ruled out: the application has to change
  secret: not-a-real-secret-0008
  token_endpoint_auth_method: client_secret_post
  grant_types: [authorization_code]
  redirect_uris: [https://portal.harbour.example/callback]
  first_party: true
  require_pkce: false
  id_token_ttl: 10h

branch-shops:
  secret: not-a-real-secret-0009
  enabled: false # no callback is an exact address
  grant_types: [authorization_code]

library-search:
  secret: none
  enabled: false # its callbacks are a placeholder
  token_endpoint_auth_method: none
  first_party: true

orders-api:
  grant_types: [] # it can only introspect tokens

all-applications:
  refused: All Applications # Auth0's own entry, not an application
