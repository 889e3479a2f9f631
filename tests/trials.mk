# The benchmarks, soak tests and trials that `make test-all` leaves out. `make trials` lists them, and README.md in this
# directory describes them.

EXAMPLES := $(TARGET_DIR)/debug/examples
IGNORED := $(CARGO) test --locked --workspace --test end_to_end -- --ignored --nocapture
comma := ,
# The end-to-end tests of networking, except one that keeps four machines busy with certificates, keys and packet
# captures: guests on one machine are too slow for it.
GUESTS := binary(end_to_end) & test(/^[a-z]+::(services|encryption|balancers|explain|doctor|drift)::/) \
	- test(requests_stay_encrypted)

.PHONY: release-check test-stalled guests engines console check-deploy arm64 emulated first-evening upgrade \
	data-upgrade stacks compose-judge traefik-judge docker-py discovery from-swarm sim chaos releases power-cuts calm \
	keys-soak http-soak log-search log-shipping outages applications \
	client-failover nat cycles fuzz data-model data-life data-life-planners volume-chaos postgres-trial \
	postgres-move bucket-restore bench cost scale overload failover full-node large-image large-run million-files

## Before a release

release-check: ## run what a release needs beyond CI, with upgrades from the release of FROM=COMMIT
	@[ -n "$(FROM)" ] || { echo 'release-check: name the commit of the last release, as in FROM=c6251847' >&2; exit 2; }
	$(MAKE) --keep-going test-all guests engines console check-deploy sim upgrade data-upgrade first-evening cost
	$(MAKE) chaos KILLS=200
	$(MAKE) chaos SICK=all MINUTES=60

test-stalled: ## run `make test-all` while the machine stalls for a second every 10 to 30 seconds
	tests/scripts/stall.sh $(MAKE) --no-print-directory test-all

guests: deps ## run the end-to-end tests of networking in virtual machines
	@WEFT_UML_KERNEL=$$(tests/scripts/build-uml-kernel.sh) WEFT_MACHINES=guests \
		$(CARGO) nextest run --workspace --locked -E '$(GUESTS)'

engines: deps ## run the container tests on current versions of Docker and Podman [ENGINE=podman] [ONLY=regex]
	$(BUILD_WEFT)
	@CARGO="$(CARGO)" tests/scripts/test-engines.sh $(ENGINE)

console: deps ## use every page and action of the console in Chromium, on a cluster [ONLY=name] [SCREENSHOTS=dir]
	$(BUILD_WEFT)
	$(CARGO) test --locked --workspace --test end_to_end console_browser::every -- --ignored --nocapture

check-deploy: ## install the checkers of Ansible, cloud-init and Vagrant, and run them on deploy/
	@tests/scripts/check-deploy.sh

arm64: deps ## join an emulated arm64 machine with the package to a cluster [WEFT_ARM64=an existing static binary]
	$(BUILD_WEFT)
	@CARGO="$(CARGO)" deploy/release/dist.sh target/dist-arm64 arm64
	guest=$$(tests/scripts/build-arm64-guest.sh) && ARM64_GUEST=$$guest ARM64_RELEASE="$(CURDIR)/target/dist-arm64" \
		$(CARGO) test --locked --workspace --test end_to_end encryption::arm64 -- --ignored --nocapture

emulated: ## try `make up` and power cuts on a box built here, without hardware virtualization [SUITE=trixie] [STEPS=..] [PACKAGE=..]
	$(if $(PACKAGE),,@$(MAKE) --no-print-directory package)
	$(BUILD_WEFT) --example chaos
	tests/vagrant/run.sh $(if $(PACKAGE),"$(PACKAGE)",$(NEWEST_PACKAGE)) $(EXAMPLES)/chaos

first-evening: deps ## set up three fresh Debian guests over SSH and deploy a folder; with [FROM=COMMIT] also upgrade them from its binary [WEFT_BINARY=..]
	$(BUILD_WEFT) --bin weft-rig-init
	tests/scripts/build-uml-kernel.sh >/dev/null && tests/scripts/build-debian-guest.sh --fresh >/dev/null
	old=$(if $(FROM),$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)")) && \
		WEFT_OLD_BINARY=$$old WEFT_BINARY=$(abspath $(WEFT_BINARY)) $(CARGO) test --locked --workspace --test end_to_end \
		ssh::first_evening::$(if $(FROM),,two_commands) -- --ignored --nocapture --test-threads 1

upgrade: ## upgrade a cluster under load, node by node, from the binary of FROM=COMMIT [ARGS=--workers-first]
	$(BUILD_WEFT) --example chaos
	old=$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)") && \
		$(EXAMPLES)/chaos upgrade --from "$$old" $(ARGS)

data-upgrade: deps ## check that containers keep their data in an upgrade from FROM=COMMIT [ARGS=--workers-first]
	$(BUILD_WEFT) --example data
	old=$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)") && \
		$(EXAMPLES)/data upgrade --from "$$old" $(ARGS)

## Against real peers

applications: ## run real applications under Docker Compose and on Weft [ONLY=names] [SIDE=compose|weft] [ENGINE=docker-sid] [WEFT_BINARY=..]
	@deploy/install-deps.sh applications
	$(BUILD_WEFT) --example applications
	ENGINE=$(ENGINE) WEFT_BINARY="$(abspath $(WEFT_BINARY))" tests/scripts/test-applications.sh $(EXAMPLES)/applications \
		--logs $(TARGET_DIR)/applications $(if $(ONLY),--only $(ONLY)) $(if $(SIDE),--side $(SIDE)) $(ARGS)

stacks: ## check which stack files can be deployed [STACKS=directory] [DEPLOY=1: on a cluster]
ifdef DEPLOY
	@deploy/install-deps.sh
	$(BUILD_WEFT) --example stacks
	@$(EXAMPLES)/stacks $(or $(STACKS),client/stack/tests/files)
else
	@[ -x $(WEFT) ] || $(BUILD_WEFT)
	@$(WEFT) stack config --check $(or $(STACKS),client/stack/tests/files) || [ $$? = 1 ]
endif

compose-judge: ## compare values with Docker Compose, and record its answers [SEED=..] [CASES=..] [STACKS=directory]: only compare
	compose=$$(tests/scripts/fetch-conda.sh docker-compose) && COMPOSE=$$compose SEED=$(SEED) CASES=$(CASES) STACKS="$(abspath $(STACKS))" \
		$(CARGO) test --locked --workspace --test compose compose_is_asked_anew -- --ignored --nocapture

traefik-judge: ## compare the HTTP router with Traefik, and record its answers [SEED=..] [CASES=..]: only compare
	traefik=$$(tests/scripts/fetch-conda.sh traefik) && TRAEFIK=$$traefik SEED=$(SEED) CASES=$(CASES) \
		$(CARGO) test --locked --workspace --lib traefik_is_asked_anew -- --ignored --nocapture

docker-py: deps ## run docker-py's own tests of Swarm mode on Weft [PEER=1: on Docker's Swarm mode]
	$(BUILD_WEFT) --example docker_py
	dir=$$(tests/scripts/fetch-docker-py.sh) && \
		$(EXAMPLES)/docker_py "$$dir/venv/bin/python" "$$dir/source" $(if $(PEER),--peer)

discovery: deps ## run real Traefik and Prometheus with Docker's socket through an upgrade of the daemon [FROM=COMMIT]
	$(BUILD_WEFT)
	traefik=$$(tests/scripts/fetch-conda.sh traefik) && old=$(if $(FROM),$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)")) && \
		TRAEFIK=$$traefik PROMETHEUS=$$(command -v prometheus) WEFT_FROM=$$old \
		$(CARGO) test --locked --workspace --test end_to_end docker_socket::real_tools -- --ignored

from-swarm: ## type docs/start/from-swarm.md into a swarm with Traefik under load, there and back
	@deploy/install-deps.sh swarm
	$(BUILD_WEFT)
	traefik=$$(tests/scripts/fetch-conda.sh traefik) && python3 -B tests/from_swarm/check.py $(WEFT) "$$traefik"

## Faults and soak tests

sim: ## simulate whole clusters in one process: SEEDS=200 [SEED=1] [SYNC=1000]
	@RUSTFLAGS="--cfg tokio_unstable" $(CARGO) run --locked -q --profile sim --target-dir $(TARGET_DIR)/sim \
		-p weft-sim -- $(or $(SEEDS),200) $(or $(SEED),1) $(or $(LOG),off) $(SYNC)

chaos: ## soak with faults: [SEED=..] [KILLS=1000] [MINUTES=..] [MANAGERS=3] [FAULTS=kill,stop,cut]; or with sick machines: [SICK=all]
	$(if $(SICK),@deploy/install-deps.sh patroni)
	$(BUILD_WEFT) --example chaos
	$(EXAMPLES)/chaos $(if $(SICK),sick $(addprefix --sicknesses ,$(filter-out all,$(SICK)))) \
		$(if $(SEED),--seed $(SEED)) $(if $(KILLS),--kills $(KILLS)) $(if $(MINUTES),--minutes $(MINUTES)) \
		$(if $(MANAGERS),--managers $(MANAGERS)) $(if $(FAULTS),--faults $(FAULTS)) $(ARGS)

client-failover: deps ## measure connected clients through [CUTS=30] power cuts, and a site through [KILLS=20] crashes without managers
	$(BUILD_WEFT) --example chaos
	$(EXAMPLES)/chaos clients --kills $(or $(CUTS),30)
	$(EXAMPLES)/chaos no-managers --kills $(or $(KILLS),20)

releases: deps ## check stacks under requests after each of [STEPS=500] good, bad and interrupted releases [SEED=..] [STACKS=12] [WEFT_BINARY=..]
	$(BUILD_WEFT) --example chaos
	$(EXAMPLES)/chaos releases $(if $(STEPS),--steps $(STEPS)) $(if $(SEED),--seed $(SEED)) $(if $(STACKS),--stacks $(STACKS))

power-cuts: ## cut the power of their managers [CUTS=10] times under load, and check the history; needs libvirt
	$(if $(CHAOS),,$(BUILD_WEFT) --example chaos)
	$(or $(CHAOS),$(EXAMPLES)/chaos) power-cuts --vagrant deploy/vagrant --kills $(or $(CUTS),10)

calm: ## write for [MINUTES=10] on busy cores and count elections [TASKS=500: while that many tasks start and stop]
	$(BUILD_WEFT) --example chaos
	$(EXAMPLES)/chaos calm --minutes $(or $(MINUTES),10) \
		$(if $(TASKS),--tasks $(TASKS))

keys-soak: ## rotate keys every second for [MINUTES=10] while leaders die and nodes sleep [SEED=..]
	$(BUILD_WEFT) --example chaos
	$(EXAMPLES)/chaos keys --minutes $(or $(MINUTES),10) \
		$(if $(SEED),--seed $(SEED))

http-soak: ## send [REQUESTS=1000000] to HTTP routes, [RATE=1500] per second, while their services and nodes change
	@$(MAKE) bench ONLY=p26 ARGS="--requests $(or $(REQUESTS),1000000) --rate $(or $(RATE),1500)"

nat: deps ## run clusters across clouds, home routers and relays [MACHINES=guests] [ONLY=part of a name] [IDLE=300] [WEFT_BINARY=..]
	$(BUILD_WEFT) --bin weft-rig-init
	kernel=$$(tests/scripts/build-uml-kernel.sh) && WEFT_UML_KERNEL=$$kernel WEFT_MACHINES=$(MACHINES) IDLE=$(IDLE) \
		WEFT_BINARY="$(abspath $(WEFT_BINARY))" $(CARGO) nextest run --workspace --locked --run-ignored all --no-capture \
		-E 'binary(end_to_end) & test(/^[a-z]+::nat::.*$(ONLY)/)'

outages: deps ## stage outages and harmless events, and check every view and message [ONLY=rows or clusters] [WEFT_BINARY=..]
	$(BUILD_WEFT)
	OUTAGES=$(ONLY) WEFT_BINARY="$(abspath $(WEFT_BINARY))" $(IGNORED) outages::

cycles: ## create and remove networks, services and tasks [CYCLES=200] times, and check for leaks
	$(CARGO) build --release --locked --bin weft
	$(BUILD_WEFT) --example chaos
	WEFT_BINARY=$(TARGET_DIR)/release/weft $(EXAMPLES)/chaos cycles --cycles $(or $(CYCLES),200)

fuzz: ## fuzz the parsers of HTTP routing for [MINUTES=10] each [TARGET=labels]
	@command -v cargo-fuzz >/dev/null || $(CARGO) install --locked cargo-fuzz
	for target in $(or $(TARGET),addresses client_hello headers labels responses); do \
		mkdir -p tests/fuzz/corpus/$$target; \
		$(CARGO) fuzz run --fuzz-dir tests/fuzz --sanitizer none $$target tests/fuzz/corpus/$$target \
			tests/fuzz/seeds/$$target -- -dict=tests/fuzz/http.dict \
			-max_total_time=$$(($(or $(MINUTES),10) * 60)) || exit 1; \
	done

## Data

data-model: deps ## check containers' data after each of [STEPS=2000] random steps [SEED=..] [ARGS=--keep-going]
	$(BUILD_WEFT) --example data
	$(EXAMPLES)/data model $(if $(STEPS),--steps $(STEPS)) $(if $(SEED),--seed $(SEED)) \
		$(if $(SERVICES),--services $(SERVICES)) $(ARGS)

data-life: deps ## check every record after each of [STEPS=200] random backups, losses and recoveries [SEED=..] [WEFT_BINARY=..] [ARGS=--keep-going]
	$(BUILD_WEFT) --example data
	$(EXAMPLES)/data life $(if $(STEPS),--steps $(STEPS)) $(if $(SEED),--seed $(SEED)) $(ARGS)

data-life-planners: ## check every record after each of 100,000 random steps on the planners, with simulated nodes
	$(CARGO) test --locked --workspace --lib data_life::no_record -- --ignored --nocapture

volume-chaos: deps ## inject every fault in every phase of volume jobs [ROUNDS=..] [SEED=..] [ONLY=Move,PowerCut] [MACHINES=guests]
	$(BUILD_WEFT) --bin weft-rig-init
	$(if $(filter guests,$(MACHINES)),kernel=$$(tests/scripts/build-uml-kernel.sh) && WEFT_UML_KERNEL=$$kernel) \
		$(if $(MACHINES),WEFT_MACHINES=$(MACHINES)) ROUNDS=$(ROUNDS) SEED=$(SEED) ONLY=$(ONLY) \
		$(IGNORED) volume_jobs::faults::every_fault_in_every_phase

postgres-trial: deps ## put PostgreSQL under load through updates and power cuts, and check every row
	$(BUILD_WEFT) --example data
	$(EXAMPLES)/data postgres $(ARGS)

postgres-move: deps ## move PostgreSQL under load [MOVES=20] times, and check every row [SCALE=68: 1 GB] [WEFT_BINARY=..]
	$(BUILD_WEFT)
	MOVES=$(MOVES) SCALE=$(SCALE) WEFT_BINARY="$(abspath $(WEFT_BINARY))" $(IGNORED) volume_trials::postgres_moves

bucket-restore: deps ## destroy a cluster with a database, and restore it from an S3 server [WEFT_BINARY=..]
	$(BUILD_WEFT)
	weed=$$(tests/scripts/fetch-conda.sh weed) && WEED=$$weed WEFT_BINARY="$(abspath $(WEFT_BINARY))" \
		$(IGNORED) volume_trials::a_destroyed_cluster

## Speed and size

BUILD_BENCH = $(if $(PGO),CARGO="$(CARGO)" deploy/release/build-pgo.sh,$(CARGO) build --release --locked --bin weft --bin weft-bench --bin weft-rig-init)
WITH_ETCD := etcd=$$(tests/scripts/fetch-engine.sh etcd) && PATH="$$etcd:$$PATH" &&
WITH_NOMAD := nomad=$$(tests/scripts/fetch-conda.sh nomad) && PATH="$$PATH:$${nomad%/*}" &&
# Not empty if ONLY selects one of these metrics.
selects = $(if $(ONLY),$(filter $(1),$(subst P,p,$(subst $(comma), ,$(ONLY)))),all)

.PHONY: figures
figures: ## measure what docs/reference/performance.md lacks for this build, then write it and the README's figures [ONLY=p1,p32: these, anew] [PGO=1]
	@deploy/install-deps.sh bench
	$(BUILD_BENCH)
	@commit=$$(git describe --always --dirty) && $(WITH_ETCD) $(WITH_NOMAD) \
		$(RELEASE)/weft-bench $(ONLY) --figures "$$commit$(if $(PGO), with PGO)" --out $(TARGET_DIR)/figures

bench: ## benchmark against etcd, Nomad, Swarm mode and hand-built networks: ONLY=p1,p6 ROUNDS=3 ARGS=--quick [PGO=1] [FROM=COMMIT: beside its binary]
	@deploy/install-deps.sh bench
	$(BUILD_BENCH)
	@old=$(if $(FROM),$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)" release)) && \
		$(if $(call selects,p1 p2 p3 p4 p6 p18 p19),$(WITH_ETCD)) $(if $(call selects,p32),$(WITH_NOMAD)) \
		$(if $(call selects,p13),WEFT_UML_KERNEL=$$(tests/scripts/build-uml-kernel.sh)) $(RELEASE)/weft-bench $(ONLY) \
		$(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(FROM),--builds "$$old") $(ARGS)

cost: ## count the instructions of one write, one placement and one endpoint change, against their budgets
	@deploy/install-deps.sh bench
	$(CARGO) build --release --locked --bin weft --bin weft-bench --bin weft-rig-init
	@$(TARGET_DIR)/release/weft-bench --cost

scale: ## measure three managers with [NODES=200,2000] simulated agents, [TASKS=30] each [INGRESS=number of ingress nodes]
	@$(MAKE) bench ONLY=p28 ARGS="--fleet $(or $(NODES),200$(comma)2000) $(if $(TASKS),--tasks-per-node $(TASKS)) $(if $(INGRESS),--ingress-nodes $(INGRESS)) $(ARGS)"

overload: ## flood three managers while [NODES=200] simulated agents return, and check that they only slow down
	@$(MAKE) bench ONLY=p31 ARGS="$(if $(NODES),--fleet $(NODES)) $(ARGS)"

failover: ## kill the leader [KILLS=100] times and time the next write
	$(CARGO) build --release --locked --bin weft
	$(BUILD_WEFT) --example chaos
	WEFT_BINARY=$(TARGET_DIR)/release/weft $(EXAMPLES)/chaos failover --kills $(or $(KILLS),100)

full-node: ## run [TASKS=1000] on one node with default settings, and reach every one
	$(CARGO) build --release --locked --bin weft
	$(BUILD_WEFT) --example full_node
	$(EXAMPLES)/full_node "$(TARGET_DIR)/release/weft" $(or $(TASKS),1000)

large-image: deps ## push 2 GB to three managers, and check that none holds an election or grows
	$(BUILD_WEFT)
	$(IGNORED) stored_images::breaks::a_push_of_two

log-search: deps ## search 1 GB of logs, and print the time beside grep's, and the memory
	$(BUILD_WEFT)
	$(IGNORED) logs::a_gigabyte

log-shipping: deps ## ship the output of tasks with examples/log-shipping
	$(BUILD_WEFT)
	$(IGNORED) logs::the_example_ships

large-run: deps ## pass 1 GB through weft run in both directions, and check hashes and memory
	$(BUILD_WEFT)
	$(IGNORED) run::a_gigabyte

million-files: ## copy [FILES=1000000] tiny files twice, in less than 200 MB of memory
	$(BUILD_WEFT) --example million_files
	$(EXAMPLES)/million_files $(FILES)
