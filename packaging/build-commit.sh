#!/bin/sh
# Usage: build-commit.sh COMMIT TARGET_DIR
#
# Builds the program of an earlier commit as TARGET_DIR/before/COMMIT/roundelay, unless it is there already.
# Its sources stay in `source` beside it. The exit code is 3 if this clone does not have the commit.
set -eu
name=$1
target=$(mkdir -p "$2" && cd "$2" && pwd)
home=$target/before/$name

if ! commit=$(git rev-parse --quiet --verify "$name^{commit}" 2>/dev/null); then
  case $(git rev-parse --is-shallow-repository 2>/dev/null) in
    true) echo "commit $name is missing because this clone is shallow; run \`git fetch --unshallow\`" ;;
    false) echo "commit $name is not in this clone; check the name, or fetch it from the repository that has it" ;;
    *) echo "commit $name is missing because these sources have no Git history; use a full clone" ;;
  esac >&2
  exit 3
fi
if [ -e "$home/roundelay" ] && [ "$(cat "$home/commit")" = "$commit" ]; then
  exit 0
fi

rm -rf "$home"
mkdir -p "$home/source"
git archive "$commit" | tar -xm -C "$home/source"
echo "$commit" >"$home/commit"

# This script runs Cargo on the sources. It shares the libraries with the current version, which saves minutes. But both
# versions have crates of the same name and version, and neither may replace the files of the other. So the results go
# to a target directory of their own, and a wrapper, whose path Cargo hashes into the file names, keeps the rest apart.
cat >"$home/cargo" <<END
#!/bin/sh
export RUSTC_WORKSPACE_WRAPPER='$home/wrapper' CARGO_BUILD_BUILD_DIR='$target' CARGO_TARGET_DIR='$home/target'
exec ${CARGO:-cargo} "\$@" --manifest-path '$home/source/Cargo.toml'
END
printf '#!/bin/sh\nexec "$@"\n' >"$home/wrapper"
chmod +x "$home/cargo" "$home/wrapper"

# The libraries have the same features only in a test build, so an empty test makes Cargo build the program.
# The program need not be fast.
: >"$home/source/crates/cli/tests/empty.rs"
CARGO_INCREMENTAL=0 CARGO_PROFILE_TEST_DEBUG=false "$home/cargo" test --workspace --locked --no-run --test empty \
  --config profile.test.package.roundelay-core.opt-level=0 \
  --config profile.test.package.roundelay-sim.opt-level=0
mv "$home/target/debug/roundelay" "$home/roundelay"
