#!/bin/sh
# Prints the oldest version of glibc with which a program runs. Usage: glibc.sh PROGRAM
set -eu
readelf --version-info "$1" | sed -n 's/.*Name: GLIBC_\([0-9]*\.[0-9]*\).*/\1/p' | sort -V | tail -n 1 | grep .
