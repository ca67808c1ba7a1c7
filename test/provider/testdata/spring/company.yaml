spring.security.oauth2:
  resourceserver:
    jwt.issuer-uri: ${ISSUER}
    opaquetoken:
      introspection-uri: ${ISSUER}/protocol/openid-connect/token/introspect
      client-id: orders-api
      client-secret: ${SECRET}
  client:
    provider.realm:
      issuer-uri: ${ISSUER}
      user-name-attribute: preferred_username
    registration:
      web: {provider: realm, client-id: web, client-secret: "${SECRET}", scope: openid}
      job: {provider: realm, client-id: job, client-secret: "${SECRET}", authorization-grant-type: client_credentials}
      signed: {provider: realm, client-id: signed, client-authentication-method: private_key_jwt, authorization-grant-type: client_credentials}
      middle: {provider: realm, client-id: middle, client-secret: "${SECRET}", authorization-grant-type: "urn:ietf:params:oauth:grant-type:token-exchange"}
