# Runs three "quorate manager" machines as containers on one host. See docs/containers.md.
#
#   docker compose -f packaging/compose/managers.yaml up -d
#   docker compose -f packaging/compose/managers.yaml exec re1 bash
#
# The console is at https://localhost:18443, and also on ports 28443 and 38443. Database ports 12000
# to 12009 are published on the host through the first machine, re1.
x-machine: &machine
  image: ghcr.io/quorate/manager:${QUORATE_VERSION:-latest}
  build: ../image/manager
  restart: unless-stopped
  stop_grace_period: 2m # time for databases to hand over their primary roles

services:
  re1:
    <<: *machine
    hostname: re1
    ports: ["127.0.0.1:18443:8443", "127.0.0.1:19443:9443", "127.0.0.1:12000-12009:12000-12009"]
    volumes: ["re1:/data"]
    networks: {machines: {ipv4_address: 172.22.0.11}}
  re2:
    <<: *machine
    hostname: re2
    ports: ["127.0.0.1:28443:8443", "127.0.0.1:29443:9443"]
    volumes: ["re2:/data"]
    networks: {machines: {ipv4_address: 172.22.0.12}}
  re3:
    <<: *machine
    hostname: re3
    ports: ["127.0.0.1:38443:8443", "127.0.0.1:39443:9443"]
    volumes: ["re3:/data"]
    networks: {machines: {ipv4_address: 172.22.0.13}}

networks:
  machines:
    ipam: {config: [{subnet: 172.22.0.0/16}]}

volumes: {re1: {}, re2: {}, re3: {}}
