#!/bin/sh
# Builds two wheels from finished files: one with the program and the client, and one with only the client.
# Run this in the root of the repository. Usage: wheels.sh OUTPUT-DIRECTORY PROGRAM LIBRARY RUST-TARGET PLATFORM-TAG
set -eu
dist=$(cd "$1" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

WHEEL_PROGRAM=$(realpath "$2") WHEEL_LIBRARY=$(realpath "$3") WHEEL_PLATFORM=$5 WHEEL_LICENSES=$work/LICENSES.txt
export WHEEL_PROGRAM WHEEL_LIBRARY WHEEL_PLATFORM WHEEL_LICENSES

"$PYTHON" packaging/licenses.py roundelay-cli roundelay-python "$4" >"$WHEEL_LICENSES"
"$PYTHON" -m hatchling build --target wheel --directory "$dist"

"$PYTHON" packaging/licenses.py roundelay-python "$4" >"$WHEEL_LICENSES"
(cd python && "$PYTHON" -m hatchling build --target wheel --directory "$work")

# Both wheels install the package `roundelay`, so only a build tag can tell their names apart.
name=$(basename "$work"/*.whl)
mv "$work/$name" "$dist/${name%%-cp311-*}-0client-cp311-${name#*-cp311-}"
