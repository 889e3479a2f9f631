# Weft's tasks. `make` alone lists them.

CARGO ?= cargo
WEFT := target/release/weft
PROFILE := $(if $(CI),ci,default)
# Where `make bench` and `make package` find the programs that they build.
RELEASE := $(if $(PGO),target/pgo/release,target/release)
# Stable rustfmt takes this option only on its command line.
FMT := $(CARGO) fmt --all -- --config imports_granularity=Module
export PATH := $(PATH):$(HOME)/.cargo/bin:/usr/sbin:/sbin

# What packets, names and connections go through, from a user's side; without one that keeps four machines
# busy with certificates, keys and captures, for which guests on one machine are too slow.
GUESTS := binary(end_to_end) & test(/^(services|encryption|balancers|explain|doctor|drift)::/) \
	- test(requests_go_on_unreadable)

.DEFAULT_GOAL := help
.PHONY: help deps demo demo-down demo-status package test verify fix bench sim chaos failover calm keys-soak http-soak fuzz cycles upgrade guests stacks console up check-deploy

help: ## this list
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' $(MAKEFILE_LIST) | expand -t 14

deps: ## install what is missing on this machine (Debian packages, cargo-nextest)
	@deploy/install-deps.sh

demo: ## install, build, and start a five-node cluster on this machine
	@deploy/install-deps.sh demo
	$(CARGO) build --release --locked --bin weft
	@$(WEFT) demo up

demo-status: ## how the demo is doing
	@$(WEFT) demo status

demo-down: ## remove every trace of the demo
	@[ -x $(WEFT) ] || $(CARGO) build --release --locked --bin weft
	@$(WEFT) demo down

package: ## build the Debian package, in target/package [WEFT_BINARY=a binary that is there] [PGO=1: a faster one]
	@deploy/install-deps.sh $(if $(PGO),bench,package)
	$(if $(WEFT_BINARY),,$(if $(PGO),@CARGO="$(CARGO)" deploy/build-pgo.sh,$(CARGO) build --release --locked --bin weft))
	@deploy/package.sh $(or $(WEFT_BINARY),$(RELEASE)/weft) target/package

up: package ## five virtual machines with Debian, by Vagrant and Ansible
	@command -v vagrant >/dev/null && command -v ansible-playbook >/dev/null || \
		{ echo "make up needs Vagrant with a provider, and Ansible: apt install vagrant ansible-core"; exit 1; }
	cd deploy/vagrant && vagrant up

check-deploy: ## install the checkers of Ansible, cloud-init and Vagrant, and run them on deploy/
	@deploy/check-deploy.sh

test: deps ## install, build and run every test; counts per ring at the end
	@PROFILE=$(PROFILE) CARGO="$(CARGO)" deploy/test.sh

guests: deps ## the end-to-end tests of networks in virtual machines
	@WEFT_UML_KERNEL=$$(deploy/build-uml-kernel.sh) WEFT_MACHINES=guests \
		$(CARGO) nextest run --workspace --locked --profile $(PROFILE) -E '$(GUESTS)'

stacks: ## which stack files can be deployed, and why not the others [STACKS=folder] [DEPLOY=1: on a cluster]
ifdef DEPLOY
	@deploy/install-deps.sh
	$(CARGO) build --locked --bin weft
	@$(CARGO) run --locked -q -p weft-tests --example stacks -- $(or $(STACKS),client/stack/tests/files)
else
	@[ -x $(WEFT) ] || $(CARGO) build --release --locked --bin weft
	@$(WEFT) stack config --check $(or $(STACKS),client/stack/tests/files) || [ $$? = 1 ]
endif

console: ## test the console's page in Chromium
	@deploy/install-deps.sh browser
	$(CARGO) test --locked --profile ci -p weft-console -- --ignored

verify: ## read-only checks: format, lints, architecture rules, licences
	$(FMT) --check
	@# Where the tests were built with lints, as in CI, only what is left is done.
	$(if $(LINTED),,$(CARGO) clippy --workspace --all-targets --locked -- -D warnings)
	$(if $(LINTED),,$(CARGO) test --locked -q --workspace --test architecture)
	@if $(CARGO) deny --version >/dev/null 2>&1; then \
		$(CARGO) deny --all-features check licenses bans sources; \
	else echo "verify: cargo-deny is not installed, licences were not checked (cargo install --locked cargo-deny)"; fi

fix: ## write what verify would complain about and a tool can change
	$(FMT)
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged

bench: ## measure beside etcd, Swarm mode and networks by hand: ONLY=p1,p6 ROUNDS=3 ARGS=--quick [PGO=1]
	@deploy/install-deps.sh bench
	$(if $(PGO),@CARGO="$(CARGO)" deploy/build-pgo.sh,$(CARGO) build --release --locked --bin weft --bin weft-bench --bin weft-rig-init)
	@WEFT_UML_KERNEL=$$(deploy/build-uml-kernel.sh) $(RELEASE)/weft-bench $(ONLY) $(if $(ROUNDS),--rounds $(ROUNDS)) $(ARGS)

sim: ## simulate whole clusters in one process: SEEDS=200 [SEED=1] [SYNC=1000]
	@RUSTFLAGS="--cfg tokio_unstable" $(CARGO) run --locked -q --profile sim --target-dir target/sim \
		-p weft-sim -- $(or $(SEEDS),200) $(or $(SEED),1) $(or $(LOG),off) $(SYNC)

chaos: ## soak with faults: [SEED=..] [KILLS=1000] [MINUTES=..] [MANAGERS=3] [FAULTS=kill,stop,cut]
	$(CARGO) build --locked --bin weft
	$(CARGO) run --locked -q -p weft-chaos --example chaos -- $(if $(SEED),--seed $(SEED)) \
		$(if $(KILLS),--kills $(KILLS)) $(if $(MINUTES),--minutes $(MINUTES)) \
		$(if $(MANAGERS),--managers $(MANAGERS)) $(if $(FAULTS),--faults $(FAULTS))

failover: ## kill the leader [KILLS=100] times and time the next write
	$(CARGO) build --release --locked --bin weft
	$(CARGO) run --release --locked -q -p weft-chaos --example chaos -- failover --kills $(or $(KILLS),100)

calm: ## write for [MINUTES=10] on busy cores and count elections [TASKS=500: while as many start and end]
	$(CARGO) build --locked --bin weft
	$(CARGO) run --locked -q -p weft-chaos --example chaos -- calm --minutes $(or $(MINUTES),10) \
		$(if $(TASKS),--tasks $(TASKS))

http-soak: ## send [REQUESTS=1000000] to HTTP routes, [RATE=1500] a second, while all behind them changes
	@$(MAKE) bench ONLY=p26 ARGS="--requests $(or $(REQUESTS),1000000) --rate $(or $(RATE),1500)"

fuzz: ## look for [MINUTES=10] for input that breaks what HTTP routing reads [TARGET=labels]
	@command -v cargo-fuzz >/dev/null || $(CARGO) install --locked cargo-fuzz
	for target in $(or $(TARGET),addresses client_hello headers labels responses); do \
		mkdir -p tests/fuzz/corpus/$$target; \
		$(CARGO) fuzz run --fuzz-dir tests/fuzz --sanitizer none $$target tests/fuzz/corpus/$$target \
			tests/fuzz/seeds/$$target -- -dict=tests/fuzz/http.dict \
			-max_total_time=$$(($(or $(MINUTES),10) * 60)) || exit 1; \
	done

cycles: ## make and remove networks, services and tasks [CYCLES=200] times, and compare what is left
	$(CARGO) build --release --locked --bin weft
	$(CARGO) run --release --locked -q -p weft-chaos --example chaos -- cycles --cycles $(or $(CYCLES),200)

upgrade: ## upgrade a cluster under load, node by node, from the program of FROM=COMMIT [ARGS=--workers-first]
	$(CARGO) build --locked --bin weft
	old=$$(CARGO="$(CARGO)" deploy/build-commit.sh "$(FROM)") && \
		$(CARGO) run --locked -q -p weft-chaos --example chaos -- upgrade --from "$$old" $(ARGS)

keys-soak: ## change keys every second for [MINUTES=10] while leaders die and nodes sleep [SEED=..]
	$(CARGO) build --locked --bin weft
	$(CARGO) run --locked -q -p weft-chaos --example chaos -- keys --minutes $(or $(MINUTES),10) \
		$(if $(SEED),--seed $(SEED))
