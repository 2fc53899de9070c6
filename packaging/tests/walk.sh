#!/bin/sh
# The README's "Three machines" with the installed program, in an empty directory. On loopback, it needs no `init`.
# Usage: walk.sh HOST:PORT HOST:PORT HOST:PORT
set -eu
home=$(mktemp -d)
agents=
trap 'kill $agents; wait; rm -rf "$home"' EXIT
cd "$home"

start() {
    roundelay agent --data-dir "$1" --name "$@" >"$1.log" 2>&1 &
    agents="$agents $!"
    timeout 60 sh -c "until grep -qs 'in the group' $1.log; do sleep 0.05; done" || { cat "$1.log"; exit 1; }
}

roundelay key generate
export ROUNDELAY_GROUP_KEY=group.key
start web1 --listen "$1" --lease 10s
start web2 --listen "$2" --join "$1"
start web3 --listen "$3" --join "$1"
for agent; do
    roundelay lock nightly --agent "$agent" --timeout 60s -- echo saved
done
