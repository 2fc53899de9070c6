#!/bin/sh
# Builds an archive and two wheels for each target whose Rust library is installed, and a file with their checksums.
# `make dist` runs this in the root of the repository. Usage: dist.sh OUTPUT-DIRECTORY TARGET...
set -eu
mkdir -p "$1"
dist=$(cd "$1" && pwd)
shift
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Without this, the program would require the newest macOS.
export MACOSX_DEPLOYMENT_TARGET=11.0 CARGO_PROFILE_RELEASE_STRIP=true

rm -f "$dist"/roundelay-*.tar.gz "$dist"/roundelay-*.whl "$dist/SHA256SUMS"
for target; do
    if [ ! -d "$(rustc --print target-libdir --target "$target")" ]; then
        echo "skipped: $target; \`rustup target add $target\` installs it"
        continue
    fi

    processor=${target%%-*} extension=so library_flags=
    case $target in
    *-gnu) linked=$target.$GLIBC platform=manylinux_${GLIBC}_$processor ;;
    *-musl) linked=$target platform=musllinux_1_2_$processor library_flags='-C target-feature=-crt-static' ;;
    *-darwin) linked=$target extension=dylib platform=macosx_11_0_$(echo "$processor" | sed s/aarch64/arm64/) ;;
    *) echo "no wheel is defined for $target" >&2 && exit 1 ;;
    esac
    cargo zigbuild --release --locked --target "$linked"
    program=${CARGO_TARGET_DIR:-target}/$target/release/roundelay

    name=roundelay-$version-$target
    mkdir "$work/$name"
    cp -R "$program" README.md CHANGELOG.md LICENSE-APACHE LICENSE-MIT deploy "$work/$name"
    "$PYTHON" packaging/licenses.py roundelay-cli "$target" >"$work/$name/LICENSES.txt"
    tar -C "$work" --owner=0 --group=0 -czf "$dist/$name.tar.gz" "$name"

    # A library cannot be static.
    RUSTFLAGS="${RUSTFLAGS:-} $library_flags" cargo zigbuild --release --locked --target "$linked" --package roundelay-python
    packaging/wheels.sh "$dist" "$program" "${program%/*}/libroundelay_python.$extension" "$target" "$platform"
done

cd "$dist"
ls roundelay-*.tar.gz >/dev/null 2>&1 || { echo 'none of the targets is installed' >&2 && exit 1; }
sha256sum roundelay-*.tar.gz roundelay-*.whl | tee SHA256SUMS
