#!/bin/sh
# Builds the Debian package of a program for this machine. `make deb` runs this in the root of the repository.
# Usage: build.sh PROGRAM LICENSES OUTPUT-DIRECTORY
set -eu
umask 022
program=$1
licenses=$2
output=$3
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
share=$root/usr/share

install -D "$program" "$root/usr/bin/roundelay"
install -D -m 644 -t "$root/lib/systemd/system" deploy/roundelay.service deploy/roundelay-cron.service
install -D -m 644 -t "$root/etc/roundelay" deploy/roundelay.toml
install -D -m 644 -t "$share/roundelay" crates/client/proto/client.proto deploy/prometheus-rules.yaml deploy/grafana.json \
    deploy/nightly.service deploy/standby.service
install -D -m 644 CHANGELOG.md "$share/doc/roundelay/changelog"
install -m 644 "$licenses" "$share/doc/roundelay/LICENSES.txt"
{
    printf 'Roundelay is licensed under the Apache License 2.0 (/usr/share/common-licenses/Apache-2.0)\n'
    printf 'or the following license, at your option.\n\n'
    cat LICENSE-MIT
    printf '\nLICENSES.txt in this directory has the licenses of the libraries in the program.\n'
} >"$share/doc/roundelay/copyright"

"$program" man --dir "$share/man/man1" >/dev/null
gzip -9n "$share"/man/man1/* "$share/doc/roundelay/changelog"
mkdir -p "$share/bash-completion/completions" "$share/zsh/vendor-completions" "$share/fish/vendor_completions.d"
"$program" completions bash >"$share/bash-completion/completions/roundelay"
"$program" completions zsh >"$share/zsh/vendor-completions/_roundelay"
"$program" completions fish >"$share/fish/vendor_completions.d/roundelay.fish"

glibc=$(packaging/glibc.sh "$program")
install -D -t "$root/DEBIAN" packaging/debian/postinst packaging/debian/prerm packaging/debian/postrm
echo /etc/roundelay/roundelay.toml >"$root/DEBIAN/conffiles"
(cd "$root" && find lib usr -type f -exec md5sum {} + | sort -k 2) >"$root/DEBIAN/md5sums"
cat >"$root/DEBIAN/control" <<END
Package: roundelay
Version: $("$program" --version | cut -d ' ' -f 2 | tr - '~')
Architecture: $(dpkg --print-architecture)
Maintainer: ${DEBFULLNAME:-The Roundelay project} <${DEBEMAIL:-nobody@roundelay.invalid}>
Installed-Size: $(du -sk "$root" | cut -f 1)
Depends: libc6 (>= $glibc), passwd, procps
Section: net
Priority: optional
Description: locks, publish/subscribe and ordered messages without a server
 Every machine of a group runs the same agent. Commands and programs use it to
 take distributed locks, to publish messages, and to send messages that all
 machines see in the same order.
END
# Every version of dpkg reads gzip.
dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" "$output"
