# Runs three nodes on one machine, so that you can see what happens when one stops: docker compose up
#
# The nodes form one plain server, so any Redis client can connect to any of the three ports. To add
# two more nodes, run "docker compose --profile more up -d".
#
# Set QUORATE_CLUSTER=yes to run a cluster instead, in which each node serves a part of the keys. Its
# nodes redirect clients by host name, which resolves only in containers on the same network:
# docker compose exec node1 redis-cli -c
#
# The default password is only for experiments. For any other use, set QUORATE_PASSWORD in a .env
# file in this directory. To accept clients from other machines, set your own password and remove
# 127.0.0.1 from the published ports.
x-node: &node
  image: ghcr.io/quorate/quorate:${QUORATE_VERSION:-latest}
  build: .
  command:
    - redis-server
    - --quorate-initial-nodes
    - node1:6379
    - node2:6379
    - node3:6379
    - --requirepass # the password for clients
    - ${QUORATE_PASSWORD:-only-for-a-try}
    - --masterauth # the secret with which nodes authenticate each other
    - ${QUORATE_PASSWORD:-only-for-a-try}
    - --cluster-enabled
    - ${QUORATE_CLUSTER:-no}
  environment:
    REDISCLI_AUTH: ${QUORATE_PASSWORD:-only-for-a-try} # docker compose exec node1 redis-cli info quorate
    TMPDIR: /data # /tmp is read-only, and backups and restores need temporary files
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 2m # time to hand over primary roles and write dump.rdb

services:
  node1:
    <<: *node
    ports: ["127.0.0.1:6379:6379"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    ports: ["127.0.0.1:6380:6379"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    ports: ["127.0.0.1:6381:6379"]
    volumes: ["node3:/data"]
  node4:
    <<: *node
    profiles: [more]
    ports: ["127.0.0.1:6382:6379"]
    volumes: ["node4:/data"]
  node5:
    <<: *node
    profiles: [more]
    ports: ["127.0.0.1:6383:6379"]
    volumes: ["node5:/data"]

# Fixed names, so that the volumes do not depend on the name of the project directory.
volumes:
  node1: {name: quorate_node1}
  node2: {name: quorate_node2}
  node3: {name: quorate_node3}
  node4: {name: quorate_node4}
  node5: {name: quorate_node5}
