#!/bin/bash
# Runs the test suite of a client library against a reference server and then
# against Quorate, and says which tests pass only on the reference. That is
# valkey-server for bullmq and rq, and redis-server for the others.
#
#   test/suites/clients.sh [-o DIR] [-q] [-f] [-g N] [-v VER] SUITE [argument ...]
#
#   -o DIR   where output, reports and the servers' data are kept (a directory under TMPDIR)
#   -q       not against the reference again: its report is in DIR from an earlier run
#   -f       against three plain nodes: the suite talks to one that doesn't lead
#   -g N     divide the keys of a plain server among N shards
#   -v VER   set quorate-redis-version. redis-py skips the tests for later versions than the
#            announced one
#
# Arguments go to the suite: -ginkgo.focus=REGEX to go-redis, -k EXPR to pytest,
# -g REGEX to ioredis and node-redis, -t REGEX or file names to BullMQ, file names to RQ.
#
#   go-redis          the module that go.mod names, copied from the module cache;
#                     GOREDIS_SUITE, a directory, takes its place
#   redis-py          one server; REDISPY_SUITE is a checkout of redis-py v5.0.8.
#                     Needs python3 with pytest, -asyncio, -timeout, -mock, -numpy
#   go-redis-cluster, redis-py-cluster, ioredis-cluster
#                     three masters with a replica each, made by redis-cli --cluster create.
#                     IOREDIS_SUITE is a checkout of ioredis v5.9.3, after npm ci
#   go-redis-MODULE, redis-py-MODULE, node-redis-MODULE
#                     the tests for json, search, bloom, timeseries or vectorset, without a reference
#                     server: a test must fail if outside-modules.txt lists it, and pass otherwise.
#                     NODEREDIS_SUITE is a checkout of node-redis at redis@6.2.1, after
#                     npm ci --ignore-scripts
#                     REDISPY_SUITE is a checkout of redis-py v8.1.0, which also needs ujson
#   redisvl           our scenarios for RedisVL, with the default configuration and without a
#                     reference server. Needs python3 with libraries/requirements.txt
#   node-libraries    the same for LangChain, LangGraph and Redis OM, which npm installs in DIR.
#                     With -f, the last scenario kills the primary
#   bullmq            one server; BULLMQ_SUITE is a checkout of BullMQ v6.2.0, after
#                     npm install --ignore-scripts --legacy-peer-deps
#   rq                one server; RQ_SUITE is a checkout of RQ v2.10. Needs python3
#                     with redis, click, croniter, psutil, pytest and pytest-timeout
#
# PYTHON names another interpreter than python3. QUORATE_BIN names a server to test instead of
# building one.
#
# Each run has network and PID namespaces of its own, so the suites' fixed ports
# are free, and they can reach no other host or process; that needs root, or
# unprivileged user namespaces. outside-clients.txt
# beside this script lists, as regular expressions, the tests that need what
# this server doesn't have.
#
# Exit status: 0 if every other test that passes on the reference passes here, 1
# if not, 2 if it could not be run.
set -u
shopt -s extglob

modules='@(json|search|bloom|timeseries|vectorset)'
here=$(dirname -- "$(realpath -- "$0")")
root=$(realpath -- "$here/../..")
die() { echo "clients.sh: $*" >&2; exit 2; }
usage() { sed -n '2,/^set -u/{/^set -u/d;s/^# \{0,1\}//;p}' "$0"; }

# ---- inside the namespace: one suite against one server -----------------------

servers=()
stop() { [ ${#servers[@]} = 0 ] || { kill "${servers[@]}"; wait "${servers[@]}"; } 2>/dev/null; }

uses_defaults() { [[ $what = redisvl || $what = node-libraries ]]; }

# start KIND PORT [argument ...]
start() {
    local kind=$1 port=$2; shift 2
    local data=$files/$port bin=$QUORATE_BIN
    mkdir -p "$data"
    set -- --port "$port" --dir "$data" "$@"
    uses_defaults || set -- --enable-debug-command yes --enable-module-command yes --enable-protected-configs yes "$@"
    if [ "$kind" != quorate ]; then bin=$kind-server; set -- "$@" --save ''; else set -- "$@" --quorate-metrics-port 0; fi
    [[ $kind != quorate || -z ${ANNOUNCE-} ]] || set -- "$@" --quorate-redis-version "$ANNOUNCE"
    "$bin" "$@" >"$data/output" 2>&1 &
    servers+=($!)
    export "NODE_PID_$port=$!"
}

# await PORT COMMAND PATTERN: until the answer has the pattern
await() {
    for _ in $(seq 600); do
        redis-cli -p "$1" $2 2>/dev/null | grep -q "$3" && return
        sleep 0.1
    done
    die "$kind on port $1 doesn't answer $2 with $3"
}

# start_one: one server for clients that know nothing of clusters
start_one() {
    start_nodes
    [ "$kind" = quorate ] && [ -n "${SHARDS-}" ] || return 0
    redis-cli -p 6379 CLUSTER MIGRATION SHARDS "$SHARDS"
    for _ in $(seq 600); do
        redis-cli -p 6379 CLUSTER STATE | python3 -c '
import json, sys
state = json.load(sys.stdin)
moving = any(m["state"] in ("moving", "paused") for m in state.get("moves") or [])
sys.exit(moving or sum(bool(g.get("slots")) for g in state["groups"]) != int(sys.argv[1]))' "$SHARDS" && return
        sleep 0.1
    done
    die "the keys were not divided among $SHARDS shards"
}

start_nodes() {
    if [ "$kind" != quorate ] || [ -z "${FOLLOWER-}" ]; then
        start "$kind" 6379
        await 6379 PING PONG
        return
    fi
    local p nodes=(127.0.0.1:6379 127.0.0.1:6401 127.0.0.1:6402) timeout=()
    uses_defaults || timeout=(--cluster-node-timeout 60000)
    for p in "${nodes[@]}"; do start quorate "${p#*:}" "${timeout[@]}" --quorate-initial-nodes "${nodes[@]}"; done
    for p in "${nodes[@]}"; do await "${p#*:}" "INFO quorate" cluster_complete:yes; done
    redis-cli -p 6379 ROLE | grep -q slave || redis-cli -p 6379 FAILOVER
    await 6379 ROLE slave
    await 6379 "SET ready yes" OK
    redis-cli -p 6379 DEL ready
}

# start_cluster PORT ...: six nodes, of which the first three are masters. Another server is at 6379, where some tests want one in any case.
start_cluster() {
    start "$kind" 6379
    add_cluster "$@"
}

# add_cluster PORT ...: the same, if the server at 6379 has already been started.
add_cluster() {
    local p timeout=5000
    [ "$kind" = redis ] || timeout=60000
    for p; do start "$kind" "$p" --cluster-enabled yes --cluster-node-timeout $timeout; done
    for p in 6379 "$@"; do await "$p" PING PONG; done
    redis-cli --cluster create "${@/#/127.0.0.1:}" --cluster-replicas 1 --cluster-yes >"$files/create" || die "no cluster; see $files/create"
    for p; do
        await "$p" "CLUSTER INFO" cluster_state:ok
        await "$p" "CLUSTER INFO" cluster_known_nodes:6
    done
}

# run_go_redis_cluster: the suite doesn't begin without three servers for its ring and three Sentinels with theirs.
# They are redis-server's in any case, as no test of the cluster talks to them.
run_go_redis_cluster() {
    local p
    for p in 6390 6391 6392 9121 9122 9123; do start redis "$p"; done
    for p in 26379 26380 26381; do
        mkdir -p "$files/$p" && echo "port $p" >"$files/$p/sentinel.conf"
        redis-server "$files/$p/sentinel.conf" --sentinel >"$files/$p/output" 2>&1 &
        servers+=($!)
    done
    start_cluster 16600 16601 16602 16603 16604 16605
    [[ $* = *ginkgo.focus* ]] || set -- -ginkgo.focus=ClusterClient "$@"
    (cd "$suite" && REDIS_VERSION=7.0 ./goredis.test -test.run TestGinkgoSuite -test.timeout 30m -ginkgo.no-color -ginkgo.seed=1 \
        -ginkgo.junit-report="$out/$kind.xml" "$@")
}

run_ioredis_cluster() {
    start_cluster 3000 3001 3002 3003 3004 3005
    (cd "$suite" && TS_NODE_TRANSPILE_ONLY=true NODE_ENV=test node_modules/.bin/mocha --exit --timeout 20000 \
        --reporter xunit --reporter-option output="$out/$kind.xml" "$@" "test/cluster/**/*.ts")
}

run_go_redis() {
    start_one
    local skip=() x
    for x in ring sentinel osscluster tls tls_cluster search search_builders json probabilistic timeseries_commands vectorset vectorset_commands; do
        skip+=(-ginkgo.skip-file="${x}_test.go")
    done
    (cd "$suite" && RE_CLUSTER=true REDIS_VERSION=7.0 ./goredis.test -test.run TestGinkgoSuite -test.timeout 30m -ginkgo.no-color -ginkgo.seed=1 \
        "${skip[@]}" -ginkgo.junit-report="$out/$kind.xml" "$@")
}

# run_redis_py URL MARKER IGNORED [argument ...]
run_redis_py() {
    local url=$1 marker=$2 ignored=() x; shift 2
    for x in sentinel sentinel_managed_connection ssl $1; do
        ignored+=(--ignore="tests/test_$x.py" --ignore="tests/test_asyncio/test_$x.py")
    done
    shift
    (cd "$suite" && "${PYTHON:-python3}" -m pytest -q -p no:cacheprovider --timeout 120 --redis-url "$url" -rfE "${ignored[@]}" --junitxml="$out/$kind.xml" \
        -m "not redismod and not ssl and not graph and not replica and not cp_integration and not experimental and not $marker" "$@" tests)
}

# run_go_redis_module NAME [argument ...]
run_go_redis_module() {
    start_one
    (cd "$suite" && RE_CLUSTER=true REDIS_VERSION=8.8 ./goredis.test -test.run TestGinkgoSuite -ginkgo.no-color -ginkgo.seed=1 \
        -ginkgo.focus-file="/${1/bloom/probabilistic}[a-z_]*_test.go" -ginkgo.junit-report="$out/$kind.xml" "${@:2}")
}

# run_redis_py_module NAME [argument ...]
run_redis_py_module() {
    start_one
    local url=redis://127.0.0.1:6379/0 file=test_${1/vectorset/vsets}.py
    (cd "$suite" && "${PYTHON:-python3}" -m pytest -q -p no:cacheprovider --timeout 120 --redis-url $url --redis-mod-url $url -rfEs --tb=native \
        -m "not onlycluster" --junitxml="$out/$kind.xml" "${@:2}" "tests/$file" "tests/test_asyncio/$file")
}

# run_node_redis_module NAME [argument ...]
run_node_redis_module() {
    start_one
    local specs="packages/${1/timeseries/time-series}/lib/**/*.spec.ts"
    [ "$1" != vectorset ] || specs='packages/client/lib/commands/V*.spec.ts'
    [[ $1 != @(search|vectorset) ]] || add_cluster 16379 16380 16381 16382 16383 16384
    (cd "$suite" && node_modules/.bin/mocha -r tsx -r "$here/node-redis.cjs" --exit --timeout 20000 --redis-version=8.8 \
        --reporter xunit --reporter-option output="$out/$kind.xml" "${@:2}" "$specs")
}

run_redisvl() {
    start_one
    (cd "$suite" && "${PYTHON:-python3}" -B -m pytest -q -p no:cacheprovider --timeout 120 --junitxml="$out/$kind.xml" "$@")
}

run_node_libraries() {
    start_one
    (cd "$suite" && node --test-reporter=spec --test-reporter-destination=stdout \
        --test-reporter=junit --test-reporter-destination="$out/$kind.xml" "$@" index.js)
}

# run_bullmq leaves out connection.test.ts, which names outside addresses.
run_bullmq() {
    start_one
    (cd "$suite" && node_modules/.bin/vitest run --no-file-parallelism --exclude tests/connection.test.ts \
        --reporter verbose --reporter junit --outputFile.junit="$out/$kind.xml" "$@")
}

# run_rq leaves out no_horse, which signals a fixed process ID, and the webhook tests, which name
# outside addresses. Its filter comes last, so that no argument replaces it.
run_rq() {
    start_one
    (cd "$suite" && "${PYTHON:-python3}" -m pytest -q -p no:cacheprovider --timeout 120 -rfE --junitxml="$out/$kind.xml" \
        "$@" --ignore=tests/test_webhooks.py -k 'not no_horse and not webhook')
}

run_one() {
    ip link set lo up || exit 2
    trap stop EXIT
    case $what in
        go-redis) run_go_redis "$@" ;;
        redis-py)
            start_one
            run_redis_py redis://127.0.0.1:6379/9 onlycluster cluster "$@" ;;
        redis-py-cluster)
            start_cluster 16379 16380 16381 16382 16383 16384
            # After this test a slot would be missing for all behind it: see outside-clients.txt.
            [ "$kind" = redis ] || set -- --deselect tests/test_asyncio/test_cluster.py::TestRedisClusterObj::test_not_require_full_coverage_cluster_down_error "$@"
            run_redis_py redis://127.0.0.1:16379/0 onlynoncluster "" --redis-cluster-nodes 6 "$@" ;;
        go-redis-cluster) run_go_redis_cluster "$@" ;;
        ioredis-cluster) run_ioredis_cluster "$@" ;;
        go-redis-$modules) run_go_redis_module "${what##*-}" "$@" ;;
        redis-py-$modules) run_redis_py_module "${what##*-}" "$@" ;;
        node-redis-$modules) run_node_redis_module "${what##*-}" "$@" ;;
        redisvl) run_redisvl "$@" ;;
        node-libraries) run_node_libraries "$@" ;;
        bullmq) run_bullmq "$@" ;;
        rq) run_rq "$@" ;;
    esac
}

# ---- outside ------------------------------------------------------------------

if [ "${1-}" = --inside ]; then
    out=$2 suite=$3 what=$4 kind=$5 files=$2/$5-data
    shift 5
    run_one "$@"
    exit
fi

out='' quick='' reference=redis
while getopts o:qfg:v:h opt; do
    case $opt in
        o) out=$OPTARG ;;
        q) quick=yes ;;
        f) export FOLLOWER=yes ;;
        g) export SHARDS=$OPTARG ;;
        v) export ANNOUNCE=$OPTARG ;;
        h) usage; exit 0 ;;
        *) usage >&2; exit 2 ;;
    esac
done
shift $((OPTIND - 1))
what=${1-}
case $what in
    go-redis | go-redis-cluster) suite=${GOREDIS_SUITE-} ;;
    redis-py | redis-py-cluster) suite=${REDISPY_SUITE-} ;;
    ioredis-cluster) suite=${IOREDIS_SUITE-} ;;
    go-redis-$modules) suite=${GOREDIS_SUITE-} reference='' ;;
    redis-py-$modules) suite=${REDISPY_SUITE-} reference='' ;;
    node-redis-$modules) suite=${NODEREDIS_SUITE-} reference='' ;;
    redisvl | node-libraries) suite=$here/libraries reference='' ;;
    bullmq) suite=${BULLMQ_SUITE-} reference=valkey ;;
    rq) suite=${RQ_SUITE-} reference=valkey ;;
    *) usage >&2; exit 2 ;;
esac
shift
[ -n "$out" ] || out=$(mktemp -d "${TMPDIR:-/tmp}/clients.XXXXXX")
mkdir -p "$out" && out=$(realpath -- "$out") || exit 2
[ -n "${QUORATE_BIN-}" ] || (cd "$root" && go build -o bin/quorate .) || exit 2
QUORATE_BIN=$(realpath -e -- "${QUORATE_BIN:-$root/bin/quorate}") && export QUORATE_BIN || exit 2

if [[ $what = go-redis* ]]; then
    if [ -z "$suite" ]; then
        suite=$out/go-redis
        if [ ! -d "$suite" ]; then
            module=$(cd "$root" && go list -m -f '{{.Dir}}' github.com/redis/go-redis/v9) && [ -n "$module" ] || die "go-redis isn't in the module cache: go mod download"
            cp -r "$module" "$suite" && chmod -R u+w "$suite" || exit 2
        fi
    fi
    (cd "$suite" && go test -c -o goredis.test .) || exit 2
fi
if [ "$what" = node-libraries ]; then
    cp -r "$suite" "$out" && suite=$out/libraries || exit 2
    (cd "$suite" && npm install --prefer-offline --ignore-scripts --no-package-lock --no-audit --no-fund --loglevel=error) || exit 2
fi
[ -d "$suite" ] || die "no directory ${suite:-named: set REDISPY_SUITE, NODEREDIS_SUITE, IOREDIS_SUITE, BULLMQ_SUITE or RQ_SUITE}"
suite=$(realpath -- "$suite")

unshare=(unshare -n -p -f --mount-proc --kill-child)
[ "$(id -u)" = 0 ] || unshare+=(-r)
if [ "$what" = bullmq ] && [ ! -d "$suite/src/scripts" ]; then
    (cd "$suite" && "${unshare[@]}" sh -c 'npm run generate:raw:scripts && npm run transform:commands') || exit 2
fi
for kind in $reference quorate; do
    if [ $kind = "$reference" ] && [ -n "$quick" ]; then continue; fi
    rm -rf "${out:?}/$kind-data" "$out/$kind.xml"
    echo "$what on $kind ..."
    "${unshare[@]}" "$0" --inside "$out" "$suite" "$what" $kind "$@" >"$out/$kind.txt" 2>&1
    [ -s "$out/$kind.xml" ] || die "no report; see $out/$kind.txt"
done

list=outside-clients.txt
[ -n "$reference" ] || list=outside-modules.txt
python3 - "$out" "$here/$list" "$reference" <<'END'
import re, sys
import xml.etree.ElementTree as xml

out, list_file, reference = sys.argv[1:]

def results(kind):
    """The tests that ran, by name: whether they passed. A test may stand twice, with an error of its cleanup."""
    passed = {}
    for case in xml.parse(f"{out}/{kind}.xml").iter("testcase"):
        name = f'{case.get("classname")} {case.get("name")}'
        if case.find("skipped") is None and not name.startswith("go-redis [BeforeSuite") and not name.startswith("go-redis [AfterSuite"):
            good = case.find("failure") is None and case.find("error") is None
            passed[name] = passed.get(name, True) and good
    return passed

outside = [re.compile(line.rstrip("\n")) for line in open(list_file) if line.strip() and not line.startswith("#")]

if not reference:
    ran = results("quorate")
    # Ginkgo reports tests outside the focus as skipped too, but without a reason.
    skipped = sum(s.get("message") != "skipped" for s in xml.parse(f"{out}/quorate.xml").iter("skipped"))
    print(f"quorate: {sum(ran.values())} of {len(ran)} distinct tests passed, and {skipped} were skipped")
    listed = {n for n in ran if any(p.search(n) for p in outside)}
    failed = {n for n, ok in ran.items() if not ok}
    print(f"{len(failed)} failed, {len(failed & listed)} of them listed in outside-modules.txt")
    for n in sorted(failed ^ listed):
        print("  not listed:" if n in failed else "  listed, but passed:", n)
    sys.exit(0 if ran and failed == listed else 1)

redis, quorate = results(reference), results("quorate")
for kind, r in (reference, redis), ("quorate", quorate):
    print(f"{kind}: {sum(r.values())} of {len(r)} passed")
missing = [n for n, ok in redis.items() if ok and not quorate.get(n)]
listed = [n for n in missing if any(p.search(n) for p in outside)]
wrong = [n for n in missing if n not in listed]
print(f"{len(missing)} passed on {reference} only, {len(listed)} of them listed in outside-clients.txt")
for n in wrong:
    print("  not listed:", n)
sys.exit(1 if wrong else 0)
END
status=$?
echo "output in $out"
exit $status
