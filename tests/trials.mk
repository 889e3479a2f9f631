# The benchmarks, soak tests and trials that `make test-all` leaves out. `make trials` lists them, and README.md in this
# directory describes them and their parameters.

EXAMPLES := $(TARGET_DIR)/debug/examples
IGNORED := $(CARGO) test --locked --workspace --test end_to_end -- --ignored --nocapture
BUILD_OPTIMIZED := $(CARGO) build --release --locked --bin weft
BINARY = WEFT_BINARY="$(abspath $(WEFT_BINARY))"
OLD_WEFT = $$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)")
RANDOM_STEPS = $(call option,steps,STEPS) $(call option,seed,SEED)
comma := ,
# $(call option,seed,SEED) is `--seed 7` with SEED=7, and empty without it.
option = $(if $($(2)),--$(1) $($(2)))
# `make TARGET TRIAL=NAME` runs the command in the variable TARGET.NAME. Make expands a whole recipe before it runs the
# first line, so a wrong name fails before anything is built.
trial = $(or $($@.$(TRIAL)),$(error make $@ needs TRIAL= with one of: $(names)))
names = $(sort $(patsubst $@.%,%,$(filter $@.%,$(.VARIABLES))))
# $(call for,NAMES,TEXT) is TEXT if TRIAL is one of NAMES.
for = $(if $(filter $(1),$(TRIAL)),$(2))
# The end-to-end tests of networking, except one that keeps four machines busy with certificates, keys and packet
# captures: guests on one machine are too slow for it.
GUESTS := binary(end_to_end) & test(/^[a-z]+::(services|encryption|balancers|explain|doctor|drift)::/) \
	- test(requests_stay_encrypted)

.PHONY: release-check test-stalled guests engines console check-deploy arm64 emulated first-evening upgrade \
	applications vpn-judge move-in verdicts stacks compose-judge traefik-judge swarm-judge swarm-tools docker-py discovery from-swarm log-shipping \
	schedules sim chaos soak releases nat outages fuzz data figures bench cost large

## Before a release

release-check: ## run what a release needs beyond CI, with upgrades from the release of FROM=COMMIT
	@[ -n "$(FROM)" ] || { echo 'release-check: name the commit of the last release, as in FROM=8f1d00e2' >&2; exit 2; }
	$(MAKE) --keep-going test-all guests engines console check-deploy sim upgrade data first-evening cost \
		applications vpn-judge emulated TRIAL=upgrade
	$(MAKE) vpn-judge MACHINES=guests
	$(MAKE) chaos KILLS=200
	$(MAKE) chaos SICK=all MINUTES=60

# `$(MAKE)` would stall the machine even with --dry-run.
test-stalled: ## run `make test-all` while the machine stalls for a second every 10 to 30 seconds
	tests/scripts/stall.sh $(MAKE_COMMAND) --no-print-directory test-all

guests: deps ## run the end-to-end tests of networking in virtual machines
	@WEFT_UML_KERNEL=$$(tests/scripts/build-uml-kernel.sh) WEFT_MACHINES=guests \
		$(CARGO) nextest run --workspace --locked -E '$(GUESTS)'

engines: deps ## run the container tests on current versions of Docker and Podman [ENGINE=podman] [ONLY=regex]
	$(BUILD_WEFT)
	@CARGO="$(CARGO)" tests/scripts/test-engines.sh $(ENGINE)

console: deps ## use every page and action of the console in Chromium, on a cluster [ONLY=names, or speed] [SCREENSHOTS=dir] [WEFT_BINARY=..]
	$(if $(WEFT_BINARY),,$(BUILD_WEFT))
	$(BINARY) $(CARGO) test --locked --workspace --test end_to_end console_browser::every -- --ignored --nocapture

check-deploy: ## install the checkers of Ansible, cloud-init and Vagrant, and run them on deploy/
	@tests/scripts/check-deploy.sh

arm64: deps ## join an emulated arm64 machine with the package to a cluster [WEFT_ARM64=an existing static binary]
	$(BUILD_WEFT)
	@CARGO="$(CARGO)" deploy/release/dist.sh target/dist-arm64 arm64
	guest=$$(tests/scripts/build-arm64-guest.sh) && ARM64_GUEST=$$guest ARM64_RELEASE="$(CURDIR)/target/dist-arm64" \
		$(CARGO) test --locked --workspace --test end_to_end encryption::arm64 -- --ignored --nocapture

emulated: ## try `make up`, power cuts and `make install` on Debian 13, without hardware virtualization [SUITE=trixie] [STEPS=..] [PACKAGE=..]
	$(BUILD_WEFT) --example chaos
	CARGO="$(CARGO)" tests/vagrant/run.sh $(EXAMPLES)/chaos "$(PACKAGE)"

first-evening: deps ## set up three fresh Debian guests over SSH and deploy a folder; with [FROM=COMMIT] also upgrade them from its binary [WEFT_BINARY=..]
	$(BUILD_WEFT) --bin weft-rig-init
	tests/scripts/build-uml-kernel.sh >/dev/null && tests/scripts/build-debian-guest.sh --fresh >/dev/null
	old=$(if $(FROM),$(OLD_WEFT)) && \
		WEFT_OLD_BINARY=$$old WEFT_BINARY=$(abspath $(WEFT_BINARY)) $(CARGO) test --locked --workspace --test end_to_end \
		ssh::first_evening::$(if $(FROM),,two_commands) -- --ignored --nocapture --test-threads 1

upgrade: deps ## upgrade a cluster under load, node by node, from the binary of FROM=COMMIT [ARGS=--workers-first]
	$(BUILD_WEFT) --example chaos
	old=$(OLD_WEFT) && $(EXAMPLES)/chaos upgrade --from "$$old" $(ARGS)

## Against real peers

applications: ## run real applications under Docker Compose and on Weft [ONLY=names] [SIDE=compose|weft] [CPUS=0.2] [ENGINE=docker-sid] [WEFT_BINARY=..]
	@deploy/install-deps.sh applications
	$(BUILD_WEFT) --example applications
	ENGINE=$(ENGINE) $(BINARY) tests/scripts/test-applications.sh $(EXAMPLES)/applications \
		--logs $(TARGET_DIR)/applications $(call option,only,ONLY) $(call option,side,SIDE) $(call option,cpus,CPUS) $(ARGS)

vpn-judge: ## compare the connections of VPN clients and servers with those under Docker [ONLY=names] [MACHINES=guests] [RECORD=1] [WEFT_BINARY=..]
	@deploy/install-deps.sh applications
	$(BUILD_WEFT) --example vpn_judge --bin weft-rig-init
	$(if $(filter guests,$(MACHINES)),tests/scripts/build-uml-kernel.sh >/dev/null)
	ENGINE=$(ENGINE) WEFT_MACHINES=$(MACHINES) $(BINARY) tests/scripts/test-applications.sh $(EXAMPLES)/vpn_judge \
		$(call option,only,ONLY) $(if $(RECORD),--record)

move-in: ## move running applications from Docker Compose to Weft while a client writes [ONLY=names] [SCENARIO=reboot|kills|failure] [ENGINE=docker-sid] [WEFT_BINARY=..]
	@deploy/install-deps.sh applications
	$(BUILD_WEFT) --example move_in
	ENGINE=$(ENGINE) $(BINARY) tests/scripts/test-applications.sh $(EXAMPLES)/move_in \
		--logs $(TARGET_DIR)/move-in $(call option,only,ONLY) $(call option,scenario,SCENARIO)

verdicts: ## deploy good and bad releases of real applications, and check their verdicts [ONLY=names] [WITHOUT=disturbances] [WEFT_BINARY=..]
	@deploy/install-deps.sh applications
	$(BUILD_WEFT) --example verdicts
	$(BINARY) $(EXAMPLES)/verdicts --logs $(TARGET_DIR)/verdicts $(call option,only,ONLY) $(call option,without,WITHOUT) $(ARGS)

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

SWARM_JUDGE = PYTHONPATH=tests/from_swarm python3 -B tests/swarm_judge
swarm-judge: ## compare Docker's API with Swarm mode, and record its answers [SEED=..] [CASES=..]: only compare [WEFT_BINARY=..]
	@deploy/install-deps.sh swarm
	$(if $(WEFT_BINARY),,$(BUILD_WEFT))
	$(SWARM_JUDGE)/judge.py ask $(or $(WEFT_BINARY),$(WEFT)) $(if $(SEED)$(CASES),$(or $(SEED),1) $(CASES))

swarm-tools: ## run OpenTofu, Ansible and a pipeline on Swarm mode and on Weft [WEFT_BINARY=..]
	@deploy/install-deps.sh swarm
	$(if $(WEFT_BINARY),,$(BUILD_WEFT))
	tools=$$(tests/scripts/fetch-swarm-tools.sh) && $(SWARM_JUDGE)/tools.py $(or $(WEFT_BINARY),$(WEFT)) "$$tools"

discovery: deps ## run real Traefik and Prometheus with Docker's socket through an upgrade of the daemon [FROM=COMMIT]
	$(BUILD_WEFT)
	traefik=$$(tests/scripts/fetch-conda.sh traefik) && old=$(if $(FROM),$(OLD_WEFT)) && \
		TRAEFIK=$$traefik PROMETHEUS=$$(command -v prometheus) WEFT_FROM=$$old \
		$(CARGO) test --locked --workspace --test end_to_end docker_socket::real_tools -- --ignored

from-swarm: ## type docs/start/from-swarm.md into a swarm with Traefik under load, there and back
	@deploy/install-deps.sh swarm
	$(BUILD_WEFT)
	traefik=$$(tests/scripts/fetch-conda.sh traefik) && python3 -B tests/from_swarm/check.py $(WEFT) "$$traefik"

log-shipping: deps ## ship the output of tasks with examples/log-shipping
	$(BUILD_WEFT)
	$(IGNORED) logs::the_example_ships

## Faults and soak tests

schedules: ## compare a year of scheduled runs in five time zones with cronsim's [RECORD=1 records those anew, with pip]
ifdef RECORD
	python3 -m venv $(TARGET_DIR)/cronsim
	$(TARGET_DIR)/cronsim/bin/pip install --quiet --upgrade cronsim tzdata
	$(TARGET_DIR)/cronsim/bin/python tests/scripts/record-cron-times.py >manager/core/src/orchestrator/tests/cron_times.txt
endif
	$(CARGO) test --locked -p weft-core --lib orchestrator::tests::calendar -- --include-ignored

sim: ## simulate whole clusters in one process: SEEDS=200 [SEED=1] [SYNC=1000]
	@RUSTFLAGS="--cfg tokio_unstable" $(CARGO) run --locked -q --profile sim --target-dir $(TARGET_DIR)/sim \
		-p weft-sim -- $(or $(SEEDS),200) $(or $(SEED),1) $(or $(LOG),off) $(SYNC)

chaos: ## soak with faults: [SEED=..] [KILLS=1000] [MINUTES=..] [MANAGERS=3] [FAULTS=kill,stop,cut]; or with sick machines: [SICK=all]; or with blackouts and restored disks: [BLACKOUTS=30]
	$(if $(BLACKOUTS),@deploy/install-deps.sh)
	$(if $(SICK),@deploy/install-deps.sh patroni)
	$(BUILD_WEFT) --example chaos
	$(EXAMPLES)/chaos $(if $(SICK),sick $(addprefix --sicknesses ,$(filter-out all,$(SICK)))) \
		$(if $(BLACKOUTS),blackouts --kills $(BLACKOUTS)) \
		$(call option,seed,SEED) $(call option,kills,KILLS) $(call option,minutes,MINUTES) \
		$(call option,managers,MANAGERS) $(call option,faults,FAULTS) $(ARGS)

soak.calm = $(EXAMPLES)/chaos calm --minutes $(or $(MINUTES),10) $(call option,tasks,TASKS)
soak.clients = $(EXAMPLES)/chaos clients --kills $(or $(CUTS),30) && $(EXAMPLES)/chaos no-managers --kills $(or $(KILLS),20)
soak.cycles = WEFT_BINARY=$(TARGET_DIR)/release/weft $(EXAMPLES)/chaos cycles --cycles $(or $(CYCLES),200)
soak.failover = WEFT_BINARY=$(TARGET_DIR)/release/weft $(EXAMPLES)/chaos failover --kills $(or $(KILLS),100)
soak.keys = $(EXAMPLES)/chaos keys --minutes $(or $(MINUTES),10) $(call option,seed,SEED)
soak.power-cuts = $(or $(CHAOS),$(EXAMPLES)/chaos) power-cuts --vagrant deploy/vagrant --kills $(or $(CUTS),10)
soak: ## repeat one kind of fault or load: TRIAL=calm|clients|cycles|failover|keys|power-cuts
	$(call for,clients,@deploy/install-deps.sh)
	$(call for,cycles failover,$(BUILD_OPTIMIZED))
	$(if $(call for,power-cuts,$(CHAOS)),,$(BUILD_WEFT) --example chaos)
	$(trial)

releases: deps ## check stacks under requests after each of [STEPS=500] good, bad and interrupted releases [SEED=..] [STACKS=12] [WEFT_BINARY=..]
	$(BUILD_WEFT) --example chaos
	$(EXAMPLES)/chaos releases $(RANDOM_STEPS) $(call option,stacks,STACKS)

nat: deps ## run clusters across clouds, home routers and relays [MACHINES=guests] [ONLY=part of a name] [IDLE=300] [WEFT_BINARY=..]
	$(BUILD_WEFT) --bin weft-rig-init
	kernel=$$(tests/scripts/build-uml-kernel.sh) && WEFT_UML_KERNEL=$$kernel WEFT_MACHINES=$(MACHINES) IDLE=$(IDLE) \
		$(BINARY) $(CARGO) nextest run --workspace --locked --run-ignored all --no-capture \
		-E 'binary(end_to_end) & test(/^[a-z]+::nat::.*$(ONLY)/)'

outages: deps ## stage outages and harmless events, and check every view and message [ONLY=rows or clusters] [WEFT_BINARY=..]
	$(BUILD_WEFT)
	OUTAGES=$(ONLY) $(BINARY) $(IGNORED) outages::

fuzz: ## fuzz the parsers of HTTP routing for [MINUTES=10] each [TARGET=labels]
	@command -v cargo-fuzz >/dev/null || $(CARGO) install --locked cargo-fuzz
	for target in $(or $(TARGET),addresses client_hello headers labels responses); do \
		mkdir -p tests/fuzz/corpus/$$target; \
		$(CARGO) fuzz run --fuzz-dir tests/fuzz --sanitizer none $$target tests/fuzz/corpus/$$target \
			tests/fuzz/seeds/$$target -- -dict=tests/fuzz/http.dict \
			-max_total_time=$$(($(or $(MINUTES),10) * 60)) || exit 1; \
	done

## Data

data.bucket-restore = weed=$$(tests/scripts/fetch-conda.sh weed) && WEED=$$weed $(BINARY) $(IGNORED) volume_trials::a_destroyed_cluster
data.life = $(EXAMPLES)/data life $(RANDOM_STEPS) $(ARGS)
data.model = $(EXAMPLES)/data model $(RANDOM_STEPS) $(call option,services,SERVICES) $(ARGS)
data.planners = $(CARGO) test --locked --no-default-features --lib -p weft-features -p weft-commands \
	-- tests::seeds tests::versions --ignored --nocapture
data.compose-volumes = compose=$$(tests/scripts/fetch-conda.sh docker-compose) && \
	COMPOSE=$$compose SEED=$(SEED) STEPS=$(STEPS) $(BINARY) $(IGNORED) volume_jobs::compose_judge
data.postgres = $(EXAMPLES)/data postgres $(ARGS)
data.postgres-move = MOVES=$(MOVES) SCALE=$(SCALE) $(BINARY) $(IGNORED) volume_trials::postgres_moves
data.upgrade = old=$(OLD_WEFT) && $(EXAMPLES)/data upgrade --from "$$old" $(ARGS)
data.volume-faults = $(if $(filter guests,$(MACHINES)),kernel=$$(tests/scripts/build-uml-kernel.sh) && WEFT_UML_KERNEL=$$kernel) \
	$(if $(MACHINES),WEFT_MACHINES=$(MACHINES)) ROUNDS=$(ROUNDS) SEED=$(SEED) ONLY=$(ONLY) \
	$(IGNORED) volume_jobs::faults::every_fault_in_every_phase
data: ## check that no data is lost: TRIAL=bucket-restore|compose-volumes|life|model|planners|postgres|postgres-move|upgrade|volume-faults
ifneq ($(TRIAL),planners)
	@deploy/install-deps.sh
	$(call for,upgrade,@deploy/install-deps.sh applications)
	$(BUILD_WEFT) $(call for,life model postgres upgrade,--example data) $(call for,volume-faults,--bin weft-rig-init)
endif
	$(trial)

## Speed and size

BUILD_BENCH = $(if $(PGO),CARGO="$(CARGO)" deploy/release/build-pgo.sh,$(BUILD_OPTIMIZED) --bin weft-bench --bin weft-rig-init)
WITH_ETCD := etcd=$$(tests/scripts/fetch-engine.sh etcd) && PATH="$$etcd:$$PATH" &&
WITH_NOMAD := nomad=$$(tests/scripts/fetch-conda.sh nomad) && PATH="$$PATH:$${nomad%/*}" &&
# Not empty if ONLY selects one of these metrics.
selects = $(if $(ONLY),$(filter $(1),$(metrics)),all)
metrics = $(subst P,p,$(subst $(comma), ,$(ONLY)))

figures: ## measure what docs/reference/performance.md lacks for this build, then write it and the README's figures [ONLY=p1,p32: these, anew] [PGO=1]
	@deploy/install-deps.sh bench
	$(BUILD_BENCH)
	@commit=$$(git describe --always --dirty) && $(WITH_ETCD) $(WITH_NOMAD) WEFT_UML_KERNEL=$$(tests/scripts/build-uml-kernel.sh) \
		$(RELEASE)/weft-bench $(ONLY) --figures "$$commit$(if $(PGO), with PGO)" --out $(TARGET_DIR)/figures

bench.directories = p34
bench.http-soak = p26 --requests $(or $(REQUESTS),1000000) --rate $(or $(RATE),1500)
bench.overload = p31 $(call option,fleet,NODES)
bench.scale = p28 --fleet $(or $(NODES),200$(comma)2000) $(call option,tasks-per-node,TASKS) $(call option,ingress-nodes,INGRESS)
# weft-bench checks the numbers of metrics itself.
benchmarks = $(or $(bench.$(ONLY)),$(if $(filter-out p%,$(metrics)), \
	$(error make bench needs ONLY= with metrics such as p1$(comma)p6 or with one of: $(names)),$(ONLY)))
bench: ## benchmark against etcd, Nomad, Swarm mode and hand-built networks: ONLY=p1,p6|directories|http-soak|overload|scale ROUNDS=3 ARGS=--quick [PGO=1] [FROM=COMMIT: beside its binary]
	@deploy/install-deps.sh bench
	$(BUILD_BENCH)
	@old=$(if $(FROM),$$(CARGO="$(CARGO)" tests/scripts/build-commit.sh "$(FROM)" release)) && \
		$(if $(call selects,p1 p2 p3 p4 p6 p18 p19),$(WITH_ETCD)) $(if $(call selects,p32),$(WITH_NOMAD)) \
		$(if $(call selects,p13 p33),WEFT_UML_KERNEL=$$(tests/scripts/build-uml-kernel.sh)) $(RELEASE)/weft-bench $(benchmarks) \
		$(call option,rounds,ROUNDS) $(if $(FROM),--builds "$$old") $(ARGS)

cost: ## count the instructions of single changes, and the wake-ups at rest, against their budgets
	@deploy/install-deps.sh bench
	$(BUILD_OPTIMIZED) --bin weft-bench --bin weft-rig-init
	@$(TARGET_DIR)/release/weft-bench --cost

large.files = $(EXAMPLES)/million_files $(FILES)
large.image = $(IGNORED) stored_images::breaks::a_push_of_two
large.logs = $(IGNORED) logs::a_gigabyte
large.node = $(EXAMPLES)/full_node "$(TARGET_DIR)/release/weft" $(or $(TASKS),1000)
large.release = $(EXAMPLES)/large_release "$(or $(WEFT_BINARY),$(TARGET_DIR)/release/weft)"
large.run = $(IGNORED) run::a_gigabyte
large: ## try a large input: TRIAL=files|image|logs|node|release|run
	$(call for,image logs run,@deploy/install-deps.sh)
	$(call for,node $(if $(WEFT_BINARY),,release),$(BUILD_OPTIMIZED))
	$(BUILD_WEFT) $(call for,files,--example million_files) $(call for,node,--example full_node) \
		$(call for,release,--example large_release)
	$(trial)
