# Each check of CI has a target. `make ci` changes no files; `make fix` does.

CARGO ?= cargo
# The optimized program, as users run it.
ROUNDELAY ?= $(CARGO) run --release --locked --quiet --
# The commits that agents are upgraded from and downgraded to: by default, all releases.
BEFORE ?= $(notdir $(wildcard crates/cli/tests/released/*))

# The tests that `make model` leaves out. CI skips the slowest models; smaller ones check the same rules.
SKIP ?=
LONGEST = one_of_three_wants_it_again all_three_want_it one_sends_and_another_leaves \
  a_reader_is_left_out a_sender_is_restarted two_suspect one_suspects_and_two_send two_of_four_start

TARGET_DIR = $(or $(CARGO_TARGET_DIR),target)
DEBUG_PROGRAM = $(TARGET_DIR)/debug/roundelay
# `make before` puts the sources and the program of each commit into a directory below this one.
BEFORE_DIR = $(abspath $(TARGET_DIR))/before

# Packages (docs/install.md). With PROGRAM=FILE, they contain that program instead of a new build.
PROGRAM ?=
DIST ?= $(TARGET_DIR)/dist
GLIBC ?= 2.17
TRIPLE = $(shell uname -m)-unknown-linux-gnu
TARGETS ?= $(foreach processor,x86_64 aarch64,$(addprefix $(processor)-,unknown-linux-gnu unknown-linux-musl apple-darwin))
ENGINE ?= podman
IMAGE ?= roundelay

# CROSS_TOOLCHAIN names the directory of another Rust toolchain, if the default one lacks the targets for other systems.
CROSS = PATH="$(if $(CROSS_TOOLCHAIN),$(CROSS_TOOLCHAIN)/bin:)$$PATH"
has_target = [ -d "$$($(CROSS) rustc --print target-libdir --target $(1))" ]
# Runs `cargo-zigbuild $(1)` for the target $(2). Checks and tests may compile a missing standard library from `rust-src`.
cross = if $(call has_target,$(2)); then $(CROSS) cargo-zigbuild $(1) --locked --target $(2) $(3); \
  else $(CROSS) RUSTC_BOOTSTRAP=1 cargo-zigbuild $(1) --locked --target $(2) -Zbuild-std $(3); fi

LECTURE = $(TARGET_DIR)/lecture
WASM = wasm32-unknown-unknown
ARM64 = aarch64-unknown-linux-musl

PYTHON ?= python3
PYTHON_FILES = --config python/pyproject.toml python packaging docs/clients
PYTEST = $(PYTHON) -m pytest --quiet -c python/pyproject.toml --rootdir python python/tests packaging/tests
# Skips the rest of a recipe line unless Python has these modules. CI has to have them.
with_modules = $(PYTHON) -c 'import $(1)' 2>/dev/null || \
  { echo 'skipped: $@ needs `pip install -r python/requirements-dev.txt`'; [ -z "$$CI" ]; exit; };
TEST_MODULES = build, grpc, google.protobuf, hatchling, pytest_timeout
LINT_MODULES = mypy, ruff

.PHONY: help test model ci fix fmt clippy doc deny proto demo fleet sim chaos fuzz upgrade released before instructions
.PHONY: debug-program test-rust test-dashboard test-python lint-python lint-browser test-packages
.PHONY: test-slow-links test-lecture lecture platforms test-arm64 dist dist-targets program wheel deb image crates

help:                                ## this list
	@sed -n 's/^\([a-z-]*\):.*##/  \1\t/p' $(MAKEFILE_LIST) | expand -t 16

test: test-rust test-dashboard test-lecture test-python ## all tests

# Most tests wait for processes, so more of them run at once than a small machine has cores.
THREADS ?= 4

test-rust:                           ## the protocols, the simulator, the library, the agent and the commands
	RUST_TEST_THREADS=$(THREADS) $(CARGO) test --workspace --locked --no-fail-fast -- --skip dashboard:: --skip lecture::

test-dashboard:                      ## the dashboard, in one browser at a time
	RUST_TEST_THREADS=1 $(CARGO) test --workspace --locked --tests -- dashboard::

test-lecture:                        ## the lecture in a browser, from the program and from its folder
	@if $(call has_target,$(WASM)); then $(MAKE) lecture; \
	elif [ -n "$$CI" ]; then echo 'the target $(WASM) is missing in CI'; exit 1; \
	else rm -rf '$(LECTURE)'; fi
	LECTURE='$(abspath $(LECTURE))' RUST_TEST_THREADS=1 $(CARGO) test --workspace --locked --test it -- lecture::

test-python: $(if $(PROGRAM),,debug-program) ## the Python client, the wheel and the Debian package
	@$(call with_modules,$(TEST_MODULES)) PROGRAM='$(or $(PROGRAM),$(DEBUG_PROGRAM))' $(PYTEST) -m 'not slow'

# The program as the tests use it: with debug assertions, and with optimized protocols.
debug-program:
	$(CARGO) test --workspace --locked --test it --no-run

test-packages: program               ## installs and uses every package, and runs the samples in all languages
	PROGRAM='$(DIST)/roundelay' $(PYTEST)

test-slow-links:                     ## the largest messages on 10 Mbit/s links with delay and loss (as root, 25 minutes)
	$(CARGO) test --workspace --locked --test it -- --ignored --nocapture --test-threads 1 links::busy

test-arm64:                          ## an emulated arm64 agent in a group of native ones (needs cargo-zigbuild and qemu)
	$(call cross,rustc,$(ARM64),--package roundelay-cli --bin roundelay -- -C link-self-contained=no)
	ARM64_PROGRAM='$(abspath $(TARGET_DIR))/$(ARM64)/debug/roundelay' \
	  $(CARGO) test --workspace --locked --test it -- --ignored platforms::arm64

model:                               ## all states of small groups, with their counts
	$(CARGO) test --workspace --locked --test simulator -- model --include-ignored --nocapture \
	  $(SKIP:%=--skip %)

# The simulator, the demo and the fleet use the debug program, because a release build takes minutes.
ci: fmt clippy doc deny lint-python lint-browser platforms before test instructions ## all checks of CI
	$(MAKE) model SKIP='$(LONGEST)'
	$(MAKE) sim demo fleet ROUNDELAY='$(DEBUG_PROGRAM)'

fix:                                 ## formats the code and applies the suggestions of the linters
	$(CARGO) fmt --all
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	@$(call with_modules,ruff) $(PYTHON) -m ruff format $(PYTHON_FILES) && $(PYTHON) -m ruff check --fix $(PYTHON_FILES)

fmt:
	$(CARGO) fmt --all --check

clippy:
	$(CARGO) clippy --workspace --all-targets --locked -- -D warnings
	$(CARGO) check -p roundelay --no-default-features --locked

# The dashboard's files that begin with `// @ts-check`, those of the lecture, and the settings of the linter.
TYPED_SCRIPTS = $(shell grep -l '^// @ts-check' crates/agent/src/http/dashboard/*.js) \
  $(wildcard crates/lecture/*/*.js) browser/eslint.config.js

lint-browser:                        ## the linter and the type checker for the dashboard and the lecture (needs Node.js)
	@if command -v npm >/dev/null; then \
	  npm ci --prefix browser --silent --ignore-scripts && \
	  browser/node_modules/.bin/eslint --config browser/eslint.config.js $(TYPED_SCRIPTS) && \
	  browser/node_modules/.bin/tsc --project browser; \
	elif [ -n "$$CI" ]; then echo 'npm is missing in CI'; exit 1; \
	else echo 'skipped: npm is not installed'; fi

platforms:                           ## checks the code for macOS and arm64, and the release workflow (needs cargo-zigbuild and actionlint)
	@if $(CROSS) sh -c 'command -v cargo-zigbuild && command -v actionlint' >/dev/null; then \
	  $(CROSS) actionlint && \
	  $(call cross,check,aarch64-apple-darwin) && $(call cross,check,$(ARM64)); \
	elif [ -n "$$CI" ]; then echo 'cargo-zigbuild or actionlint is missing in CI'; exit 1; \
	else echo 'skipped: cargo-zigbuild or actionlint is not installed'; fi

lint-python:
	@$(call with_modules,$(LINT_MODULES)) $(PYTHON) -m ruff format --check $(PYTHON_FILES) && \
	  $(PYTHON) -m ruff check $(PYTHON_FILES) && \
	  $(PYTHON) -m mypy --config-file python/pyproject.toml python/src docs/clients packaging/library_api.py

doc:
	RUSTDOCFLAGS='-D warnings' $(CARGO) doc --workspace --no-deps --locked

deny:                                ## licences, duplicates, sources (needs cargo-deny; CI installs it)
	@if $(CARGO) deny --version >/dev/null 2>&1; then \
	  $(CARGO) deny --locked check licenses bans sources; \
	elif [ -n "$$CI" ]; then echo 'cargo-deny is missing in CI'; exit 1; \
	else echo 'skipped: cargo-deny is not installed'; fi

proto:                               ## regenerates the protobuf code
	UPDATE_PROTO=1 $(CARGO) test --workspace --test it --test generated -- generated

demo:                                ## runs and checks all three protocols in five real processes
	$(ROUNDELAY) demo --for 10s --output json

AGENTS ?= 30

fleet:                               ## starts 30 agents (or AGENTS=N), and replaces all of them under load
	$(ROUNDELAY) bench fleet --agents $(AGENTS)

sim:                                 ## 10,000 simulated runs with faults, and a check that they are deterministic
	$(ROUNDELAY) sim sweep --seeds 0..10000
	@hash() { $(ROUNDELAY) sim sweep --seeds 0..500 --jobs $$1 \
	  --output json | sed -n 's/.*"hash":"\([0-9a-f]*\)".*/\1/p'; }; \
	one=$$(hash 1); two=$$(hash 2); \
	if [ -n "$$one" ] && [ "$$one" = "$$two" ]; then echo "500 seeds gave the same hash twice: $$one"; \
	else echo "500 seeds gave different hashes: $$one $$two"; exit 1; fi

chaos:                               ## five real processes with faults for five minutes, with a new seed
	CHAOS_SECONDS=300 CHAOS_SEED=$${CHAOS_SEED:-$$(date +%s)} \
	  $(CARGO) test --workspace --locked --test it chaos:: -- --nocapture

fuzz:                                ## malformed messages, stored files, lists of nodes and flags, with a new seed
	@seed=$${FUZZ_SEED:-$$(date +%s)}; echo "FUZZ_SEED=$$seed"; \
	FUZZ_SEED=$$seed FUZZ_ROUNDS=$${FUZZ_ROUNDS:-50} PROPTEST_RNG_SEED=$$seed PROPTEST_CASES=20000 \
	  $(CARGO) test --workspace --locked --lib -- fuzz recording::tests wire::tests storage::tests

upgrade: before                      ## agents from each release to this version and back, under load
	@for commit in $(BEFORE); do [ -e '$(BEFORE_DIR)'/$$commit/roundelay ] || exit 1; done
	BEFORE='$(BEFORE)' $(CARGO) test --workspace --locked --test it -- --nocapture operations::release

released:                            ## samples and interfaces of the new release COMMIT: see docs/releasing.md
	@[ -n '$(COMMIT)' ] || { echo 'the release is not named; run `make released COMMIT=...`'; exit 1; }
	@[ ! -e crates/cli/tests/released/$(COMMIT) ] || \
	  { echo 'crates/cli/tests/released/$(COMMIT) exists; remove it only if it was never committed'; exit 1; }
	CARGO='$(CARGO)' packaging/build-commit.sh $(COMMIT) '$(TARGET_DIR)'
	$(PYTHON) packaging/library_api.py $(COMMIT) '$(BEFORE_DIR)/$(COMMIT)' >'$(BEFORE_DIR)/$(COMMIT)/api.rs'
	cp '$(BEFORE_DIR)/$(COMMIT)/api.rs' crates/runtime/tests/released/api.rs
	COMMIT=$(COMMIT) $(CARGO) test --workspace --locked --test it -- --ignored released::make::

before:                              ## builds the released programs for the upgrade tests
	@for commit in $(BEFORE); do \
	  CARGO='$(CARGO)' packaging/build-commit.sh $$commit '$(TARGET_DIR)'; status=$$?; \
	  if [ $$status = 3 ] && [ -z "$$CI" ]; then echo "skipped: the upgrade from $$commit"; \
	  elif [ $$status != 0 ]; then exit $$status; fi; \
	done

instructions:                        ## counts the instructions of common operations (needs valgrind)
	@if command -v valgrind >/dev/null; then \
	  $(CARGO) bench -p roundelay-core --bench instructions --locked --quiet; \
	elif [ -n "$$CI" ]; then echo 'valgrind is missing in CI'; exit 1; \
	else echo 'skipped: valgrind is not installed'; fi

lecture:                             ## the lecture as a folder for any web server (needs the WebAssembly target)
	@$(call has_target,$(WASM)) || { echo 'the WebAssembly target is missing; run `rustup target add $(WASM)`'; exit 1; }
	$(CROSS) $(CARGO) build --package roundelay-lecture-wasm --locked --target $(WASM) --profile wasm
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

wheel: program                       ## the Python wheel, with program and client (needs hatchling)
	rm -f '$(DIST)'/roundelay-*.whl
	dist=$$(realpath '$(DIST)') && glibc=$$(packaging/glibc.sh "$$dist/roundelay") && \
	  WHEEL_PROGRAM="$$dist/roundelay" WHEEL_PLATFORM=manylinux_$${glibc}_$$(uname -m) \
	  $(PYTHON) -m hatchling build --target wheel --directory "$$dist"

deb: program                         ## the Debian package
	rm -f '$(DIST)'/roundelay_*.deb
	packaging/debian/build.sh '$(DIST)/roundelay' '$(DIST)'

image: program                       ## the container image (ENGINE=docker for Docker)
	$(ENGINE) build --tag $(IMAGE) --file deploy/Containerfile '$(DIST)'

dist:                                ## archives, wheels and checksums for each installed one of TARGETS
	$(CROSS) GLIBC='$(GLIBC)' PYTHON='$(PYTHON)' packaging/dist.sh '$(DIST)' $(TARGETS)

dist-targets:                        ## installs the Rust libraries for all TARGETS
	rustup target add $(TARGETS)

crates:                              ## the package of each crate, verified by a build
	$(CARGO) package --workspace --exclude roundelay-fuzz --exclude roundelay-lecture-wasm --locked
	mkdir -p '$(DIST)' && cp '$(TARGET_DIR)'/package/*.crate '$(DIST)'
