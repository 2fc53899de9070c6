# Builds the archives and wheels of a tagged version, and attaches them to a draft of its release.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - name: Install the toolchains
        run: |
          rustup update stable
          make dist-targets
          python3 -m venv target/python
          target/python/bin/pip install -r packaging/requirements.txt
          echo "$PWD/target/python/bin" >>"$GITHUB_PATH"
      - run: make dist
      - name: Create a draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --title "$GITHUB_REF_NAME" --notes-file CHANGELOG.md target/dist/*
