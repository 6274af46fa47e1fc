# Quorate. `make help` lists the targets.
SHELL := /bin/bash
GO ?= go

# One configuration for the server, vet, the tests and staticcheck, so that packages are compiled once. Without cgo the server is one file
# that runs on any machine of the kind. The race detector needs cgo, and has packages of its own anyway.
export CGO_ENABLED := 0
# Without the checkout's path in them, compiled packages serve every checkout of a machine.
export GOFLAGS := $(filter-out -trimpath,$(GOFLAGS)) -trimpath
# What is for tests only: store/fault, internal/planted, and freed memory is overwritten.
HOOKS := -tags hooks

# default.pgo, where the program spends its time, has the compiler make it a tenth faster, and compile everything once more. Tests do without.
test servertests unittests racetests vet lint: export GOFLAGS := $(filter-out -pgo=off,$(GOFLAGS)) -pgo=off

# Tests draw the same in every run, and something new in the longer ones: test/seeds.
race sim databases catch compat clients upgrade e2e faults: export QUORATE_SEED ?= new

.PHONY: help profile packaging-tests kubernetes build cross packages lint upgrade test servertests unittests racetests vet race fuzz soak faults overload sim jepsen databases catch compat suites client-suites clients bench bench-failover bench-log e2e fmt

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | sort | expand -t 16

build: ## build bin/quorate
	$(GO) build -o bin/quorate .

profile: build ## measure anew what default.pgo says: after changes of what every command does
	$(GO) run ./test/bench -seconds 3 -rounds 1 -targets quorate-one,quorate-lease -cells set:50x1,set:200x1,set:50x16,set:50x64,mixed:50x1,get:50x1,get:50x16 -profile bin/speed.pgo
	$(GO) run ./test/bench -families -seconds 0.5 -rounds 1 -profile bin/families.pgo
	$(GO) run ./test/bench -lua -seconds 1 -rounds 1 -profile bin/lua.pgo
	$(GO) tool pprof -proto -output default.pgo bin/speed.pgo bin/families.pgo bin/lua.pgo

PLATFORMS ?= linux/arm64 linux/riscv64 linux/ppc64le linux/s390x linux/arm darwin/arm64 darwin/amd64
cross: ## compile for the other platforms; test/platforms checks types for some of them, which takes seconds
	@for p in $(PLATFORMS); do echo "$$p"; GOOS=$${p%/*} GOARCH=$${p#*/} $(GO) build -o /dev/null . || exit 1; done

# What "make packages" compiles for: packages and images of Linux need amd64 and arm64.
RELEASED ?= linux/amd64 $(PLATFORMS)
packages: ## .deb, .rpm and tarballs in dist/, which takes minutes; RELEASED=linux/amd64 makes those of one platform
	packaging/build.sh $(RELEASED)

lint: ## staticcheck on lines that are new since the first release
	scripts/lint.sh

upgrade: build ## the first release replaced by this build and back, under load: clusters, plain nodes, a client library
	$(GO) test ./test/e2e -run Upgrade -e2e.long -timeout 30m -v -count=1
	$(GO) test ./test/clients -run Upgrade -timeout 30m -v -count=1
	$(GO) test ./test/databases -run TestFromRelease -databases.release -timeout 30m -v -count=1

test: vet ## what CI runs: vet, formatting, all tests, the race detector on the concurrent packages
	@mkdir -p bin; rm -f $(UNSTEADY)* $(EVENTS)*
	$(MAKE) -j 3 servertests unittests racetests || { echo; echo "failed:"; awk -f scripts/failures.awk $(EVENTS)*; exit 1; } # tests mostly wait
	@! grep -hs ' 2 runs, 1 failures' $(UNSTEADY)* >bin/twice || { echo; echo "unsteady, passed when run again (test/README.md, Unsteady tests):"; sed 's/: 2 runs, 1 failures//' bin/twice; }

# What starts servers, or holds elections, depends on how busy the machine is: such a test that fails runs once more, when the others of its
# list have ended. The longest come first.
SERVERS := ./test/e2e ./test/databases ./test/compat ./test/compat/conversation ./test/compat/sweep ./test/jepsen ./test/sim ./test/clients ./test/console ./test/course ./test/...
# These run once, with the race detector. It makes everything ten times slower: what is mostly work runs without.
RACED := ./node/... ./store/... ./transport/... ./config/...
ALONE := CrashMatrix|RepairCrash|Crafted|FlippedBits|MigrateLog|BrokenDisk|FlippedIdentity|DamagedBolt|Large|Crowd|PushQueue|UnderTraffic|WitnessFiles
# What only longer runs do: "make catch" tests the tests, "make faults" kills servers at named points, and "make e2e" and "make databases" do the rest.
LONGER := LiesAreFound|GeneratorReaches|TestQuick|KillAtPoints|TestBrokenDisk|RoomForSnapshots|ResetDoesNotEnd|CourseClusterSecure|CourseClusterKilled|RestoreLargeOverFailure|RecoverCutOff|RecoverEmpty|TestLoss$$
UNSTEADY := bin/unsteady
EVENTS := bin/events
TWICE := gotest.tools/gotestsum@v1.13.0 --format standard-quiet --hide-summary skipped --rerun-fails=1 --rerun-fails-max-failures=30 --rerun-fails-run-root-test
servertests:
	$(GO) run $(TWICE) --rerun-fails-report $(UNSTEADY) --jsonfile $(EVENTS) --packages "$(SERVERS)" -- $(HOOKS) -vet=off -skip '$(LONGER)' -p 3 -parallel 4 -timeout 30m

unittests: # "go vet" has said more than "go test" would
	$(GO) run $(TWICE) --rerun-fails-report $(UNSTEADY)-unit --jsonfile $(EVENTS)-unit --packages "$$($(GO) list ./... | grep -vE '/quorate/(node|store|transport|config|test)(/|$$)' | tr '\n' ' ')" \
		-- $(HOOKS) -vet=off -p 2 -parallel 4 -timeout 30m
	$(GO) test $(HOOKS) -vet=off -parallel 4 -timeout 30m -run '$(ALONE)' $(RACED)

racetests: export GORACE = suppressions=$(CURDIR)/test/race.txt
racetests:
	CGO_ENABLED=1 $(GO) run $(TWICE) --rerun-fails-abort-on-data-race --rerun-fails-report $(UNSTEADY)-race --jsonfile $(EVENTS)-race --packages "$(RACED)" \
		-- -race $(HOOKS) -vet=off -short -skip '$(ALONE)' -timeout 30m

vet: ## gofmt and go vet
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); exit 1; }
	$(GO) vet $(HOOKS) ./...

race: export GORACE = suppressions=$(CURDIR)/test/race.txt
race: ## every package under the race detector
	CGO_ENABLED=1 $(GO) test -race -timeout 30m ./...

sim: ## fifty simulated fault runs of two minutes each, and half as many while slots move
	$(GO) test ./test/sim -run 'TestFaults|TestQueues|TestMoves' -sim.runs=50 -sim.time=2m -timeout 30m

JEPSEN_TIME ?= 10m
jepsen: build ## faults on real processes under load, histories checked; JEPSEN_TIME=5h, JEPSEN_ARGS='-clusters 6'
	$(GO) test ./test/jepsen -run TestClockJumps -jepsen.clocks -timeout 20m
	QUORATE_BIN=bin/quorate $(GO) run ./test/jepsen -time $(JEPSEN_TIME) $(JEPSEN_ARGS)

DATABASES_TIME ?= 10m
databases: build ## databases of the manager made, changed, moved and deleted at random while machines die
	$(GO) test ./test/databases -databases.time=$(DATABASES_TIME) -timeout 3h -v -count=1

catch: ## how many planted bugs the tests find, and tests of the tests
	$(GO) test ./test/compat ./test/catch -run 'LiesAreFound|GeneratorReaches|TestQuick' -timeout 30m
	$(GO) run ./test/catch

e2e: build ## the tour with real processes and redis-cli
	$(GO) test ./test/e2e -e2e.long -timeout 40m -v -count=1
	$(GO) test ./node -run TestLargeKeyMoves -node.large -timeout 10m -count=1
	$(GO) test ./test/console -run TestLoss -v -count=1

overload: build ## thousands of idle, slow and greedy clients, and servers with few descriptors, in full size
	$(GO) test ./test/e2e -run 'TestHalfOpen|TestFewDescriptors' -e2e.long -e2e.overload -timeout 30m -v -count=1
	$(GO) run ./test/soak -overload 10000 -time 20s
	$(GO) run ./test/soak -overload 10000 -time 20s -slow 50ms

SOAK_TIME ?= 1h
soak: build ## three nodes under load for SOAK_TIME: they may not need ever more memory, goroutines, descriptors or disk
	$(GO) run ./test/soak -time $(SOAK_TIME)

faults: ## servers killed at named points of log, snapshots and votes, three times each; disks that fail; the log's crash matrix
	$(GO) test ./test/e2e -run 'TestKillAtPoints|TestBrokenDisk|TestFullDisk' -e2e.faultrounds=3 -timeout 30m -v -count=1
	$(GO) test ./store/wal -run 'Crash|Broken|Crafted' -count=5 -timeout 30m

compat: build ## a million random commands compared with redis-server
	$(GO) test ./test/compat -run 'TestCompat|TestRDBRoundTrip' -timeout 60m -args -n 1000000

.PHONY: conversations sweep
SWEEP_TIME ?= 10m
sweep: ## every command, with valid, boundary and wrong arguments, sent to every role; SWEEP_TIME=1h
	$(GO) test $(HOOKS) ./test/compat/sweep -v -count=1 -timeout 0 -duration $(SWEEP_TIME)

CONVERSATIONS_TIME ?= 10m
conversations: export QUORATE_SEED ?= new
conversations: ## random conversations of several clients compared with Valkey on five topologies; CONVERSATIONS_TIME=1h, CONVERSATIONS_ARGS=-conversation.keep-going
	$(GO) test $(HOOKS) ./test/compat/conversation -run TestConversations -timeout 0 -v -count=1 -conversation.time=$(CONVERSATIONS_TIME) $(CONVERSATIONS_ARGS)

.PHONY: lua-programs
LUA_PROGRAMS ?= 1000000
lua-programs: export QUORATE_SEED ?= new
lua-programs: ## generated Lua programs compared with redis-server; LUA_PROGRAMS=100000, LUA_PROGRAMS_ARGS=-luagen.keep-going
	$(GO) test $(HOOKS) ./test/compat/luagen -run TestPrograms -timeout 0 -v -count=1 -luagen.n=$(LUA_PROGRAMS) $(LUA_PROGRAMS_ARGS)

SUITE_ADDRESS ?= 127.0.0.1:6379
SUITE_MODE ?= A
suites: build ## Redis's own TCL suite; REDIS_SUITE is its source tree, SUITE_ADDRESS a server, SUITE_MODE A (plain) or D (cluster), SUITE_ARGS more for test/suites/run.sh
	test/suites/run.sh -m $(SUITE_MODE) $(SUITE_ARGS) $(SUITE_ADDRESS)

client-suites: ## the suites of go-redis and, given their checkouts in REDISPY_SUITE, BULLMQ_SUITE and RQ_SUITE, of redis-py, BullMQ and RQ, beside the oracle
	test/suites/clients.sh go-redis
	[ -z "$$REDISPY_SUITE" ] || test/suites/clients.sh redis-py
	[ -z "$$REDISPY_SUITE" ] || test/suites/clients.sh redis-py-cluster
	[ -z "$$RQ_SUITE" ] || { test/suites/clients.sh rq && test/suites/clients.sh -g 4 rq; }
	[ -z "$$BULLMQ_SUITE" ] || { test/suites/clients.sh bullmq && test/suites/clients.sh -g 4 bullmq; }

clients: build ## go-redis, ioredis and redis-py through a failover
	$(GO) test ./test/clients -clients.long -timeout 30m -v -count=1

bench: build ## side by side with redis-server and etcd, as ratios
	$(GO) run ./test/bench

FAILOVER_ROUNDS ?= 20
bench-failover: build ## time without service at a change of the primary, beside redis-server with Sentinels; FAILOVER_ROUNDS=2 is the short form
	QUORATE_BIN=bin/quorate $(GO) run ./test/bench -failover -rounds $(FAILOVER_ROUNDS) $(FAILOVER_ARGS)

LOG_DIR ?= /var/tmp
bench-log: ## the shared log beside raft-boltdb and raft-wal, on the disk of LOG_DIR
	cd test/bench/logstores && $(GO) run . -dir $(LOG_DIR) $(LOG_ARGS)

packaging-tests: build ## the container image, the Helm chart and queries of dashboards: built, rendered, decoded, asked; IMAGE=FILE.tar also starts containers of it, as root
	cd packaging/image && $(GO) test . $(if $(IMAGE),-v -image $(abspath $(IMAGE)))
	cd packaging/helm/check && $(GO) test .
	cd packaging/queries && $(GO) test .

kubernetes: ## the Helm chart on a Kubernetes with two machines, started here as root from the programs that test/kubernetes/cluster.sh names
	mkdir -p bin/images && test/kubernetes/images.sh $(CURDIR)/bin/images
	$(GO) test -c -o bin/kubernetes.test ./test/kubernetes
	cd test/kubernetes && unshare --net $(CURDIR)/bin/kubernetes.test -images $(CURDIR)/bin/images -test.v

fuzz: ## each fuzz target for 30 seconds
	@for p in $$($(GO) list ./...); do for f in $$($(GO) test -list '^Fuzz' $$p | grep ^Fuzz); do \
		echo "$$p $$f"; $(GO) test $$p -run '^$$' -fuzz "^$$f$$" -fuzztime 30s || exit 1; done; done

fmt: ## format the code
	gofmt -w $$(git ls-files '*.go')
