#!/usr/bin/env bash
# 4.6, zones: a node says where it is when it joins. A database has its two copies and its witness in three zones, and goes on when one of them stops.
set -euo pipefail

docker-compose down
docker-compose up -d
./verify-readiness.sh
docker-compose exec re1 rladmin cluster create name cluster.local username admin@redis.com password redis123 rack_id zone-1
docker-compose exec re2 rladmin cluster join nodes 172.22.0.11 username admin@redis.com password redis123 rack_id zone-2
docker-compose exec re3 rladmin cluster join nodes 172.22.0.11 username admin@redis.com password redis123 rack_id zone-3
docker-compose exec re1 rladmin status nodes extra rack_id

curl -sSk --fail-with-body -u admin@redis.com:redis123 https://localhost:9443/v1/bdbs -d '{"name":"spread","memory_size":104857600,"replication":true,"rack_aware":true,"port":12000}'
until redis-cli -p 12000 SET hello world | grep OK; do sleep 0.1; done
until docker-compose exec re1 rladmin status shards | tee shards && [[ $(grep -c ' OK$' shards) == 2 ]]; do sleep 0.1; done

# The zone of the primary stops. Clients connect to any other node.
primary=$(grep -o 'node:[123] *master' shards | tr -dc '123')
other=$((primary % 3 + 1))
docker-compose kill "re$primary"
until redis-cli -h "172.22.0.1$other" -p 12000 GET hello | grep world; do sleep 0.1; done
until redis-cli -h "172.22.0.1$other" -p 12000 SET hello you | grep OK; do sleep 0.1; done
until docker-compose exec "re$other" rladmin status databases | grep ' active '; do sleep 0.1; done
docker-compose exec "re$other" rladmin status
