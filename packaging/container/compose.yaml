# A three-node cluster on one machine. n2 and n3 join through the Unix socket of n1, so they need
# no join token.
#
#   docker compose up --wait
#   docker compose exec n1 /cpctl cluster health --wait
#   docker compose exec n1 /cpctl cluster status
x-node: &node
  image: cpctl:${CPCTL_VERSION:-latest}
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

volumes: {n1: {}, n2: {}, n3: {}}
