#!/usr/bin/env bash
# 2.9, the first steps: a cluster, a database, its port, and a client there. What the course clicks in the console is a request here.
set -euo pipefail

docker-compose up -d
./setup.sh

curl -sSk --fail-with-body -u admin@redis.com:redis123 https://localhost:9443/v1/bdbs -d '{"name":"first","memory_size":104857600}'

docker-compose exec re1 rladmin status databases | tee databases
port=$(grep -o '[0-9]*$' databases)
until redis-cli -p "$port" PING | grep PONG; do sleep 0.1; done
redis-cli -p "$port" INFO | grep redis_version:8
