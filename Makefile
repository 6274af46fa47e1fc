# Quorate. `make help` lists the targets.
GO ?= go
MODULE := github.com/quorate/quorate

# Without cgo, the server is a static binary. Only the race detector needs cgo.
export CGO_ENABLED := 0
# With -trimpath, all checkouts on a machine share their compiled packages.
export GOFLAGS := $(filter-out -trimpath,$(GOFLAGS)) -trimpath
# QUORATE_PLANTED='TEXT' builds the tests and their servers with that planted bug; see test/catch.
ifdef QUORATE_PLANTED
ifeq ($(findstring -overlay=,$(GOFLAGS)),)
OVERLAY := $(shell $(GO) run ./test/catch -overlay)
ifeq ($(OVERLAY),)
$(error cannot plant the bug "$(QUORATE_PLANTED)")
endif
export GOFLAGS := $(GOFLAGS) '-overlay=$(OVERLAY)'
endif
endif
# Go's test cache would repeat the result of another planted bug, or of an earlier new seed.
ifneq ($(QUORATE_PLANTED)$(QUORATE_SEED),)
export GOFLAGS := $(GOFLAGS) -count=1
endif
# This tag enables fault points, knobs and simulated servers, and overwrites freed memory. Tests only.
HOOKS := -tags=hooks

# There are two builds, which share no compiled packages. "make build", packages, images and
# benchmarks use the profile default.pgo, which makes the server faster. The quick start
# and the targets below use the quick build of scripts/goflags.sh. After the quick start, the tests
# compile again only those packages of this module that depend on HOOKS. They omit version control
# information, which needs git.
ifeq ($(findstring -dwarf=false,$(GOFLAGS)),)
test test-all servertests unittests racebuild racetests catch mutate cross vet lint linter: export GOFLAGS := $(GOFLAGS) \
	-buildvcs=false $(shell scripts/goflags.sh)
endif

# Randomized tests use fixed seeds, except in these longer runs. See test/seeds.
race sim databases catch compat clients upgrade e2e faults: export QUORATE_SEED ?= new

.PHONY: help profile packaging-tests kubernetes build cross packages lint linter upgrade test test-all servertests unittests racebuild racetests failures formatted vet race fuzz soak faults overload sim jepsen databases catch compat suites client-suites clients bench bench-failover bench-log e2e fmt

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | sort | expand -t 16

build: ## build bin/quorate with all optimizations
	$(GO) build -o bin/quorate .

profile: build ## regenerate default.pgo; run it after changing code that every command executes
	$(GO) run ./test/bench -seconds 3 -rounds 1 -targets quorate,quorate-one,quorate-lease -cells set:50x1,set:200x1,set:50x16,set:50x64,mixed:50x1,get:50x1,get:50x16 -profile bin/speed.pgo
	$(GO) run ./test/bench -seconds 3 -rounds 1 -targets quorate-forwarded -cells set:50x1,set:50x16,mixed:50x1 -profile bin/forwarded.pgo
	$(GO) run ./test/bench -families -seconds 0.5 -rounds 1 -profile bin/families.pgo
	$(GO) run ./test/bench -lua -seconds 1 -rounds 1 -profile bin/lua.pgo
	$(GO) tool pprof -proto -output default.pgo bin/speed.pgo bin/forwarded.pgo bin/families.pgo bin/lua.pgo

PLATFORMS ?= linux/arm64 linux/riscv64 linux/ppc64le linux/s390x linux/arm darwin/arm64 darwin/amd64
cross: ## compile for the other platforms (test/platforms only type-checks some of them, in seconds)
	@for p in $(PLATFORMS); do echo "$$p"; GOOS=$${p%/*} GOARCH=$${p#*/} $(GO) build -o /dev/null . || exit 1; done
ifeq ($(shell uname -sm),Linux x86_64) # Replicas with a 32-bit int must compute the same results.
	GOARCH=386 $(GO) test ./fsm/luavm ./fsm/script
endif

# The platforms that "make packages" builds. Linux packages and images need amd64 and arm64.
RELEASED ?= linux/amd64 $(PLATFORMS)
packages: ## build .deb and .rpm packages and tarballs in dist/ (takes minutes); RELEASED=linux/amd64 builds one platform
	packaging/build.sh $(RELEASED)

lint: ## lint new and changed lines of Go, JavaScript, shell and Python
	scripts/lint.sh $(KINDS)

linter:
	@scripts/lint.sh --install

upgrade: build ## test upgrades from earlier releases and rollbacks under load, with clusters, plain nodes and a client library
	$(GO) test ./test/e2e/migration -run Upgrade -e2e.long -timeout 30m -v -count=1
	$(GO) test ./test/clients -run Upgrade -timeout 30m -v -count=1
	$(GO) test ./test/databases -run TestFromRelease -databases.release -timeout 30m -v -count=1

# The tests have three tiers, which test/README.md describes: "make test", "make test-all", which is
# what .ci/run runs, and .ci/full.
#
# The first tier has all packages outside test/, and these inside it. The slowest come first, so that
# they do not finish last.
QUICK := $(addprefix $(MODULE)/test/,arch catch docs poll ports seeds wire)
UNITS = ./fsm ./node ./transport ./store/... $(QUICK) \
	$(filter-out $(MODULE)/test/% $(FULL),$(shell $(GO) list ./...))
# The three-node test of "make test", in test/e2e/cluster.
FAILOVER := ^TestFailoverTime$$
# With -short, the long randomized tests run fewer rounds.
SHORT := -short
# The packages that are left to .ci/full. .ci/run names those in ALSO that a change concerns.
FULL = $(addprefix $(MODULE)/,$(shell awk '/^[a-z]/ {print $$1}' .ci/subjects.txt))
# Every other package in test/ belongs to the second tier, so a new one is tested without being
# listed. Two run at a time: one of SEQUENTIAL, which must not overlap (see test/e2e/doc.go), and one
# of SERVERS. Those that need the previous release come last.
SEQUENTIAL := $(addprefix $(MODULE)/test/,e2e/plain e2e/cluster e2e/persistence e2e/operations e2e/... regions)
SERVERS = $(filter-out $(QUICK) $(FULL) $(subst /...,%,$(SEQUENTIAL)),$(shell $(GO) list ./test/...)) $(ALSO)
# These tests in test/ are left to .ci/full.
LONGER := LiesAreFound|GeneratorReaches|RoomForSnapshots|ResetDoesNotEnd|CourseClusterSecure|CourseClusterKilled
LONGER := $(LONGER)|RestoreLargeOverFailure|RecoverCutOff|RecoverEmpty|TestLoss$$|TestMemoryLimit
LONGER := $(LONGER)|TestRuns/(append|queue|stream|places|shared)|TestCaptureRuns|TestSearchRun|TestLeaseRun
# These packages run again with the race detector, except for the CPU-bound tests in ALONE. The
# slowest come first.
RACED := ./store ./node ./transport ./node/... ./store/... ./transport/... ./config/...
ALONE := CrashMatrix|RepairCrash|Crafted|FlippedBits|MigrateLog|BrokenDisk|FlippedIdentity|DamagedBolt|Large|Crowd|UnderTraffic|WitnessFiles
ALONE := $(ALONE)|EvictionSearch
# CI sets RUNNERFLAGS and EXTRA_TESTFLAGS.
RUNNER := $(GO) run ./test/runner $(RUNNERFLAGS)
TESTFLAGS := $(HOOKS) -vet=off -timeout=30m $(EXTRA_TESTFLAGS)
# Go's test cache does not notice changes to a server that a test builds.
SERVERFLAGS := $(TESTFLAGS) -count=1 '-skip=$(LONGER)|$(FAILOVER)' -p=1 -parallel=4
test servertests mutate: export QUORATE_FIRST_RELEASE = skip

test: formatted ## run gofmt, the unit tests, simulated clusters and a three-node failover; needs only Go and make
	@$(MAKE) --no-print-directory unittests
	@echo 'Not part of "make test": go vet, the other tests in test/ and the race detector. "make test-all" adds them.'

# The race detector runs before the servers, not beside them. Its tests run many nodes in one
# process, which hundreds of server threads would starve until elections time out.
test-all: test vet ## run "make test", then go vet, the race detector and the tests that start servers
	@rm -f bin/servertests.txt bin/racetests.txt
	@$(MAKE) --no-print-directory -k -j 1 racetests servertests; status=$$?; \
		$(MAKE) --no-print-directory failures; exit $$status

failures:
	@awk '$$3 == "flaky" {print "FLAKY, a fault to fix:", $$1, $$2} \
		$$3 == "fail" {print "FAILED:", $$1, $$2}' bin/*tests.txt

unittests:
	@mkdir -p bin; echo "Compiling and running the unit tests and the failover test"
	@$(RUNNER) -record=bin/$@.txt $(TESTFLAGS) $(SHORT) -p=4 -parallel=4 $(UNITS) -- $(TESTFLAGS) -count=1 '-run=$(FAILOVER)' ./test/e2e/cluster

servertests:
	@mkdir -p bin; echo "Compiling and running the tests that start servers"
	@$(RUNNER) -record=bin/$@.txt -retry $(SERVERFLAGS) $(SEQUENTIAL) -- $(SERVERFLAGS) $(SERVERS)

# Compiles the packages of racetests, without linking or running them.
racebuild:
	@CGO_ENABLED=1 $(GO) list $(HOOKS) -race -test -export $(RACED) >/dev/null

racetests: export GORACE = suppressions=$(CURDIR)/test/race.txt atexit_sleep_ms=0
# The race detector checks every byte of a new log segment, so these are smaller than usual.
racetests: export QUORATE_FAULT_SEGMENT = 4194304
racetests:
	@mkdir -p bin; echo "Compiling and running tests with the race detector"
	@CGO_ENABLED=1 $(RUNNER) -record=bin/$@.txt -retry $(TESTFLAGS) -race -short '-skip=$(ALONE)' -p=3 -parallel=4 $(RACED)

GOFMT = "$$($(GO) env GOROOT)/bin/gofmt"
formatted:
	@files=$$($(GOFMT) -l .) || exit 1; [ -z "$$files" ] || { echo 'Not formatted (run "make fmt"):'; echo "$$files"; exit 1; }

# This is not part of "make test", because it analyzes every dependency, which takes minutes at first.
vet: formatted ## check formatting and run go vet
	$(GO) vet $(HOOKS) ./...

race: export GORACE = suppressions=$(CURDIR)/test/race.txt
race: ## test every package with the race detector
	CGO_ENABLED=1 $(GO) test -race -timeout 30m -count=1 ./...

sim: ## run 50 two-minute fault simulations, and 25 more during slot migration
	$(GO) test ./test/sim -run 'TestFaults|TestQueues|TestMoves' -sim.runs=50 -sim.time=2m -timeout 1h

.PHONY: explore explore-coverage
EXPLORE_TIME ?= 10m
EXPLORE = $(GO) test $(HOOKS) ./test/sim/explore -run=TestExplore -timeout 0 -v -count=1 -explore.time=$(EXPLORE_TIME) $(EXPLORE_ARGS)
explore explore-coverage: export QUORATE_SEED ?= new
explore: ## run whole servers under random limits, features and faults; EXPLORE_TIME=1h, EXPLORE_ARGS=-explore.keep-going
	$(EXPLORE)

SEARCHED = ./store/...,./transport/...,./node/...,./fsm
explore-coverage: ## print the statement coverage of "make explore" and "make mixed" by package, and keep the profile in bin/explore.cover
	rm -rf bin/coverage && mkdir -p bin/coverage
	$(GO) build $(HOOKS) -coverpkg=.,$(SEARCHED) -o bin/quorate-cover .
	$(GO) test $(HOOKS) -coverpkg=$(SEARCHED) -c -o bin/explore-cover ./test/sim/explore
	-bin/explore-cover -test.v -test.gocoverdir=$(CURDIR)/bin/coverage -explore.time=$(EXPLORE_TIME) -explore.keep-going $(EXPLORE_ARGS)
	-GOCOVERDIR=$(CURDIR)/bin/coverage QUORATE_BIN=$(CURDIR)/bin/quorate-cover $(MAKE) mixed MIXED_ARGS=-conversation.keep-going
	$(GO) tool covdata textfmt -i bin/coverage -o bin/explore.cover
	@awk 'NR > 1 {p = $$1; sub("/[^/]*$$", "", p); all[p] += $$2; if ($$3) run[p] += $$2} \
		END {for (p in all) printf "%5.1f%% of %5d  %s\n", 100 * run[p] / all[p], all[p], p}' bin/explore.cover | sort -k 4

JEPSEN_TIME ?= 10m
jepsen: build ## inject faults into real processes under load and check the histories; JEPSEN_TIME=5h, JEPSEN_ARGS='-clusters 6'
	$(GO) test ./test/jepsen -run TestClockJumps -jepsen.clocks -timeout 20m
	QUORATE_BIN=bin/quorate $(GO) run ./test/jepsen -time $(JEPSEN_TIME) $(JEPSEN_ARGS)

DATABASES_TIME ?= 10m
databases: build ## create, change, move and delete managed databases at random while machines fail
	$(GO) test ./test/databases -databases.time=$(DATABASES_TIME) -timeout 3h -v -count=1

catch: ## check that the tests find planted bugs; CATCH_ARGS='-only TEXT' selects some
	$(GO) test $(HOOKS) ./test/compat ./test/catch -run 'LiesAreFound|GeneratorReaches|TestQuick' -timeout 30m -count=1
	$(GO) run $(HOOKS) ./test/catch $(CATCH_ARGS)

.PHONY: mutate
mutate: ## report random changes to the code that no test notices; MUTATE_ARGS='-seed 2'
	$(GO) run $(HOOKS) ./test/mutate '-skip=$(LONGER)' $(MUTATE_ARGS)

e2e: build ## run the long end-to-end tests with real processes and redis-cli
	$(GO) test -p=1 ./test/e2e/... -e2e.long -timeout 40m -v -count=1
	$(GO) test ./node -run TestLargeKeyMoves -node.large -timeout 10m -count=1
	$(GO) test ./test/console -run TestLoss -v -count=1

overload: build ## test with thousands of idle, slow and greedy clients, and with few file descriptors
	$(GO) test ./test/e2e/operations -run 'TestHalfOpen|TestFewDescriptors' -e2e.long -e2e.overload -timeout 30m -v -count=1
	$(GO) run ./test/soak -overload 10000 -time 20s
	$(GO) run ./test/soak -overload 10000 -time 20s -slow 50ms

SOAK_TIME ?= 1h
soak: build ## load three nodes for SOAK_TIME and check for leaks of memory, goroutines, file descriptors and disk space
	$(GO) run ./test/soak -time $(SOAK_TIME)

faults: ## kill servers three times at each fault point (log, snapshots, votes), inject disk failures and crash the log
	$(GO) test ./test/e2e/persistence -run 'TestKillAtPoints|TestBrokenDisk|TestFullDisk' -e2e.faultrounds=3 -timeout 30m -v -count=1
	$(GO) test ./store/wal -run 'Crash|Broken|Crafted' -count=5 -timeout 30m

compat: build ## compare a million random commands with redis-server
	$(GO) test ./test/compat -run 'TestCompat|TestRDBRoundTrip' -timeout 60m -args -n 1000000

.PHONY: conversations sweep
SWEEP_TIME ?= 10m
sweep: ## send every command to every role, with valid, boundary and invalid arguments; SWEEP_TIME=1h
	$(GO) test $(HOOKS) ./test/compat/sweep -v -count=1 -timeout 0 -duration $(SWEEP_TIME)

CONVERSATIONS_TIME ?= 10m
conversations: export QUORATE_SEED ?= new
conversations: ## compare random multi-client sessions with Valkey on five topologies; CONVERSATIONS_TIME=1h, CONVERSATIONS_ARGS=-conversation.keep-going
	$(GO) test $(HOOKS) ./test/compat/conversation -run TestConversations -timeout 0 -v -count=1 -conversation.time=$(CONVERSATIONS_TIME) $(CONVERSATIONS_ARGS)

.PHONY: mixed
MIXED_TIME ?= 10m
mixed: export QUORATE_SEED ?= new
mixed: ## compare programs that mix all features with Valkey and one node, under random limits; MIXED_TIME=1h, MIXED_ARGS=-conversation.keep-going
	$(GO) test $(HOOKS) ./test/compat/conversation -run TestMixed -timeout 0 -v -count=1 -mixed.time=$(MIXED_TIME) $(MIXED_ARGS)

.PHONY: lua-programs
LUA_PROGRAMS ?= 1000000
lua-programs: export QUORATE_SEED ?= new
lua-programs: ## compare generated Lua programs with redis-server; LUA_PROGRAMS=100000, LUA_PROGRAMS_ARGS=-luagen.keep-going
	$(GO) test $(HOOKS) ./test/compat/luagen -run TestPrograms -timeout 0 -v -count=1 -luagen.n=$(LUA_PROGRAMS) $(LUA_PROGRAMS_ARGS)

SUITE_ADDRESS ?= 127.0.0.1:6379
SUITE_MODE ?= A
suites: build ## run Redis's TCL suite from the source tree REDIS_SUITE against SUITE_ADDRESS; SUITE_MODE is A (plain) or D (cluster), and SUITE_ARGS is passed to test/suites/run.sh
	test/suites/run.sh -m $(SUITE_MODE) $(SUITE_ARGS) $(SUITE_ADDRESS)

client-suites: ## run the test suite of go-redis against Quorate and a reference server; set REDISPY_SUITE, NODEREDIS_SUITE, BULLMQ_SUITE or RQ_SUITE to a checkout to add that library, and SCENARIOS to "redisvl node-libraries" to add those
	test/suites/clients.sh go-redis
	test/suites/clients.sh go-redis-json
	test/suites/clients.sh go-redis-search
	[ -z "$$NODEREDIS_SUITE" ] || { test/suites/clients.sh node-redis-json && test/suites/clients.sh node-redis-search; }
	for s in $$SCENARIOS; do test/suites/clients.sh $$s && test/suites/clients.sh -f -g 4 $$s || exit; done
	[ -z "$$REDISPY_SUITE" ] || test/suites/clients.sh redis-py
	[ -z "$$REDISPY_SUITE" ] || test/suites/clients.sh redis-py-cluster
	[ -z "$$RQ_SUITE" ] || { test/suites/clients.sh rq && test/suites/clients.sh -g 4 rq; }
	[ -z "$$BULLMQ_SUITE" ] || { test/suites/clients.sh bullmq && test/suites/clients.sh -g 4 bullmq; }

clients: build ## test go-redis, ioredis and redis-py during a failover
	$(GO) test ./test/clients -clients.long -timeout 30m -v -count=1

bench: build ## compare performance with redis-server and etcd
	$(GO) run ./test/bench

FAILOVER_ROUNDS ?= 20
FAILOVER_PARTS ?= processes outages
bench-failover: build ## measure failovers beside Redis Sentinel (FAILOVER_PARTS=processes) and etcd (FAILOVER_PARTS=outages, needs root)
ifneq ($(filter processes,$(FAILOVER_PARTS)),)
	QUORATE_BIN=$(or $(QUORATE_BIN),bin/quorate) $(GO) run ./test/bench -failover -rounds $(FAILOVER_ROUNDS) $(FAILOVER_ARGS)
endif
ifneq ($(filter outages,$(FAILOVER_PARTS)),)
	QUORATE_BIN=$(or $(QUORATE_BIN),bin/quorate) $(GO) run ./test/bench/outages $(OUTAGE_ARGS)
endif

LOG_DIR ?= /var/tmp
bench-log: ## compare the shared log with raft-boltdb and raft-wal on the disk that holds LOG_DIR
	cd test/bench/logstores && $(GO) run . -dir $(LOG_DIR) $(LOG_ARGS)

packaging-tests: build ## test the container image, the Helm chart and the dashboard queries; IMAGE=FILE.tar also starts containers (needs root)
	cd packaging/image && $(GO) test . $(if $(IMAGE),-v -image $(abspath $(IMAGE)))
	cd packaging/helm/check && $(GO) test .
	cd packaging/queries && $(GO) test .

kubernetes: ## test the Helm chart on a local two-machine Kubernetes cluster (needs root and the programs listed in test/kubernetes/cluster.sh)
	mkdir -p bin/images && test/kubernetes/images.sh $(CURDIR)/bin/images
	$(GO) test -c -o bin/kubernetes.test ./test/kubernetes
	cd test/kubernetes && unshare --net $(CURDIR)/bin/kubernetes.test -images $(CURDIR)/bin/images -test.v

fuzz: ## run each fuzz target for 30 seconds
	@for p in $$($(GO) list ./...); do for f in $$($(GO) test -list '^Fuzz' $$p | grep ^Fuzz); do \
		echo "$$p $$f"; $(GO) test $$p -run '^$$' -fuzz "^$$f$$" -fuzztime 30s || exit 1; done; done

fmt: ## format the code
	$(GOFMT) -w .
