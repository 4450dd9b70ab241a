# `make` lists what can be made. The demo and the lab tests need root: they run hosts of their own, in namespaces on this machine.
SHELL := /bin/bash
# With sudo, root uses the user's toolchain, unless it has one of its own.
ifneq ($(SUDO_USER),)
ifeq ($(wildcard $(or $(CARGO_HOME),$(HOME)/.cargo)/bin/cargo),)
USER_HOME := $(shell getent passwd '$(SUDO_USER)' | cut -d: -f6)
export RUSTUP_HOME ?= $(USER_HOME)/.rustup
# Root's downloads stay in its own home.
export PATH := $(PATH):$(USER_HOME)/.cargo/bin
endif
endif
# rustup puts cargo where not every shell looks.
export PATH := $(or $(CARGO_HOME),$(HOME)/.cargo)/bin:$(PATH)

.PHONY: help demo demo-down lab-images test-needs test-build test test-full test-kubeadm bench-limits bench-lab official-releases faults compat machines manual soak fuzz bench build docs release lint deny clean

ROOT = [ "$$(id -u)" = 0 ] || { echo "make $@ needs root for the lab's hosts; \`cargo test\` runs all that needs none" >&2; exit 1; }

BUILD_RUNNER = cargo test --locked --no-run --message-format json-render-diagnostics --test runner
# For long runs of the simulation, as in tests/runner/programs.rs.
OPTIMIZED = $(foreach crate,etcd-ha-diagnosis etcd-ha-model etcd-ha-operations etcd-ha-sim,\
  --config profile.test.package.$(crate).opt-level=2 --config profile.test.package.$(crate).debug-assertions=false)

help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-17s %s\n", $$1, $$2 }' Makefile

demo: ## three hosts on this machine, and a real etcd cluster deployed to them (root)
	@tests/lab/demo up

demo-down: ## remove the demo's hosts, cluster and certificates (root)
	@tests/lab/demo down

lab-images:
	@[ "$$(id -u)" != 0 ] || { { tests/lab/lab rootfs && tests/lab/lab rootfs clients && tests/lab/lab rootfs firewalls && \
	  tests/lab/lab releases; } >/dev/null && echo "the lab runs etcd $$(tests/lab/releases --default)"; }

test-needs:
	@# The runner reports what it has to leave out for lack of these.
	-@tests/lab/install-needs lab build test

test-build: test-needs
	@# The lab's images are made during the build, which leaves a core idle at times.
	@[ "$(ONLY)" = hermetic ] || $(MAKE) --silent lab-images >/dev/null & \
	  trap wait EXIT; $(BUILD_RUNNER) $(if $(filter lab,$(ONLY)),--test lab,--tests) >/dev/null

test: export PROPTEST_RNG_SEED ?= 1
test: $(if $(T),test-needs,test-build) ## the quick tier, or the tests of any tier with T=NAME in their names; lab tests need root
	@built=$$($(BUILD_RUNNER)) && "$$(sed -n '/"name":"runner"/s/.*"executable":"\([^"]*\)".*/\1/p' <<<"$$built")" $(T)

test-full: ## all tests that any machine can run; PART=2/4 runs a quarter, RUN=continue the rest, RUN=failed the failed ones (root)
	@$(ROOT)
	@tests/lab/install-needs build
	@# Beside running labs, its build would outlast a test's deadline.
	@tests/lab/programs s3s-fs >/dev/null
	@$(MAKE) --no-print-directory test TIER=full

test-kubeadm: ## the tests with real kubeadm and kubelets (root, cgroups v1)
	@$(ROOT)
	@$(MAKE) --no-print-directory test TIER=kubeadm ONLY=lab

bench-limits: ## the tests with time limits, one at a time and with those limits; for an idle machine (root)
	@$(ROOT)
	@$(MAKE) --no-print-directory test TIER=limits

bench-lab: ## `maintain` and `repair` beside the steps by hand; for an idle machine (root)
	@$(ROOT)
	@tests/lab/install-needs lab build test
	ETCD_HA_LAB=1 LAB_DATABASE_MIB=1024 cargo test --locked --test lab maintain::benchmark -- --nocapture
	ETCD_HA_LAB=1 cargo test --locked --test lab repair::benchmark -- --ignored --nocapture

official-releases: ## etcd's newest releases into target/releases, for `LAB_RELEASES=target/releases make test`
	tests/lab/official-releases target/releases

faults: ## every fault of the catalogue on lab hosts, and target/faults.md, the table of what came of it (root)
	@$(ROOT)
	@tests/lab/install-needs lab build test
	@mkdir -p target
	ETCD_HA_LAB=1 ETCD_HA_TIMED=1 ETCD_HA_LAB_FAULTS_PAGE=$$PWD/target/faults.md cargo test --locked --test lab faults:: -- --nocapture --test-threads 1

compat: ## builds the released commits, deploys with each, and manages those clusters with this program (root)
	@$(ROOT)
	@tests/lab/install-needs lab build test
	tests/lab/build-released target/released
	ETCD_HA_LAB=1 ETCD_HA_RELEASED=$$PWD/target/released cargo test --locked --test lab released::

machines: ## one member in QEMU: on arm64, with SELinux and firewalls, and with each version of cgroups (root, x86-64)
	@$(ROOT)
	@tests/lab/install-needs lab build test machine
	ETCD_HA_LAB=1 ETCD_HA_LAB_MINUTES=60 cargo test --locked --test lab ::an_emulated -- --ignored --nocapture --test-threads 1

manual: ## runs the commands of the tutorial and the guides on lab hosts, and writes their output into docs/ (root)
	@$(ROOT)
	@tests/lab/install-needs lab build test
	ETCD_HA_LAB=1 ETCD_HA_WRITE_DOCS=1 cargo test --locked --test lab manual::

# `make soak N=20 SEED=7`: so many rounds, and those of that seed.
N ?= 200
ETCD_HA_SOAK_OPERATIONS ?= all
soak: ## N=200 controllers killed at random moments, and a million new simulated histories; writes target/soak.md (root)
	@$(ROOT)
	@tests/lab/install-needs lab build test
	@mkdir -p target
	PROPTEST_RNG_SEED=$$RANDOM cargo test --locked
	ETCD_HA_SIM_HISTORIES=1000000 ETCD_HA_SIM_SEED=$$(date +%s)000000 cargo test --locked $(OPTIMIZED) --test sim no_history -- --nocapture
	ETCD_HA_LAB=1 ETCD_HA_TIMED=1 ETCD_HA_SOAK_LABS=2 ETCD_HA_SOAK_ROUNDS=$(N) ETCD_HA_SOAK_SEED=$(or $(SEED),$$RANDOM) \
	  ETCD_HA_SOAK_OPERATIONS='$(ETCD_HA_SOAK_OPERATIONS)' ETCD_HA_SOAK_REPORT=$$PWD/target/soak.md cargo test --locked --test lab soak::the_same_command
	ETCD_HA_LAB=1 ETCD_HA_REPAIR_ROUNDS=$(N) ETCD_HA_REPAIR_SEED=$(or $(SEED),$$RANDOM) cargo test --locked --test lab repair::what -- --nocapture
	ETCD_HA_LAB=1 ETCD_HA_COMBINATIONS=$(N) ETCD_HA_COMBINATIONS_SEED=$(or $(SEED),$$RANDOM) \
	  ETCD_HA_RESCUES=$(N) ETCD_HA_RESCUES_SEED=$(or $(SEED),$$RANDOM) cargo test --locked --test lab combinations:: -- --nocapture

fuzz: ## whatever reads files and answers of hosts, fuzzed, FUZZ_SECONDS=60 for each of the targets in .fuzz/
	@tests/lab/install-needs build fuzz
	@rustup toolchain list | grep -q ^nightly || rustup toolchain install nightly --profile minimal
	@cargo fuzz --version >/dev/null 2>&1 || cargo install --locked cargo-fuzz
	.fuzz/run

bench: ## our SSH beside ssh and scp, on this machine: log-in, uploads, memory
	@tests/lab/install-needs build bench
	sshd=$$(benches/openssh) && ETCD_HA_SSHD=$$sshd cargo bench --locked --bench ssh

build: ## the release binary, target/release/etcd-ha
	@tests/lab/install-needs build
	cargo build --release --locked

docs: ## the documentation as a book with search, in target/book
	@tests/lab/install-needs build
	@command -v mdbook >/dev/null || cargo install --locked --quiet --version '^0.5' mdbook
	mdbook build

release: ## what to give away, in target/dist: a static binary, a .deb, an .rpm, checksums and a list of crates
	@tests/lab/install-needs build release
	@rustup target add "$$(uname -m)-unknown-linux-musl"
	@command -v cargo-cyclonedx >/dev/null || cargo install --locked --quiet --version '^0.5' cargo-cyclonedx
	packaging/release

deny: export LAB_BASE = $(abspath $(or $(CARGO_TARGET_DIR),target))
deny: ## the crates' licences, sources and duplicates; known holes, too, where a database of them is at hand
	@tests/lab/install-needs build
	"$$(tests/lab/programs cargo-deny)/bin/cargo-deny" --locked check licenses bans sources
	@if ls "$${CARGO_HOME:-$$HOME/.cargo}"/advisory-db* >/dev/null 2>&1; then \
	  "$$(tests/lab/programs cargo-deny)/bin/cargo-deny" --locked --offline check advisories; \
	else echo "advisories: not checked, since there is no database of them here (\`cargo deny fetch\` gets it)"; fi

lint: ## formatting, clippy, shellcheck
	@tests/lab/install-needs build lint
	cargo fmt --all --check
	@# With this profile, the tests reuse the macros and the C libraries that clippy builds.
	cargo clippy --profile test --workspace --all-targets --test runner --locked -- -D warnings
	@# Only an assembled script shows whether its variables are set and read, so tests/scripts checks that.
	find crates -name '*.sh' -exec shellcheck -s sh -e SC2034,SC2153,SC2154 {} +
	shellcheck -x .ci/run benches/openssh .fuzz/run packaging/{check-releases,packages,release} tests/lab/{baseline,bench,bench-*.sh,break,build-released,data/failed_restore/fail_step.sh,debian.sh,demo,existing,install-needs,kubeadm,kubernetes,lab,machine,official-releases,profiles/*.sh,programs,record,recording,releases,rootfs,slow}

clean: ## what was built here, and the lab's base images and release archives
	tests/lab/lab clean
	cargo clean
