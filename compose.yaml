# Three nodes on one machine, to try what happens when one of them stops: docker compose up
#
# They are one plain server: every Redis client works, at any of the three ports. Two more join with "docker compose --profile more up -d".
#
# QUORATE_CLUSTER=yes makes a cluster, in which each node serves a part of the keys. Its nodes tell clients their names, which only containers of the
# same network know: docker compose exec node1 redis-cli -c
#
# The password is for a try. Set QUORATE_PASSWORD in a file .env beside this one for anything else. To another machine publish a port
# without 127.0.0.1 in front of it, and only with a password of your own.
x-node: &node
  image: ghcr.io/quorate/quorate:${QUORATE_VERSION:-latest}
  build: .
  command:
    - redis-server
    - --quorate-initial-nodes
    - node1:6379
    - node2:6379
    - node3:6379
    - --requirepass # of clients
    - ${QUORATE_PASSWORD:-only-for-a-try}
    - --masterauth # the nodes' own secret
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
  stop_grace_period: 2m # it hands over what it leads, and writes dump.rdb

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

# Whatever the directory is called.
volumes:
  node1: {name: quorate_node1}
  node2: {name: quorate_node2}
  node3: {name: quorate_node3}
  node4: {name: quorate_node4}
  node5: {name: quorate_node5}
