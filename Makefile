# Weft's tasks. `make` alone lists them.

CARGO ?= cargo
# jemalloc's configure script and the guests' kernel command line reject paths with spaces.
ifneq ($(word 2,$(CURDIR)),)
export CARGO_TARGET_DIR ?= $(or $(XDG_CACHE_HOME),/var/cache)/weft/target-$(shell pwd | cksum | cut -d' ' -f1)
endif
TARGET_DIR := $(or $(CARGO_TARGET_DIR),target)
WEFT := $(TARGET_DIR)/debug/weft
# Builds $(WEFT) exactly as `make test` does, so that neither compiles anything again after the other. With an
# example among the targets, Cargo enables the same features as for tests.
BUILD_WEFT := $(CARGO) build --locked --profile test --workspace --bin weft --example leftovers
RUN := $(CARGO) run --locked -q --profile test
# Incremental compilation slows down the first build.
export CARGO_INCREMENTAL ?= 0
comma := ,
PROFILE := $(if $(CI),ci,default)
# Where `make bench` and `make package` find the binaries that they build.
RELEASE := $(TARGET_DIR)/$(if $(PGO),pgo/)release
NEWEST_PACKAGE := "$$(ls -t target/package/weft_*.deb | head -n 1)"
# Stable rustfmt takes this option only on its command line.
FMT := $(CARGO) fmt --all -- --config imports_granularity=Module
export PATH := $(PATH):$(HOME)/.cargo/bin:/usr/sbin:/sbin

# The end-to-end tests of networking, except one that keeps four machines busy with certificates, keys and packet
# captures: guests on one machine are too slow for it.
GUESTS := binary(end_to_end) & test(/^(services|encryption|balancers|explain|doctor|drift)::/) \
	- test(requests_stay_encrypted)

.DEFAULT_GOAL := help
.PHONY: help deps demo demo-down demo-status package test test-matrix reference verify fix bench sim chaos failover calm keys-soak http-soak fuzz cycles upgrade guests engines stacks console up check-deploy

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /\1\t/p' $(MAKEFILE_LIST) | expand -t 16

deps: ## install what is missing on this machine (Debian packages, cargo-nextest)
	@deploy/install-deps.sh

demo: ## install, build, and start a five-node cluster on this machine
	@deploy/install-deps.sh demo
	$(BUILD_WEFT)
	@$(WEFT) demo up

demo-status: ## show the status of the demo
	@$(WEFT) demo status

demo-down: ## remove every trace of the demo
	@[ -x $(WEFT) ] || $(BUILD_WEFT)
	@$(WEFT) demo down

package: ## build the Debian package, in target/package [WEFT_BINARY=an existing binary] [PGO=1: a faster one]
	@deploy/install-deps.sh $(if $(PGO),bench,package)
	$(if $(WEFT_BINARY),,$(if $(PGO),@CARGO="$(CARGO)" deploy/release/build-pgo.sh,$(CARGO) build --release --locked --bin weft))
	@deploy/release/package.sh $(or $(WEFT_BINARY),$(RELEASE)/weft) target/package

.PHONY: dist arm64

dist: ## build a release for amd64 and arm64, in target/dist [RELEASE_URL=its future address] [WEFT_AMD64=, WEFT_ARM64=existing static binaries]
	@deploy/install-deps.sh package
	@CARGO="$(CARGO)" deploy/release/dist.sh target/dist amd64 arm64

arm64: deps ## join an emulated arm64 machine with the package to a cluster [WEFT_ARM64=an existing static binary]
	$(BUILD_WEFT)
	@CARGO="$(CARGO)" deploy/release/dist.sh target/dist-arm64 arm64
	guest=$$(tests/scripts/build-arm64-guest.sh) && ARM64_GUEST=$$guest ARM64_RELEASE="$(CURDIR)/target/dist-arm64" \
		$(CARGO) test --locked --workspace --test end_to_end encryption::arm64 -- --ignored --nocapture

.PHONY: down power-cuts emulated

up: ## start a cluster of virtual machines with Vagrant [MANAGERS=3] [WORKERS=2] [MEMORY=1024] [BOX=debian/bookworm64] [PACKAGE=an existing .deb]
	@deploy/vagrant/cluster.sh check
	$(if $(PACKAGE),,@$(MAKE) --no-print-directory package)
	@deploy/vagrant/cluster.sh up $(if $(PACKAGE),"$(PACKAGE)",$(NEWEST_PACKAGE))

down: ## remove those machines, and their context
	@deploy/vagrant/cluster.sh down

power-cuts: ## cut the power of their managers [CUTS=10] times under load, and check the history; needs libvirt
	$(if $(CHAOS),,$(BUILD_WEFT))
	$(or $(CHAOS),$(RUN) --example chaos --) power-cuts --vagrant deploy/vagrant --kills $(or $(CUTS),10)

emulated: ## try `make up` and power cuts on a box built here, without hardware virtualization [SUITE=trixie] [STEPS=..] [PACKAGE=..]
	$(if $(PACKAGE),,@$(MAKE) --no-print-directory package)
	$(BUILD_WEFT) --example chaos
	tests/vagrant/run.sh $(if $(PACKAGE),"$(PACKAGE)",$(NEWEST_PACKAGE)) $(TARGET_DIR)/debug/examples/chaos

check-deploy: ## install the checkers of Ansible, cloud-init and Vagrant, and run them on deploy/
	@tests/scripts/check-deploy.sh

test: deps ## install, build and run the tests; counts per ring at the end
	@PROFILE=$(PROFILE) CARGO="$(CARGO)" tests/scripts/test.sh

test-matrix: deps ## run the repetitions that `make test` leaves out: other kernels, engines and seeds
	@PROFILE=$(PROFILE) CARGO="$(CARGO)" tests/scripts/test.sh matrix

guests: deps ## run the end-to-end tests of networking in virtual machines
	@WEFT_UML_KERNEL=$$(tests/scripts/build-uml-kernel.sh) WEFT_MACHINES=guests \
		$(CARGO) nextest run --workspace --locked --profile $(PROFILE) -E '$(GUESTS)'

engines: deps ## run the container tests on current versions of Docker and Podman [ENGINE=podman] [ONLY=regex]
	$(BUILD_WEFT)
	@CARGO="$(CARGO)" tests/scripts/test-engines.sh $(ENGINE)

stacks: ## check which stack files can be deployed [STACKS=directory] [DEPLOY=1: on a cluster]
ifdef DEPLOY
	@deploy/install-deps.sh
	$(BUILD_WEFT)
	@$(RUN) --example stacks -- $(or $(STACKS),client/stack/tests/files)
else
	@[ -x $(WEFT) ] || $(BUILD_WEFT)
	@$(WEFT) stack config --check $(or $(STACKS),client/stack/tests/files) || [ $$? = 1 ]
endif

console: ## test the console's page in Chromium
	@deploy/install-deps.sh browser
	$(CARGO) test --locked -p weft-console -- --ignored

reference: ## regenerate the command reference in docs/ from the help texts
	WEFT_BLESS=1 $(CARGO) test --locked --workspace --test reference

verify: ## read-only checks: format, lints, architecture rules, licenses
	$(FMT) --check
	@deploy/install-deps.sh lint
	tests/scripts/lint-scripts.sh
	@# CI has already linted the code while building the tests.
	$(if $(LINTED),,$(CARGO) clippy --workspace --all-targets --locked -- -D warnings)
	$(if $(LINTED),,$(CARGO) test --locked -q --workspace --test architecture)
	@if deny=$$(tests/scripts/fetch-conda.sh cargo-deny); then "$$deny" --all-features check licenses bans sources; \
	else echo "verify: licenses were not checked (cargo install --locked cargo-deny)"; [ -z "$(CI)" ]; fi

fix: ## format the code, and apply clippy's fixes
	$(FMT)
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged

bench: ## benchmark against etcd, Swarm mode and hand-built networks: ONLY=p1,p6 ROUNDS=3 ARGS=--quick [PGO=1] [FROM=COMMIT: beside its binary]
	@deploy/install-deps.sh bench
	$(if $(PGO),@CARGO="$(CARGO)" deploy/release/build-pgo.sh,$(CARGO) build --release --locked --bin weft --bin weft-bench --bin weft-rig-init)
	@old=$(if $(FROM),$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)" release)) && \
		WEFT_UML_KERNEL=$$(tests/scripts/build-uml-kernel.sh) $(RELEASE)/weft-bench $(ONLY) \
		$(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(FROM),--builds "$$old") $(ARGS)

.PHONY: cost scale

cost: ## count the instructions of one write, one placement and one endpoint change, against their budgets
	@deploy/install-deps.sh bench
	$(CARGO) build --release --locked --bin weft --bin weft-bench --bin weft-rig-init
	@$(TARGET_DIR)/release/weft-bench --cost

scale: ## measure three managers with [NODES=200,2000] simulated agents, with 50 tasks each
	@$(MAKE) bench ONLY=p28 ARGS="--fleet $(or $(NODES),200$(comma)2000) $(ARGS)"

sim: ## simulate whole clusters in one process: SEEDS=200 [SEED=1] [SYNC=1000]
	@RUSTFLAGS="--cfg tokio_unstable" $(CARGO) run --locked -q --profile sim --target-dir $(TARGET_DIR)/sim \
		-p weft-sim -- $(or $(SEEDS),200) $(or $(SEED),1) $(or $(LOG),off) $(SYNC)

chaos: ## soak with faults: [SEED=..] [KILLS=1000] [MINUTES=..] [MANAGERS=3] [FAULTS=kill,stop,cut]
	$(BUILD_WEFT)
	$(RUN) --example chaos -- $(if $(SEED),--seed $(SEED)) \
		$(if $(KILLS),--kills $(KILLS)) $(if $(MINUTES),--minutes $(MINUTES)) \
		$(if $(MANAGERS),--managers $(MANAGERS)) $(if $(FAULTS),--faults $(FAULTS))

failover: ## kill the leader [KILLS=100] times and time the next write
	$(CARGO) build --release --locked --bin weft
	$(CARGO) run --release --locked -q -p weft-chaos --example chaos -- failover --kills $(or $(KILLS),100)

calm: ## write for [MINUTES=10] on busy cores and count elections [TASKS=500: while that many tasks start and stop]
	$(BUILD_WEFT)
	$(RUN) --example chaos -- calm --minutes $(or $(MINUTES),10) \
		$(if $(TASKS),--tasks $(TASKS))

http-soak: ## send [REQUESTS=1000000] to HTTP routes, [RATE=1500] per second, while their services and nodes change
	@$(MAKE) bench ONLY=p26 ARGS="--requests $(or $(REQUESTS),1000000) --rate $(or $(RATE),1500)"

.PHONY: traefik-judge from-swarm

from-swarm: ## type docs/start/from-swarm.md into a swarm with Traefik under load, there and back
	@deploy/install-deps.sh swarm
	$(BUILD_WEFT)
	traefik=$$(tests/scripts/fetch-conda.sh traefik) && python3 -B tests/from_swarm/check.py $(WEFT) "$$traefik"

traefik-judge: ## compare the HTTP router with Traefik, and record its answers [SEED=..] [CASES=..]: only compare
	traefik=$$(tests/scripts/fetch-conda.sh traefik) && TRAEFIK=$$traefik SEED=$(SEED) CASES=$(CASES) \
		$(CARGO) test --locked -p weft-router --lib traefik_is_asked_anew -- --ignored --nocapture

.PHONY: discovery

discovery: deps ## run real Traefik and Prometheus with Docker's socket through an upgrade of the daemon [FROM=COMMIT]
	$(BUILD_WEFT)
	traefik=$$(tests/scripts/fetch-conda.sh traefik) && old=$(if $(FROM),$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)")) && \
		TRAEFIK=$$traefik PROMETHEUS=$$(command -v prometheus) WEFT_FROM=$$old \
		$(CARGO) test --locked --workspace --test end_to_end docker_socket::real_tools -- --ignored

.PHONY: first-evening

first-evening: deps ## set up three fresh Debian guests over SSH and deploy a folder; with [FROM=COMMIT] also upgrade them from its binary [WEFT_BINARY=..]
	$(BUILD_WEFT) --bin weft-rig-init
	tests/scripts/build-uml-kernel.sh >/dev/null && tests/scripts/build-debian-guest.sh --fresh >/dev/null
	old=$(if $(FROM),$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)")) && \
		WEFT_OLD_BINARY=$$old WEFT_BINARY=$(abspath $(WEFT_BINARY)) $(CARGO) test --locked --workspace --test end_to_end \
		ssh::first_evening::$(if $(FROM),,two_commands) -- --ignored --nocapture --test-threads 1

.PHONY: docker-py

docker-py: deps ## run docker-py's own tests of Swarm mode on Weft [PEER=1: on Docker's Swarm mode]
	$(BUILD_WEFT)
	dir=$$(tests/scripts/fetch-docker-py.sh) && \
		$(RUN) --example docker_py -- "$$dir/venv/bin/python" "$$dir/source" $(if $(PEER),--peer)

.PHONY: compose-judge

compose-judge: ## compare values with Docker Compose, and record its answers [SEED=..] [CASES=..] [STACKS=directory]: only compare
	compose=$$(tests/scripts/fetch-conda.sh docker-compose) && COMPOSE=$$compose SEED=$(SEED) CASES=$(CASES) STACKS="$(abspath $(STACKS))" \
		$(CARGO) test --locked -p weft-stack --test compose compose_is_asked_anew -- --ignored --nocapture

fuzz: ## fuzz the parsers of HTTP routing for [MINUTES=10] each [TARGET=labels]
	@command -v cargo-fuzz >/dev/null || $(CARGO) install --locked cargo-fuzz
	for target in $(or $(TARGET),addresses client_hello headers labels responses); do \
		mkdir -p tests/fuzz/corpus/$$target; \
		$(CARGO) fuzz run --fuzz-dir tests/fuzz --sanitizer none $$target tests/fuzz/corpus/$$target \
			tests/fuzz/seeds/$$target -- -dict=tests/fuzz/http.dict \
			-max_total_time=$$(($(or $(MINUTES),10) * 60)) || exit 1; \
	done

cycles: ## create and remove networks, services and tasks [CYCLES=200] times, and check for leaks
	$(CARGO) build --release --locked --bin weft
	$(CARGO) run --release --locked -q -p weft-chaos --example chaos -- cycles --cycles $(or $(CYCLES),200)

.PHONY: large-image

large-image: deps ## push 2 GB to three managers, and check that none holds an election or grows
	$(BUILD_WEFT)
	$(CARGO) test --locked --workspace --test end_to_end stored_images::breaks::a_push_of_two -- --ignored --nocapture

.PHONY: large-run

large-run: deps ## pass 1 GB through weft run in both directions, and check hashes and memory
	$(BUILD_WEFT)
	$(CARGO) test --locked --workspace --test end_to_end run::a_gigabyte -- --ignored --nocapture

.PHONY: full-node

full-node: ## run [TASKS=1000] on one node with default settings, and reach every one
	$(CARGO) build --release --locked --bin weft
	$(RUN) --example full_node -- "$(TARGET_DIR)/release/weft" $(or $(TASKS),1000)

upgrade: ## upgrade a cluster under load, node by node, from the binary of FROM=COMMIT [ARGS=--workers-first]
	$(BUILD_WEFT)
	old=$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)") && \
		$(RUN) --example chaos -- upgrade --from "$$old" $(ARGS)

keys-soak: ## rotate keys every second for [MINUTES=10] while leaders die and nodes sleep [SEED=..]
	$(BUILD_WEFT)
	$(RUN) --example chaos -- keys --minutes $(or $(MINUTES),10) \
		$(if $(SEED),--seed $(SEED))

.PHONY: data-model data-life data-life-planners postgres-trial data-upgrade

data-model: deps ## check containers' data after each of [STEPS=2000] random steps [SEED=..] [ARGS=--keep-going]
	$(BUILD_WEFT)
	$(RUN) --example data -- model $(if $(STEPS),--steps $(STEPS)) $(if $(SEED),--seed $(SEED)) \
		$(if $(SERVICES),--services $(SERVICES)) $(ARGS)

data-life-planners: ## check every record after each of 100,000 random steps on the planners, with simulated nodes
	$(CARGO) test --locked --workspace --lib data_life::no_record -- --ignored --nocapture

data-life: deps ## check every record after each of [STEPS=200] random backups, losses and recoveries [SEED=..] [WEFT_BINARY=..] [ARGS=--keep-going]
	$(BUILD_WEFT)
	$(RUN) --example data -- life $(if $(STEPS),--steps $(STEPS)) $(if $(SEED),--seed $(SEED)) \
		$(if $(WEFT_BINARY),--weft "$(WEFT_BINARY)") $(ARGS)

postgres-trial: deps ## put PostgreSQL under load through updates and power cuts, and check every row
	$(BUILD_WEFT)
	$(RUN) --example data -- postgres $(ARGS)

data-upgrade: deps ## check that containers keep their data in an upgrade from FROM=COMMIT [ARGS=--workers-first]
	$(BUILD_WEFT)
	old=$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)") && \
		$(RUN) --example data -- upgrade --from "$$old" $(ARGS)

.PHONY: postgres-move bucket-restore volume-chaos million-files

IGNORED := $(CARGO) test --locked --workspace --test end_to_end -- --ignored --nocapture

postgres-move: deps ## move PostgreSQL under load [MOVES=20] times, and check every row [SCALE=68: 1 GB] [WEFT_BINARY=..]
	$(BUILD_WEFT)
	MOVES=$(MOVES) SCALE=$(SCALE) WEFT_BINARY="$(abspath $(WEFT_BINARY))" $(IGNORED) volume_trials::postgres_moves

bucket-restore: deps ## destroy a cluster with a database, and restore it from an S3 server [WEFT_BINARY=..]
	$(BUILD_WEFT)
	weed=$$(tests/scripts/fetch-conda.sh weed) && WEED=$$weed WEFT_BINARY="$(abspath $(WEFT_BINARY))" \
		$(IGNORED) volume_trials::a_destroyed_cluster

volume-chaos: deps ## inject every fault in every phase of volume jobs [ROUNDS=..] [SEED=..] [ONLY=Move,PowerCut] [MACHINES=guests]
	$(BUILD_WEFT) --bin weft-rig-init
	$(if $(filter guests,$(MACHINES)),kernel=$$(tests/scripts/build-uml-kernel.sh) && WEFT_UML_KERNEL=$$kernel) \
		$(if $(MACHINES),WEFT_MACHINES=$(MACHINES)) ROUNDS=$(ROUNDS) SEED=$(SEED) ONLY=$(ONLY) \
		$(IGNORED) volume_jobs::faults::every_fault_in_every_phase

.PHONY: nat

nat: deps ## run clusters across clouds, home routers and relays [MACHINES=guests] [ONLY=part of a name] [IDLE=300] [WEFT_BINARY=..]
	$(BUILD_WEFT) --bin weft-rig-init
	kernel=$$(tests/scripts/build-uml-kernel.sh) && WEFT_UML_KERNEL=$$kernel WEFT_MACHINES=$(MACHINES) IDLE=$(IDLE) \
		WEFT_BINARY="$(abspath $(WEFT_BINARY))" $(CARGO) nextest run --workspace --locked --run-ignored all --no-capture \
		-E 'binary(end_to_end) & test(/^nat::.*$(ONLY)/)'

million-files: ## copy [FILES=1000000] tiny files twice, in less than 200 MB of memory
	$(RUN) --example million_files -- $(FILES)
