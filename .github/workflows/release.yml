# Publishes a tagged version. docs/internals/releasing.md says how to switch on the last three jobs.
name: Release

on:
  push:
    tags: ["v*"]
  # An old run cannot be repeated, so a job that is switched on later needs a new one.
  workflow_dispatch:

permissions:
  contents: read

# Two runs for one tag must not publish at the same time.
concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash # with pipefail

env:
  REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
  TAG: ${{ github.ref_name }}
  # A later compiler can pass flags that the pinned Zig refuses.
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  build:
    strategy:
      # After a failure, only that build has to run again.
      fail-fast: false
      matrix:
        target:
          - x86_64-unknown-linux-gnu
          - x86_64-unknown-linux-musl
          - x86_64-apple-darwin
          - aarch64-unknown-linux-gnu
          - aarch64-unknown-linux-musl
          - aarch64-apple-darwin
    # The steps for Linux run the program, so they need its processor.
    runs-on: ${{ startsWith(matrix.target, 'aarch64-unknown-linux') && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 90
    env:
      TARGETS: ${{ matrix.target }}
      PROGRAM: target/${{ matrix.target }}/release/roundelay
    steps:
      - uses: actions/checkout@v5
      - name: Check the tag, and write the addresses
        run: python3 packaging/release.py "$REPOSITORY" "$TAG"
      - name: Install the toolchains
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          make dist-targets
          python3 -m venv target/python
          target/python/bin/pip install -r packaging/requirements.txt
      - name: Build the archive and the wheels
        run: make dist
      - name: Run three agents from the archive
        if: contains(matrix.target, 'linux')
        run: |
          tar -xf target/dist/roundelay-*.tar.gz -C "$RUNNER_TEMP" --strip-components 1
          PATH="$RUNNER_TEMP:$PATH" packaging/tests/walk.sh 127.0.0.1:{7001,7002,7003}
      - name: Load the client from its wheel
        if: endsWith(matrix.target, 'gnu')
        run: |
          target/python/bin/pip install target/dist/*-0client-*.whl
          target/python/bin/python -c 'import roundelay'
      - name: Build the Debian package
        if: endsWith(matrix.target, 'gnu')
        env:
          DEBFULLNAME: ${{ vars.DEBFULLNAME }}
          DEBEMAIL: ${{ vars.DEBEMAIL }}
        run: make deb
      - name: Build the image
        if: endsWith(matrix.target, 'gnu')
        run: |
          make image ENGINE=docker
          docker run --rm roundelay --version
          docker tag roundelay "roundelay:${TAG#v}"
          docker save roundelay | gzip >"target/dist/roundelay-${TAG#v}-image-$(uname -m).tar.gz"
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.target }}
          path: |
            target/dist/*.tar.gz
            target/dist/*.whl
            target/dist/*.deb
          if-no-files-found: error
          overwrite: true

  release:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
          merge-multiple: true
          path: target/dist
      - name: Write the notes and the checksums
        run: |
          python3 packaging/release.py "$REPOSITORY" "$TAG" >target/notes.md
          cd target/dist
          sha256sum roundelay* >SHA256SUMS
      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: packaging/publish-release.sh "$TAG" target/notes.md target/dist/*

  crates:
    if: vars.PUBLISH_CRATES == 'true'
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    environment: crates
    steps:
      - uses: actions/checkout@v5
      - name: Write the addresses
        run: python3 packaging/release.py "$REPOSITORY" "$TAG"
      - name: Build each crate from its package
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          make crates
      # Only this step has the token, and it runs no build script.
      - name: Publish the crates
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
        run: packaging/publish-crates.sh

  wheels:
    if: vars.PUBLISH_WHEELS == 'true'
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: wheels
    permissions:
      contents: read
      id-token: write
    steps:
      # The wheels of a repeated build may differ from those in SHA256SUMS.
      - name: Download the wheels of the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release download "$TAG" --repo "$REPOSITORY" --pattern '*.whl' --dir dist
      # pip would prefer these to the wheels with the program.
      - name: Leave out the wheels with only the client
        run: rm dist/*-0client-*.whl
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          skip-existing: true

  lecture:
    if: vars.PUBLISH_LECTURE == 'true'
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    permissions:
      contents: read
      id-token: write
      pages: write
    env:
      # The deployment fails if an earlier attempt has left an artifact of the same name.
      ARTIFACT: lecture-${{ github.run_attempt }}
    steps:
      - uses: actions/checkout@v5
      - name: Build the lecture
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          rustup target add wasm32-unknown-unknown
          make lecture
          python3 packaging/licenses.py roundelay-lecture-wasm wasm32-unknown-unknown >target/lecture/LICENSES.txt
      - uses: actions/upload-pages-artifact@v5
        with:
          name: ${{ env.ARTIFACT }}
          path: target/lecture
      - id: pages
        uses: actions/deploy-pages@v5
        with:
          artifact_name: ${{ env.ARTIFACT }}
