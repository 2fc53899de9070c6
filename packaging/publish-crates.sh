#!/bin/sh
# Publishes each crate of the workspace whose version is not in the registry yet. It compiles nothing, so run
# `make crates` first. Usage: publish-crates.sh [OPTION-OF-CARGO-PUBLISH...]
#
# Cargo alone cannot finish a first release: the registry takes five new crates at once, and then one every ten minutes.
# Cargo stops at that limit, and refuses to start again because some crates exist.
set -eu

# The checkout is dirty because release.py has written the addresses.
until output=$(cargo publish --workspace --locked --allow-dirty --no-verify --color never "$@" 2>&1); do
    printf '%s\n' "$output"
    case $output in
    *'error: crate '*' already exists'*)
        set -- "$@" --exclude "$(printf '%s\n' "$output" | sed -n 's/^error: crate \([^@]*\)@.*/\1/p')"
        ;;
    *'status 429'* | *'got 429'*)
        echo 'the registry limits uploads; trying again in ten minutes'
        sleep 600
        ;;
    *) exit 1 ;;
    esac
done
printf '%s\n' "$output"
