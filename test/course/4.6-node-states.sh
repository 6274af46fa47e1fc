#!/usr/bin/env bash
# 4.6, what "rladmin status" says of a node that dies and comes back: OK; DOWN, and another one is master; SYNCING; OK.
set -euo pipefail

docker-compose up -d
./setup.sh

curl -sSk --fail-with-body -u admin@redis.com:redis123 https://localhost:9443/v1/bdbs -d '{"name":"watched","memory_size":104857600,"replication":true,"port":12000}'

# sees waits until the table of nodes has a line, as the second node shows it.
sees() {
	until docker-compose exec re2 rladmin status nodes >nodes && grep -E "$1" nodes; do sleep 0.1; done
}

until redis-cli -p 12000 SET hello world | grep OK; do sleep 0.1; done
sees '^node:1 .* OK$'

docker-compose kill re1
sees '^node:1 +slave .* DOWN, last seen [0-9]+s ago$'
sees '^\*?node:[23] +master .* OK$'

docker-compose up -d
sees '^node:1 .* (SYNCING|OK)$' # it gets what it has missed, which takes only a moment here
sees '^node:1 .* OK$'
until redis-cli -p 12000 PING | grep PONG; do sleep 0.1; done # The server starts after its manager.
redis-cli -p 12000 GET hello | grep world
