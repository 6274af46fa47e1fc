#!/usr/bin/env bash
# 4.7, three ways into a cluster, and databases with replication. The first two are the console's in the course, and the requests behind it here.
set -euo pipefail

docker-compose down
docker-compose up -d
./verify-readiness.sh

# done_at waits until a node has done what it was asked for.
done_at() {
	until curl -sSk "https://$1:9443/v1/bootstrap" | grep '"state":"completed"'; do sleep 0.1; done
}

curl -sSk --fail-with-body https://172.22.0.11:9443/v1/bootstrap/create_cluster -d '{"action":"create_cluster","cluster":{"name":"cluster.local"},"credentials":{"username":"admin@redis.com","password":"redis123"}}'
done_at 172.22.0.11
curl -sSk --fail-with-body https://172.22.0.12:9443/v1/bootstrap/join_cluster -d '{"action":"join_cluster","cluster":{"nodes":["172.22.0.11"]},"credentials":{"username":"admin@redis.com","password":"redis123"}}'
done_at 172.22.0.12

docker-compose exec re3 bash <<'bash' | tee typed
rladmin <<'rladmin'
cluster join nodes 172.22.0.11 username admin@redis.com password redis123
status
rladmin
bash
for text in 'Joining cluster... ok' 'CLUSTER NODES:' 'DATABASES:' 'ENDPOINTS:' 'SHARDS:' 'node:1 ' 'node:2 ' '*node:3 '; do grep -qF "$text" typed; done

curl -sSk --fail-with-body -u admin@redis.com:redis123 https://localhost:9443/v1/bdbs -d '{"name":"one","memory_size":104857600,"replication":true}'
curl -sSk --fail-with-body -u admin@redis.com:redis123 https://localhost:9443/v1/bdbs -d '{"name":"two","memory_size":104857600,"replication":true}'

# Each has a master and a replica on another node, and no two shards have the same number.
until docker-compose exec re3 rladmin status shards | tee shards && [[ $(grep -c ' OK$' shards) == 4 ]]; do sleep 0.1; done
[[ $(grep -c master shards) == 2 ]]
[[ $(grep -o 'redis:[0-9]*' shards | sort -u | wc -l) == 4 ]]
[[ $(grep -o '^db:[0-9]*\|node:[0-9]*' shards | paste - - | sort -u | wc -l) == 4 ]]
docker-compose exec re3 rladmin status endpoints | tee endpoints
[[ $(grep -o 'endpoint:[0-9:]*' endpoints | sort -u | wc -l) == 2 ]]
