#!/bin/bash
# Overloads three cluster nodes that each get a tenth of a processor, and reports whether any primary
# changes. Needs root, the cpu controller of cgroup v1, redis-cli and redis-benchmark. PERIOD is the
# interval in microseconds within which a node gets its tenth: with 1000000, it is paused for up to
# 900 ms of each second.
#
#     LONG=600 PERIOD=1000000 scripts/busy.sh
#
# docs/reliability.md has the results.
set -u
[[ -n ${BIN:-} ]] || make build || exit
bin=$(realpath "${BIN:-bin/quorate}"); port=${PORT:-21700}; long=${LONG:-600}; period=${PERIOD:-100000}
dir=$(mktemp -d); group=/sys/fs/cgroup/cpu/quorate-busy-$port; pids=()
end() {
  for k in 0 1 2; do echo -1 >"$group-$k/cpu.cfs_quota_us"; done
  kill "${pids[@]}" 2>/dev/null; wait "${pids[@]}" 2>/dev/null
  rmdir "$group"-?; rm -rf "$dir"
}
terms() { redis-cli -p "$port" info quorate | grep -oE '^group[0-9]+:.*term=[0-9]+' | sed -E 's/:.*term=/ in term /'; }
trap end EXIT
nodes=(127.0.0.1:$port 127.0.0.1:$((port + 1)) 127.0.0.1:$((port + 2)))
for k in 0 1 2; do
  mkdir -p "$dir/$k" "$group-$k"
  (cd "$dir/$k" && exec "$bin" --port $((port + k)) --cluster-enabled yes --save "" --quorate-initial-nodes "${nodes[@]}") >"$dir/$k/log" 2>&1 & pids+=($!)
done
until redis-cli -p "$port" cluster info 2>/dev/null | grep -q quorate_complete:yes; do sleep 0.2; done
for k in 0 1 2; do
  echo "$period" >"$group-$k/cpu.cfs_period_us"; echo $((period / 10)) >"$group-$k/cpu.cfs_quota_us"; echo "${pids[$k]}" >"$group-$k/cgroup.procs"
done
before=$(terms)
redis-benchmark -p "$port" --cluster -t set,get -c 8 -r 100000 -d 100 -l -q >/dev/null 2>&1 & pids+=($!)
n=0; failed=0; worst=0; began=$SECONDS
while ((SECONDS - began < long)); do
  at=$(date +%s%N); reply=$(timeout 20 redis-cli -c -p $((port + n % 3)) set "busy:$n" "$n" 2>&1); took=$((($(date +%s%N) - at) / 1000000))
  ((took > worst)) && worst=$took
  [ "${reply##*$'\n'}" = OK ] || { failed=$((failed + 1)); echo "$reply"; }
  n=$((n + 1)); sleep 0.2
done
echo "$n writes, $failed failed, the slowest took $worst ms"
diff <(echo "$before") <(terms) && echo "no primary changed in $long s"
