#!/bin/sh
# Prints the oldest version of glibc with which some programs or libraries run. Usage: glibc.sh FILE...
set -eu
readelf --version-info "$@" | sed -n 's/.*Name: GLIBC_\([0-9]*\.[0-9]*\).*/\1/p' | sort -V | tail -n 1 | grep .
