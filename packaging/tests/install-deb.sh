#!/bin/sh
# Installs, runs, upgrades and purges the Debian package, in namespaces that leave this machine unchanged.
# Usage, in an empty directory: install-deb.sh PACKAGE
set -eux
[ $$ = 1 ] || exec unshare --mount --net --pid --kill-child --mount-proc "$0" "$@"
walk=$(cat "$(dirname "$0")/walk.sh")
mount -t tmpfs none /run
for dir in /etc /usr /var /lib; do
    [ ! -L $dir ] || continue
    mkdir -p /run/changes$dir /run/work$dir
    mount -t overlay -o lowerdir=$dir,upperdir=/run/changes$dir,workdir=/run/work$dir overlay $dir
done
ip link set lo up
export PATH=/usr/sbin:/usr/bin:/sbin:/bin TMPDIR=/var/tmp
as_user="setpriv --reuid roundelay --regid roundelay --clear-groups"

dpkg --no-triggers --install "$1"
ROUNDELAY_CONFIG=/dev/null $as_user sh -c "$walk" walk 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003

# The steps of docs/start.md.
ip address add 10.0.0.4/32 dev lo
roundelay key generate
install -o roundelay -m 600 group.key /etc/roundelay/
echo "$(uname -n) 10.0.0.4 7464" >/etc/roundelay/machines.txt
systemctl enable roundelay
# systemd is not running, so this does what the unit asks for.
setting() { sed -n "s/^$1=//p" /lib/systemd/system/roundelay.service; }
install -d -o "$(setting User)" "/var/lib/$(setting StateDirectory)"
$as_user env $(setting Environment) $(setting ExecStart) &
# The file lists only this machine.
roundelay init --timeout 60s
timeout 60 sh -c 'until roundelay lock nightly -- true; do sleep 0.1; done'
agent=$!

echo '* * * * * * * touch /var/tmp/job-has-run' >/etc/roundelay/crontab
systemctl enable roundelay-cron
$(sed -n 's/^ExecStart=//p' /lib/systemd/system/roundelay-cron.service) &
timeout 60 sh -c 'until [ -e /var/tmp/job-has-run ]; do sleep 0.1; done'
kill $!
wait $! || true

echo '# edited' >>/etc/roundelay/roundelay.toml
dpkg --no-triggers --install "$1"
grep -q edited /etc/roundelay/roundelay.toml
roundelay lock nightly -- true
kill $agent
wait

# The advice after an upgrade depends on the protocol of the former version.
/var/lib/dpkg/info/roundelay.postinst configure 0.2.0 | grep 'stop all agents together'
/var/lib/dpkg/info/roundelay.postinst configure 0.3.0 | grep 'run on one machine at a time'

dpkg --no-triggers --purge roundelay
test ! -e /usr/bin/roundelay
test ! -L /etc/systemd/system/multi-user.target.wants/roundelay.service
test ! -L /etc/systemd/system/multi-user.target.wants/roundelay-cron.service
test -e /etc/roundelay/group.key
test -e /var/lib/roundelay/view.redb
