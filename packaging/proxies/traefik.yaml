# Traefik 3.7 on port 8000, with "cpctl gate" on port 8081 and the API on port 3000. Add TLS, and run:
#
#   traefik --providers.file.filename=traefik.yaml --entrypoints.web.address=127.0.0.1:8000
#
# For uploads and gRPC streams of over a minute, add --entrypoints.web.transport.respondingtimeouts.readtimeout=0.
#
# Traefik sometimes cuts off a streamed response to a POST, such as an MCP call. To avoid that, add "forwardBody: true" and
# "maxBodySize: 1048576" to forwardAuth. Traefik then holds each request's whole body in memory before it asks the gate,
# and responds to a larger body with 401, so do not use this for large uploads or gRPC streams.
http:
  # Put "Host(`...`) &&" before both rules. The longer rule takes precedence.
  routers:
    # The gate serves the metadata and CORS preflights, which need no token.
    public:
      rule: (Method(`OPTIONS`) || PathPrefix(`/.well-known/oauth-protected-resource`))
      service: gate
    ledger:
      rule: PathPrefix(`/`)
      middlewares: [ledger]
      service: api
  middlewares:
    ledger:
      forwardAuth:
        address: http://127.0.0.1:8081/check  # with --apis: /check/NAME
        # Traefik replaces the caller's matching headers with the gate's. A list of names is not enough, because some
        # APIs take X_Auth_Email or X.Auth.Email for X-Auth-Email.
        authResponseHeadersRegex: "(?i)^(x[^a-z0-9]auth[^a-z0-9]|authorization$)"
        trustForwardHeader: false
        maxResponseBodySize: 4096
  services:
    gate: {loadBalancer: {servers: [{url: "http://127.0.0.1:8081"}]}}
    api: {loadBalancer: {servers: [{url: "http://127.0.0.1:3000"}]}}  # for gRPC, replace http with h2c
