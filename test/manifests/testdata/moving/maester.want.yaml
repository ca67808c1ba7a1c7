# What has to come of maester.yaml.
shop-web:
  client_name: Shop
  grant_types: [authorization_code, refresh_token]
  token_endpoint_auth_method: client_secret_basic
  redirect_uris: ["https://shop.example/cb"]
  scopes: [offline, offline_access, openid]
  access_token_ttl: 10m
  refresh_token_idle_ttl: 240h
  secret: none
