# `make cluster` and `make test` are all that a fresh machine needs; they install what is missing.

NODES ?= 3
GROUPS ?= 1
PORT ?= 5001
COUNT ?= 100
PRODUCT = raftoral
# BUILD=NAME gives a target another build than its own. scripts/swift-build.sh describes the three.
BUILD = release
cluster failover test quick reference: BUILD = quick
test-all simulate: BUILD = checked
# PROGRAMS=FOLDER runs the programs that are built there, and builds none.
PROGRAMS ?=
BUILT = $(or $(PROGRAMS),.build/$(BUILD))
SWIFT_BUILD = scripts/swift-build.sh $(or $(filter quick checked release,$(BUILD)),$(error BUILD is quick, checked or release))
SIMULATOR = $(BUILT)/raftoral-sim
SWIFT_SOURCES = Sources Tests Examples Benchmarks/EchoServer Benchmarks/RaftBench Package.swift

MAKEFLAGS += --no-print-directory
.PHONY: help deps build cluster failover cluster-stop certs dist packages clean test test-all quick check release-check simulate \
	stress sanitize fuzz versions bench format proto public-api reference

help: ## this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 16

# Build and run

deps: ## install the Debian packages that are missing; on other systems, list what to install
	@scripts/deps.sh

build: deps ## build the raftoral program for release, in .build/release
	@$(if $(PROGRAMS),,$(SWIFT_BUILD) --product $(PRODUCT))

# The packages of the examples are installed with the processor time that the build leaves.
cluster: deps ## run NODES local nodes for each of GROUPS groups, workflows on them, and show their status
	@PIP_RETRIES=0 PIP_TIMEOUT=5 nice -n 19 scripts/venv.sh Examples >/dev/null 2>&1 &
	@$(MAKE) build BUILD=$(BUILD)
	@$(if $(filter .build/quick,$(BUILT)),echo "This build is unoptimized and slow. 'make build' builds a release; 'make cluster BUILD=release' runs one.")
	@RAFTORAL=$(or $(RAFTORAL),$(BUILT)/raftoral) scripts/cluster.sh start $(NODES) $(PORT) $(GROUPS)

failover: ## kill the leader of the local cluster in the middle of a workflow
	@$(MAKE) build BUILD=$(BUILD)
	@RAFTORAL=$(or $(RAFTORAL),$(BUILT)/raftoral) scripts/cluster.sh failover

cluster-stop: ## stop the local cluster and delete its data
	@scripts/cluster.sh stop

certs: ## create a CA and certificates in .certs, to try TLS
	@scripts/certs.sh

dist: deps ## build one program file that needs only the C and C++ runtime libraries
	@scripts/packaging/dist.sh scripts/swift-build.sh release --product raftoral

packages: $(if $(PROGRAMS),,dist) ## build a Debian package and the packages of the SDKs, in .build/packages or OUT
	@scripts/deps.sh dpkg-dev binutils
	@python3 -B scripts/packaging/packages.py $(or $(PROGRAMS),.build/dist)/raftoral $(or $(OUT),.build/packages)

clean: ## delete all that was built
	@rm -rf .build .venv .cluster

# Test and measure

test: deps ## test each module, each SDK, and a cluster under kills; PARTS="xctest python" runs some
	@scripts/test.sh first $(BUILD) $(PARTS)

test-all: deps ## all that must pass before a commit: make test, make check and the other tests, optimized; PARTS as above
	@$(if $(filter test,$(MAKECMDGOALS)),,scripts/test.sh first $(BUILD) $(PARTS) &&) scripts/test.sh rest $(BUILD) $(PARTS)

quick: deps ## build and test one module: MODULE=Engine, and FILTER=PATTERN for some of its tests
	@scripts/testing/quick.sh '$(MODULE)' '$(value FILTER)'

check: deps ## import directions, public API, formatting, forbidden calls, generated code, documents, scripts
	@python3 -B scripts/checks/check_imports.py
	@python3 -B scripts/checks/check_swift_api.py
	@python3 -B scripts/checks/check_structure.py
	@python3 -B scripts/checks/check_sdk_layers.py
	@scripts/packaging/build-typescript.sh && python3 -B scripts/checks/check_sdk_api.py
	@swift format lint --strict --recursive $(SWIFT_SOURCES)
	@scripts/generate-proto.sh --check
	@scripts/check-docs.sh
	@scripts/checks/check-scripts.sh
	@echo "check: imports, sources, formatting, generated code, documents and scripts are in order"

release-check: deps ## tests that take hours, for releases; PARTS="dist versions" runs some
	@scripts/release-check.sh $(PARTS)

SIMULATE_ = --count $(COUNT) $(if $(SEED),--seed $(SEED)) $(if $(EQUAL),--equal-nodes) $(if $(SHARDS),--shards) $(FLAGS)
SIMULATE_speed = --speed $(if $(SECONDS),--seconds $(SECONDS))
SIMULATE_calls = --seed 1 --count $(COUNT) --no-audited && $(SIMULATOR) --seed 1 --count $(COUNT) --audited
SIMULATE_scale = --scale --no-shards && $(SIMULATOR) --scale
simulate: deps ## simulate clusters with faults: COUNT seeds from SEED (default: random); or MEASURE=speed, calls or scale
	@$(if $(PROGRAMS),,$(SWIFT_BUILD) --product raftoral-sim)
	@$(SIMULATOR) $(or $(SIMULATE_$(MEASURE)),$(error MEASURE is speed, calls or scale))

stress: deps ## one long test of real nodes under faults or load: NAME=kills; without NAME, the list
	@$(foreach size,ROUNDS KILLS ORDERS TRANSFERS RUNS POLLS POINTS SECONDS,$(if $($(size)),$(error Use SCALE=FACTOR instead of $(size))))
	@BUILT=$(BUILT) scripts/testing/stress.sh $(NAME)

sanitize: deps ## the Swift tests under a sanitizer: KIND=address (default) or KIND=thread
	@scripts/testing/sanitize.sh $(or $(KIND),address) $(TARGETS)

fuzz: deps ## run libFuzzer, SECONDS=60 for each target
	@SECONDS_EACH="$(or $(SECONDS),60)" scripts/fuzz.sh

versions: deps ## upgrade clusters of the previous release and of 0.5.0; PREVIOUS and OLDER name other commits or built programs
	@scripts/testing/versions.sh $(if $(PROGRAMS),$(PROGRAMS)/raftoral)

bench: ## one benchmark: NAME=workflows; without NAME, the list
	@BUILT=$(BUILT) Benchmarks/run.sh $(NAME)

# Generate

format: ## format all Swift sources
	@swift format --in-place --recursive $(SWIFT_SOURCES)

proto: deps ## generate code from proto/
	@scripts/generate-proto.sh

public-api: ## write the lists of public declarations of Swift and the SDKs, docs/public-api*.txt
	@python3 -B scripts/checks/check_swift_api.py --write
	@scripts/packaging/build-typescript.sh && python3 -B scripts/checks/check_sdk_api.py --write

reference: deps ## the reference of the Swift API, as web pages in .build/reference
	@$(if $(PROGRAMS),,$(SWIFT_BUILD) --target Raftoral)
	@scripts/generators/reference.sh $(BUILT) .build/reference
