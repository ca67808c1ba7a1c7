# Copy this file to compose.override.yaml once n2 and n3 have joined. If n1 then loses its volume, it
# joins them instead of creating another cluster. First remove the old member:
#
#   docker compose exec n2 /cpctl cluster remove n1 --yes
#
# Delete the copy after "docker compose down -v". With three empty volumes, the nodes would wait for each other.
services:
  n1:
    environment: ["CPCTL_JOIN=unix:/n2/cpctl.sock,unix:/n3/cpctl.sock"]
    volumes: ["n2:/n2", "n3:/n3"]
