#!/usr/bin/env bash
# 4.6, replication is one field of a database, and no node has two copies.
set -euo pipefail

docker-compose up -d
./setup.sh

curl -sSk --fail-with-body -u admin@redis.com:redis123 https://localhost:9443/v1/bdbs -d '{"name":"copied","memory_size":104857600,"port":12001}' | tee answer
uid=$(grep -oE '"uid":[0-9]+' answer | cut -d : -f 2)
until redis-cli -p 12001 SET hello world | grep OK; do sleep 0.1; done

until curl -sSk --fail-with-body -u admin@redis.com:redis123 -X PUT "https://localhost:9443/v1/bdbs/$uid" -d '{"replication":true}'; do sleep 0.1; done

until docker-compose exec re1 rladmin status shards db "db:$uid" | tee shards && [[ $(grep -c ' OK$' shards) == 2 ]]; do sleep 0.1; done
[[ $(grep -o 'node:[123]' shards | sort -u | wc -l) == 2 ]]
redis-cli -p 12001 GET hello | grep world
