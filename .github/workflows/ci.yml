# Runs `.ci/run` for each change, and looks for security advisories every week.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

# A new commit ends the run of its pull request. Each push to the main branch keeps its own.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

defaults:
  run:
    shell: bash # with pipefail

jobs:
  checks:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 100
    container:
      # `.ci/run` installs Debian's packages as root, and the instruction counts are those of this compiler.
      image: rust:1.100.1-bookworm
      # The tests create network namespaces, leave orphans to the first process, and keep simulated disks in memory.
      options: --privileged --init --shm-size 2g
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build the newest release.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Prepare the container
        run: |
          rustup component add rustfmt clippy
          git config --system --add safe.directory "$PWD"
      - run: .ci/run
        timeout-minutes: 90
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs
          path: target/steps

  # An advisory can appear without any change, and should not block an unrelated one.
  advisories:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      RUSTUP_TOOLCHAIN: stable
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check the crates
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          cargo install --locked cargo-deny
          cargo deny --locked check advisories
