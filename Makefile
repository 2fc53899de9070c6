# Each check of CI has a target. `make ci` changes no files; `make fix` does.

CARGO ?= cargo
# The optimized program, as users run it.
ROUNDELAY ?= $(CARGO) run --release --locked --quiet --
RELEASE_LIST = crates/cli/tests/released/commits.txt
# The newest release. Agents are upgraded from it, and the interfaces are compared with it.
BEFORE := $(shell tail -n 1 $(RELEASE_LIST))

TARGET_DIR = $(or $(CARGO_TARGET_DIR),target)
DEBUG_PROGRAM = $(TARGET_DIR)/debug/roundelay
# `make before` puts the sources and the program of a commit into a directory below this one.
BEFORE_DIR = $(abspath $(TARGET_DIR))/before

# Packages (CONTRIBUTING.md). With PROGRAM=FILE, they contain that program instead of a new build. LIBRARY=FILE does the
# same for the library of the Python package.
PROGRAM ?=
LIBRARY ?=
DIST ?= $(TARGET_DIR)/dist
GLIBC ?= 2.17
TRIPLE = $(shell uname -m)-unknown-linux-gnu
TARGETS ?= $(foreach processor,x86_64 aarch64,$(addprefix $(processor)-,unknown-linux-gnu unknown-linux-musl apple-darwin))
ENGINE ?= podman
IMAGE ?= roundelay
# Packages and benchmarks do without the flag for tests in .cargo/config.toml.
program wheel dist crates bench: export RUSTFLAGS ?=

# CROSS_TOOLCHAIN names the directory of another Rust toolchain, if the default one lacks the targets for other systems.
CROSS = PATH="$(if $(CROSS_TOOLCHAIN),$(CROSS_TOOLCHAIN)/bin:)$$PATH"
# With CROSS_IS_OLDER=1, that toolchain may be older than the workspace requires.
ifdef CROSS_IS_OLDER
CROSS += RUSTC_WORKSPACE_WRAPPER='$(abspath .ci/older-rustc)'
CROSS_FLAGS = --ignore-rust-version
endif
has_target = [ -d "$$($(CROSS) rustc --print target-libdir --target $(1))" ]
# Runs `cargo-zigbuild $(1)` for the target $(2). Checks and tests may compile a missing standard library from `rust-src`.
cross = if $(call has_target,$(2)); then $(CROSS) cargo-zigbuild $(1) $(CROSS_FLAGS) --locked --target $(2) $(3); \
  else $(CROSS) RUSTC_BOOTSTRAP=1 cargo-zigbuild $(1) $(CROSS_FLAGS) --locked --target $(2) -Zbuild-std $(3); fi

LECTURE = $(TARGET_DIR)/lecture
WASM = wasm32-unknown-unknown
ARM64 = aarch64-unknown-linux-musl

# `make python-env` creates this environment. Once it exists, all targets use it.
PYTHON_ENV = $(abspath $(TARGET_DIR))/python
export PATH := $(PYTHON_ENV)/bin:$(PATH)
PYTHON ?= python3
PYTHON_FILES = --config python/pyproject.toml python packaging docs/clients bench
PYTEST = $(PYTHON) -m pytest --quiet --durations 20 -c python/pyproject.toml --rootdir python
PYTHON_TESTS = python/tests packaging/tests
# The native part of the Python package. The tests and the benchmarks each copy their build here.
PYTHON_LIBRARY = python/src/roundelay/_native.abi3.so
LIBRARY_FILE = libroundelay_python.$(if $(filter Darwin,$(shell uname)),dylib,so)
# Takes it from the directory $(1). A running test keeps the file that it has loaded.
use_library = cmp -s '$(1)/$(LIBRARY_FILE)' $(PYTHON_LIBRARY) || \
  { cp '$(1)/$(LIBRARY_FILE)' $(PYTHON_LIBRARY).$$$$ && mv $(PYTHON_LIBRARY).$$$$ $(PYTHON_LIBRARY); }
RELEASED_TESTS = $(wildcard python/tests/test_released*.py)

# Ends a recipe line for the reason $(1). CI has to run everything, so that is a failure there.
skip = { echo 'skipped: make $@: $(1)'; [ -z "$$CI" ]; exit; }
# Skips the rest of a recipe line unless this program is installed.
with_tool = $(CROSS) command -v $(1) >/dev/null || $(call skip,$(1) is not installed);
with_python = [ -e '$(PYTHON_ENV)/ready' ] || \
  $(call skip,`make python-env` has failed; it needs Python 3.11 with venv and access to its packages);

# The profile `test` optimizes the protocols, which pays off only for long runs.
TEST_PROFILE ?= test
TEST = $(CARGO) test --workspace --locked --profile $(TEST_PROFILE)
# Runs the test programs $(1), and prints the time of each test. That option is unstable, so the test programs get the
# variable that allows it. The compiler does not.
run_tests = $(TEST) --no-fail-fast $(1) \
  --config 'target."cfg(unix)".runner = "env RUSTC_BOOTSTRAP=1"' -- -Zunstable-options --report-time
# The test programs of all crates but the simulations.
TEST_SOURCES = $(filter-out crates/sim/%,$(wildcard crates/*/tests/*.rs crates/*/tests/*/main.rs))
TEST_PROGRAMS = $(sort $(notdir $(basename $(TEST_SOURCES:/main.rs=))))
# Most of their tests wait for processes, so more of them run at once than a small machine has cores.
THREADS ?= 8

.PHONY: help check test ci ci-full ci-tools fix fmt clippy doc deny proto lint-python lint-browser platforms check-arm64 instructions
.PHONY: python-library build-short-tests test-basics test-python-basics test-released-python sim-agents-short
.PHONY: build-tests python-env test-units test-docs test-simulator test-agents test-processes test-dashboard test-lecture test-python
.PHONY: test-packages test-many-members test-slow-links test-arm64 model sim sim-agents sim-short demo fleet chaos fuzz upgrade released released-api before
.PHONY: bench test-bench pictures python-if-possible lecture lecture-if-possible dist dist-targets program wheel deb image crates

help:                                ## this list
	@sed -n 's/^\([a-z0-9-]*\):.*##/  \1\t/p' $(MAKEFILE_LIST) | expand -t 20

check: fmt clippy test-units sim-short ## format, lints, step tests and a short simulation; starts no agent

# The steps of `make test`. `.ci/steps` explains the three lists.
FIRST = build-short-tests+python-if-possible
WAITING = test-units+sim-short test-basics+test-python-basics+sim-agents-short
# At its low priority, this list would starve on a busy machine. So only CI uses it.
COMPUTING =

test:                                ## unit tests, each algorithm and both clients with real processes, and short simulations
	@TEST_PROFILE=$(STEP_PROFILE) .ci/steps '$(TARGET_DIR)/steps' '$(FIRST)' '$(WAITING)' '$(COMPUTING)'

# Without optimization, the tests compile in half the time, and `cargo run` has built many of their libraries.
STEP_PROFILE = dev
ci ci-full: STEP_PROFILE = test

ci: test                             ## all checks of CI
# `test-simulator` has the first thousand seeds, and the check for determinism the next 500.
ci: export SWEEP = 1500..3000
# Cargo locks the directory of a profile, so steps that run side by side have different ones.
ci ci-full: FIRST = fmt clippy+$(or $(INSTALL_TOOLS),python-if-possible) build-tests+lecture-if-possible \
  doc+deny+lint-python before+lint-browser
# These steps include the tests of the short ones.
ci ci-full: WAITING = test-units test-docs test-processes+test-python test-dashboard+test-released-python test-lecture+test-bench demo fleet
ci ci-full: COMPUTING = test-simulator+instructions test-agents sim platforms
# A release build takes minutes.
ci ci-full: export ROUNDELAY = $(DEBUG_PROGRAM)

ci-full: test                        ## the same with all models and 100,000 seeds: for protocols and formats
ci-full: WAITING += test-many-members
ci-full: COMPUTING += check-arm64 model
ci-full: export AGENT_SEEDS = 0..100
ci-full: export SWEEP = 0..100000

ci-tools:
	.ci/tools

# This includes the program as the tests use it, with debug assertions.
build-tests:
	$(TEST) --no-run
	@$(MAKE) --no-print-directory python-library

# `make test` needs no other test program.
build-short-tests:
	$(TEST) --no-run --lib --test it --test simulator --test agents
	@$(MAKE) --no-print-directory python-library

# With a test among the targets, this shares all libraries with the build of the tests.
python-library:                      ## the native part of the Python package, for PYTHONPATH=python/src
	$(CARGO) build --workspace --locked --profile $(TEST_PROFILE) --lib --test it
	@$(call use_library,$(TARGET_DIR)/debug)

python-env:                          ## a Python environment with the tools of the tests and the linters
	@cmp -s python/requirements-dev.txt '$(PYTHON_ENV)/ready' || { rm -f '$(PYTHON_ENV)/ready' && \
	  echo 'installing python/requirements-dev.txt in $(PYTHON_ENV)' && $(PYTHON) -m venv '$(PYTHON_ENV)' && \
	  '$(PYTHON_ENV)/bin/pip' install --quiet --only-binary :all: -r python/requirements-dev.txt && \
	  cp python/requirements-dev.txt '$(PYTHON_ENV)/ready'; }

# After a failure, the targets that need the environment are skipped.
python-if-possible:
	@$(MAKE) --no-print-directory python-env || [ -z "$$CI" ]

lecture-if-possible:
	@if $(call has_target,$(WASM)); then $(MAKE) lecture; else rm -rf '$(LECTURE)'; fi

test-units:                          ## the step tests and the unit tests of all crates
	$(call run_tests,--lib) --test-threads 4

test-docs:
	$(TEST) --no-fail-fast --doc

test-simulator:                      ## 1,000 simulated runs, the mutations and the small models
	$(call run_tests,--test simulator)

test-agents:                         ## whole agents in virtual time: the scripts and a few seeds
	$(call run_tests,--test agents)

sim-short:
	$(call run_tests,--test simulator) golden nodes_join_a_group_of_one

# Whole modules, and single scripts of the slower ones.
SHORT_SCRIPTS = call_limits locks partitions power promptness rotation timeouts under_lock witness \
  force::power_cut_follows_force \
  jobs::stopped_run_uses_up_its_attempt \
  pods::deleted_pod_waits_for_its_holds \
  repetitions::waiting_calls_get_the_whole_time_for_each_restart \
  starved::starved_member_stays_until_its_ordinary_lock_ends \
  values::value_is_on_both_disks_beside_a_witness

sim-agents-short:
	$(call run_tests,--test agents) ::tests:: $(SHORT_SCRIPTS:%=scripts::%)

test-basics:                         ## each algorithm, the agent and the Rust client, with real processes
	$(call run_tests,--test it) --test-threads $(THREADS) tokenring:: gossip:: multicast:: agent:: client:: locks:: order::

test-python-basics: python-if-possible build-short-tests ## locks and messages with the Python client
	@$(with_python) PROGRAM='$(DEBUG_PROGRAM)' $(PYTEST) python/tests/test_lock.py python/tests/test_messages.py

test-processes:                      ## the library, the agent and all commands, with real sockets and processes
	$(call run_tests,$(TEST_PROGRAMS:%=--test %)) --test-threads $(THREADS) --skip dashboard:: --skip lecture::

test-dashboard:                      ## the dashboard, in one browser at a time
	$(call run_tests,--test it) --test-threads 1 dashboard::

test-lecture: lecture-if-possible    ## the lecture in a browser, from the program and from its folder
	LECTURE='$(abspath $(LECTURE))' $(call run_tests,--test it) --test-threads 1 lecture::

test-python: python-if-possible $(if $(PROGRAM),,build-tests) ## the Python client, the wheel and the Debian package
	@$(with_python) PROGRAM='$(or $(PROGRAM),$(DEBUG_PROGRAM))' $(PYTEST) $(PYTHON_TESTS) \
	  -m 'not slow' $(RELEASED_TESTS:%=--ignore %)

test-released-python: python-if-possible build-tests ## compares the Python client with that of the newest release
	@$(with_python) PROGRAM='$(DEBUG_PROGRAM)' $(PYTEST) $(RELEASED_TESTS)

test-bench: python-if-possible build-tests ## the driver and the probes of `make bench`, at tiny sizes
	@$(with_python) PROGRAM='$(DEBUG_PROGRAM)' PROBES='$(TARGET_DIR)/debug/examples/probes' \
	  $(PYTHON) -m pytest --quiet -c python/pyproject.toml --rootdir python bench/tests

test-packages: program python-env python-library ## installs and uses every package, and runs the samples in all languages
	PROGRAM='$(DIST)/roundelay' $(PYTEST) $(PYTHON_TESTS)

test-many-members:                   ## follows the advice of `doctor` in a group of 34 members
	$(call run_tests,--test it) --ignored too_many_members

test-slow-links:                     ## the largest messages on 10 Mbit/s links with delay and loss (as root, 25 minutes)
	$(CARGO) test --workspace --locked --test it -- --ignored --nocapture --test-threads 1 links::busy

test-arm64:                          ## an emulated arm64 agent in a group of native ones (needs cargo-zigbuild and qemu)
	$(call cross,rustc,$(ARM64),--package roundelay-cli --bin roundelay -- -C link-self-contained=no)
	ARM64_PROGRAM='$(abspath $(TARGET_DIR))/$(ARM64)/debug/roundelay' \
	  $(CARGO) test --workspace --locked --test it -- --ignored platforms::arm64

model:                               ## all states of small groups, with their counts
	$(call run_tests,--test simulator) model --include-ignored --nocapture
	$(call run_tests,--lib) values::tests::model --include-ignored --nocapture

fix: python-if-possible              ## formats the code and applies the suggestions of the linters
	$(CARGO) fmt --all
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	@$(with_python) $(PYTHON) -m ruff format $(PYTHON_FILES) && $(PYTHON) -m ruff check --fix $(PYTHON_FILES)

fmt:
	$(CARGO) fmt --all --check

clippy:
	$(CARGO) clippy --workspace --all-targets --locked -- -D warnings
	$(CARGO) check -p roundelay -p roundelay-client --no-default-features --locked
	@crates=$$($(CARGO) tree --locked --package roundelay-client --edges normal,build --prefix none) && \
	  if echo "$$crates" | grep -E '^(cc|rustls|redb) '; then echo 'the client must need no C compiler, TLS or database'; exit 1; fi
	@features=$$($(CARGO) tree --locked --package roundelay-cli --edges normal --format '{p} {f}') && \
	  if echo "$$features" | grep -w simulated; then echo 'only tests may turn on the feature `simulated`'; exit 1; fi

# The dashboard's files and tests that begin with `// @ts-check`, those of the lecture, and the settings of the linter.
TYPED_SCRIPTS = $(shell grep -l '^// @ts-check' crates/agent/src/http/dashboard/*.js crates/cli/tests/it/dashboard/*.js) \
  $(wildcard crates/lecture/*/*.js) browser/eslint.config.js

lint-browser:                        ## the linter and the type checker for the dashboard and the lecture (needs Node.js)
	@$(call with_tool,npm) npm ci --prefix browser --silent --ignore-scripts && \
	  browser/node_modules/.bin/eslint --config browser/eslint.config.js $(TYPED_SCRIPTS) && \
	  browser/node_modules/.bin/tsc --project browser

# A check runs no code, so the C library need not be optimized.
cross_check = $(call cross,check,$(1),--target-dir '$(TARGET_DIR)/platforms' --config profile.dev.package.aws-lc-sys.opt-level=0 $(2))

platforms:                           ## checks the code for macOS on arm64, the library for FreeBSD, and the workflows
	@$(call with_tool,actionlint) $(CROSS) actionlint
	@$(call with_tool,cargo-zigbuild) $(call cross_check,aarch64-apple-darwin,--package roundelay-cli --package roundelay-python) && \
	  $(call cross_check,x86_64-unknown-freebsd,--package roundelay --no-default-features --features 'disk recording')

check-arm64:                         ## checks the code for Linux on arm64
	@$(call with_tool,cargo-zigbuild) $(call cross_check,$(ARM64))

lint-python: python-if-possible
	@$(with_python) $(PYTHON) -m ruff format --check $(PYTHON_FILES) && \
	  $(PYTHON) -m ruff check $(PYTHON_FILES) && \
	  $(PYTHON) -m mypy --config-file python/pyproject.toml python/src docs/clients python/hatch_build.py packaging/library_api.py packaging/licenses.py packaging/release.py bench/*.py

doc:
	RUSTDOCFLAGS='-D warnings' $(CARGO) doc --workspace --no-deps --locked

deny:                                ## licences, duplicates, sources (needs cargo-deny; CI installs it)
	@$(call with_tool,cargo-deny) $(CARGO) deny --locked check licenses bans sources

proto:                               ## regenerates the protobuf code
	UPDATE_PROTO=1 $(CARGO) test --workspace --test it --test generated -- generated

pictures:                            ## the pictures of the README and the guide (needs chromium-driver and webp)
	@command -v img2webp >/dev/null || { echo 'img2webp is missing; install the package webp'; exit 1; }
	UPDATE_DOCS=1 $(CARGO) test --workspace --locked --test it -- --include-ignored dashboard::pictures

demo:                                ## runs and checks all three protocols in five real processes
	$(ROUNDELAY) demo --for 10s --output json

AGENTS ?= 30

fleet:                               ## starts 30 agents (or AGENTS=N), and replaces all of them under load
	$(ROUNDELAY) bench fleet --agents $(AGENTS)

# PROGRAM=FILE and EARLIER=FILE replace the release builds of this version and of BEFORE. An empty EARLIER leaves that out.
BENCH_DIR = $(abspath $(TARGET_DIR))/bench
EARLIER_SOURCE = $(BENCH_DIR)/$(BEFORE)
EARLIER ?= $(EARLIER_SOURCE)/target/release/roundelay

bench: $(if $(EARLIER),$(EARLIER_SOURCE) $(EARLIER))
bench: python-env                    ## the tables and the plot of docs/performance.md; ARGS=--help lists the options
	-$(PYTHON) -m pip install --quiet --only-binary :all: -r bench/requirements.txt
	$(if $(PROGRAM),,$(CARGO) build --release --locked)
	$(CARGO) build --release --locked --package roundelay-python --target-dir '$(BENCH_DIR)'
	@$(call use_library,$(BENCH_DIR)/release)
	$(CARGO) build --release --locked --package roundelay-probes --example probes --target-dir '$(BENCH_DIR)'
	@PYTHONPATH=python/src $(PYTHON) -m bench --program '$(or $(PROGRAM),$(TARGET_DIR)/release/roundelay)' \
	  $(if $(EARLIER),--earlier '$(EARLIER)' '$(EARLIER_SOURCE)/python/src') \
	  --probes '$(BENCH_DIR)/release/examples/probes' --results '$(BENCH_DIR)/results.json' $(ARGS)

$(EARLIER_SOURCE):
	mkdir -p '$@.part' && git archive $(BEFORE) | tar -xm -C '$@.part' && mv '$@.part' '$@'

$(EARLIER_SOURCE)/target/release/roundelay: | $(EARLIER_SOURCE)
	cd '$(EARLIER_SOURCE)' && $(CARGO) build --release --locked --target-dir target

SWEEP ?= 0..10000

sim:                                 ## 10,000 simulated runs with faults, and a check that they are deterministic
	$(ROUNDELAY) sim sweep --seeds $(SWEEP)
	@hash() { report=$$($(ROUNDELAY) sim sweep --seeds 1000..1500 --jobs $$1 --output json) || { echo "$$report" >&2; return 1; }; \
	  echo "$$report" | sed -n 's/.*"hash":"\([0-9a-f]*\)".*/\1/p'; }; \
	one=$$(hash 1) && two=$$(hash 2) || exit; \
	if [ -n "$$one" ] && [ "$$one" = "$$two" ]; then echo "500 seeds gave the same hash twice: $$one"; \
	else echo "500 seeds gave different hashes: $$one $$two"; exit 1; fi

SEEDS ?= 0..100

sim-agents:                          ## whole agents with faults, for SEEDS=0..100; SEEDS=7 prints the log of one run
	AGENT_SEEDS='$(SEEDS)' $(CARGO) test --package roundelay-agent-sim --locked --profile simulation -- seeds_keep --nocapture

chaos:                               ## five real processes with faults for five minutes, with a new seed
	CHAOS_SECONDS=300 CHAOS_SEED=$${CHAOS_SEED:-$$(date +%s)} \
	  $(CARGO) test --workspace --locked --test it chaos:: -- --nocapture

fuzz:                                ## malformed messages, stored files, lists of nodes and flags, with a new seed
	@seed=$${FUZZ_SEED:-$$(date +%s)}; echo "FUZZ_SEED=$$seed"; \
	FUZZ_SEED=$$seed FUZZ_ROUNDS=$${FUZZ_ROUNDS:-50} PROPTEST_RNG_SEED=$$seed PROPTEST_CASES=20000 \
	  $(CARGO) test --workspace --locked --lib -- fuzz recording::tests wire::tests storage::tests

upgrade: before                      ## upgrades agents from the newest release to this version
	@[ -e '$(BEFORE_DIR)/$(BEFORE)/roundelay' ]
	$(CARGO) test --workspace --locked --test it -- --nocapture operations::release released::refusal

released:                            ## samples and interfaces of the new release COMMIT: see docs/internals/releasing.md
	@[ -n '$(COMMIT)' ] || { echo 'the release is not named; run `make released COMMIT=...`'; exit 1; }
	@[ ! -e crates/cli/tests/released/$(COMMIT) ] || \
	  { echo 'crates/cli/tests/released/$(COMMIT) exists; remove it only if it was never committed'; exit 1; }
	CARGO='$(CARGO)' packaging/build-commit.sh $(COMMIT) '$(TARGET_DIR)'
	$(PYTHON) packaging/library_api.py $(COMMIT) '$(BEFORE_DIR)/$(COMMIT)'
	COMMIT=$(COMMIT) $(CARGO) test --workspace --locked --test it -- --ignored released::make::
	grep -qx $(COMMIT) $(RELEASE_LIST) || echo $(COMMIT) >>$(RELEASE_LIST)

released-api: before                 ## writes each api.rs again, after a change in the list of intended breaks
	$(PYTHON) packaging/library_api.py $(BEFORE) '$(BEFORE_DIR)/$(BEFORE)'

before:                              ## builds the program of the newest release for the upgrade tests
	@CARGO='$(CARGO)' packaging/build-commit.sh $(BEFORE) '$(TARGET_DIR)'; status=$$?; \
	if [ $$status = 3 ] && [ -z "$$CI" ]; then echo 'skipped: the upgrade from $(BEFORE)'; else exit $$status; fi

instructions:                        ## counts the instructions of common operations (needs valgrind)
	@$(call with_tool,valgrind) $(CARGO) bench -p roundelay-core --bench instructions --locked --quiet

lecture:                             ## the lecture as a folder for any web server (needs the WebAssembly target)
	@$(call has_target,$(WASM)) || { echo 'the WebAssembly target is missing; run `rustup target add $(WASM)`'; exit 1; }
	$(CROSS) $(CARGO) build $(CROSS_FLAGS) --package roundelay-lecture-wasm --locked --target $(WASM) --profile wasm
	rm -rf '$(LECTURE)' && mkdir -p '$(LECTURE)'
	cp $(filter-out %.ts,$(wildcard crates/lecture/page/*)) '$(LECTURE)'
	cp '$(TARGET_DIR)/$(WASM)/wasm/roundelay_lecture_wasm.wasm' '$(LECTURE)/simulator.wasm'
	@echo 'copy $(LECTURE) to a web server, or try it: python3 -m http.server --bind 127.0.0.1 --directory $(LECTURE)'

program:                             ## the program for all packages, for an old glibc (needs cargo-zigbuild)
ifeq ($(PROGRAM),)
	@command -v cargo-zigbuild >/dev/null || \
	  { echo 'cargo-zigbuild is missing; run `pip install -r packaging/requirements.txt`, or set PROGRAM=FILE'; exit 1; }
	$(CARGO) zigbuild --release --locked --target $(TRIPLE).$(GLIBC)
endif
	mkdir -p '$(DIST)'
	strip -o '$(DIST)/roundelay' '$(or $(PROGRAM),$(TARGET_DIR)/$(TRIPLE)/release/roundelay)'
	$(PYTHON) packaging/licenses.py roundelay-cli $(TRIPLE) >'$(DIST)/LICENSES.txt'

wheel: program                       ## two Python wheels: with program and client, and with only the client (needs hatchling)
	$(if $(LIBRARY),,$(CARGO) zigbuild --release --locked --target $(TRIPLE).$(GLIBC) --package roundelay-python)
	rm -f '$(DIST)'/roundelay-*.whl
	strip -o '$(DIST)/$(LIBRARY_FILE)' '$(or $(LIBRARY),$(TARGET_DIR)/$(TRIPLE)/release/$(LIBRARY_FILE))'
	glibc=$$(packaging/glibc.sh '$(DIST)/roundelay' '$(DIST)/$(LIBRARY_FILE)') && PYTHON='$(PYTHON)' packaging/wheels.sh \
	  '$(DIST)' '$(DIST)/roundelay' '$(DIST)/$(LIBRARY_FILE)' $(TRIPLE) manylinux_$${glibc}_$$(uname -m)

deb: program                         ## the Debian package
	rm -f '$(DIST)'/roundelay_*.deb
	packaging/debian/build.sh '$(DIST)/roundelay' '$(DIST)/LICENSES.txt' '$(DIST)'

image: program                       ## the container image (ENGINE=docker for Docker)
	$(ENGINE) build --tag $(IMAGE) --file deploy/Containerfile '$(DIST)'

dist:                                ## archives, wheels and checksums for each installed one of TARGETS
	$(CROSS) GLIBC='$(GLIBC)' PYTHON='$(PYTHON)' packaging/dist.sh '$(DIST)' $(TARGETS)

dist-targets:                        ## installs the Rust libraries for all TARGETS
	rustup target add $(TARGETS)

crates:                              ## the package of each crate, verified by a build
	$(CARGO) package --workspace --exclude roundelay-agent-sim --exclude roundelay-fuzz --exclude roundelay-lecture-wasm --exclude roundelay-probes \
	  --exclude roundelay-python --locked --allow-dirty
	mkdir -p '$(DIST)' && cp '$(TARGET_DIR)'/package/*.crate '$(DIST)'
