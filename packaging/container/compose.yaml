# A three-node cluster on one machine. n2 and n3 join through the Unix socket of n1, so they need
# no join token. First build the image with "packaging/build image". No image is published, so this
# file never pulls one. For an image of your own, set CPCTL_IMAGE, and pull it first.
#
#   docker compose up --wait
#   docker compose exec n1 /cpctl cluster health --wait --can-lose 1
#   cp compose.joined.yaml compose.override.yaml && docker compose up --wait
#
# The provider and its mirror need a token, so they do not start with the nodes;
# see docs/reference/install.md#docker-compose.
x-node: &node
  image: ${CPCTL_IMAGE:-ghcr.io/cpctl/cpctl}:${CPCTL_VERSION:-latest}
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 90s

services:
  n1:
    <<: *node
    command: [node, --name, n1, --advertise, "n1:7700"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    command: [node, --name, n2, --advertise, "n2:7700", --join, "unix:/n1/cpctl.sock"]
    volumes: ["n2:/data", "n1:/n1"]
    depends_on: {n1: {condition: service_healthy}}
  n3:
    <<: *node
    command: [node, --name, n3, --advertise, "n3:7700", --join, "unix:/n1/cpctl.sock"]
    volumes: ["n3:/data", "n1:/n1"]
    depends_on: {n1: {condition: service_healthy}}

  # Runs one command as an admin on n1. Files that it writes to /data appear in the mirror's /token.
  admin:
    image: ${CPCTL_IMAGE:-ghcr.io/cpctl/cpctl}:${CPCTL_VERSION:-latest}
    pull_policy: never
    profiles: [admin]
    command: [cluster, status]
    environment: [CPCTL_DATA_DIR=/n1]
    volumes: ["n1:/n1", "token:/data"]

  mirror:
    image: ${CPCTL_IMAGE:-ghcr.io/cpctl/cpctl}:${CPCTL_VERSION:-latest}
    pull_policy: never
    profiles: [mirror]
    restart: unless-stopped
    command:
      - mirror
      - --name=mirror # --wait-all would keep waiting for the host name of each replaced container
      - --server=n1:7700,n2:7700,n3:7700
      - --token-file=/token/mirror.token
      - --files-dir=/run/cpctl/files
      - --files-group=65532
      - --keys-dir=/run/cpctl/keys
      - --keys-group=65532
    volumes: ["mirror:/data", "token:/token:ro", "published:/run/cpctl"]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

  # The provider has its own user, and reads the mirror's files through their group.
  provider:
    image: ${CPCTL_IMAGE:-ghcr.io/cpctl/cpctl}:${CPCTL_VERSION:-latest}
    pull_policy: never
    profiles: [mirror]
    restart: unless-stopped
    user: "65533:65532"
    entrypoint: [/cpctl-provider]
    command:
      - --listen=:8080
      - --http=:7780 # the port of the image's health check
      - --data-dir=/run/cpctl/files
      - --keys-dir=/run/cpctl/keys
    environment: [CPCTL_PROVIDER_STATE_DIR=/state]
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["published:/run/cpctl:ro", "provider:/state"]
    stop_grace_period: 45s # running logins may take 40 seconds
    depends_on: {mirror: {condition: service_healthy}}
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

volumes:
  n1: {}
  n2: {}
  n3: {}
  mirror: {}
  provider: {}
  token: {}
  published: # in memory, so that private keys are never written to disk
    driver_opts: {type: tmpfs, device: tmpfs, o: "uid=65532,gid=65532,mode=0750"}
