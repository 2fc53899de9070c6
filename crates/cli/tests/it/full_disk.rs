//! Agents on real file systems that another program fills. `agent-sim` has the other combinations.

#![cfg(target_os = "linux")]

use crate::harness::{Dir, Group, Process, is_available, wait_until};
use std::{
    fs::{self, File},
    io,
    path::PathBuf,
};

const UNSHARE: &str = "--map-root-user --mount";

/// A small file system. It is mounted in the namespace of one process, and ends with that.
struct Disk {
    path: PathBuf,
    _keeper: Process,
}

impl Disk {
    fn mount(dir: &Dir, name: &str) -> Self {
        Self::mount_with(dir, name, UNSHARE, "-t tmpfs -o size=80m tmpfs")
    }

    /// Mounts an image of the smallest size that XFS allows. That needs root and a loop device.
    fn mount_xfs(dir: &Dir) -> Option<Self> {
        let has_tools = is_available("xfsprogs", "mkfs.xfs -V")
            && is_available("a loop device (for root)", "unshare --mount losetup --find");

        has_tools.then(|| {
            dir.shell("truncate -s 300M image && mkfs.xfs -q image");
            Self::mount_with(dir, "xfs", "--mount", "-o loop image")
        })
    }

    fn mount_with(dir: &Dir, name: &str, namespaces: &str, source: &str) -> Self {
        fs::create_dir(dir.join(name)).unwrap();
        let script = format!("mount {source} {name} && cd {name} && echo && read line");
        let mut keeper = dir.start_other("unshare", &format!("{namespaces} sh -c {script}"));
        keeper.line();

        Self { path: format!("/proc/{}/cwd", keeper.id()).into(), _keeper: keeper }
    }

    fn flags(&self) -> String {
        format!("--group-key group.key --durable --data-dir {}/data", self.path.display())
    }

    /// Takes all free space.
    fn fill(&self) {
        let mut filler =
            File::options().create(true).append(true).open(self.path.join("filler")).unwrap();
        let error = io::copy(&mut io::repeat(0), &mut filler).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    }

    /// Copies the data directory without copying its blocks, and takes all free space.
    fn share_and_fill(&self, dir: &Dir, copy: &str) {
        let path = self.path.display();
        dir.shell(&format!("cd {path} && cp -a --reflink=always data {copy}"));

        // Unlike a write, this leaves no space that XFS has set aside for a growing file.
        dir.shell(&format!(
            "cd {path} && for bytes in 16M 1M 64K 4K; do \
             while fallocate -o $(stat -c %s filler || echo 0) -l $bytes filler; do :; done; done"
        ));
        self.fill();
    }

    fn free(&self) {
        fs::remove_file(self.path.join("filler")).unwrap();
    }
}

fn start<const N: usize>() -> Option<(Group, [Disk; N])> {
    if !is_available("mount namespaces", &format!("unshare {UNSHARE} true")) {
        return None;
    }

    let mut group = Group::new(N);
    group.dir.run("key generate group.key").ok();
    let disks: [Disk; N] = std::array::from_fn(|at| Disk::mount(&group.dir, &Group::name(at)));
    for (at, disk) in disks.iter().enumerate() {
        group.join(at, &disk.flags());
    }
    Some((group, disks))
}

fn wait_refusal(group: &Group, at: usize) {
    wait_until("a refusal", || group.run(at, "send more").stderr.contains("the disk is full on"));
}

#[test]
fn full_disks_stop_no_agent_and_no_holder() {
    let Some((mut group, disks)) = start::<3>() else { return };
    let mut holder = group.hold(2, "service --ttl 1m");

    disks[2].fill();
    group.ok(0, &format!("send {}", "x".repeat(20_000)));
    group[0].wait_view(&["web1", "web2"]);
    group.wait_output(0, "doctor", "/data is full");
    group.wait_ok(2, "send relayed");

    disks[..2].iter().for_each(Disk::fill);
    (0..3).for_each(|at| wait_refusal(&group, at));
    group.wait_ok(1, "lock other -- true");
    group.wait_output(2, "status", "the disk is full on web1, web2");

    disks.iter().for_each(Disk::free);
    group.wait_view();
    group.wait_ok(2, "send afterwards");
    holder.release();
    group.stop();
}

#[test]
fn doctor_advises_a_full_observer() {
    let Some((mut group, disks)) = start::<2>() else { return };
    let flags = format!("{} --observer --join {}", disks[1].flags(), group.address(0));
    group[1].stop();
    group.start(1, &flags).wait_for("ready");

    disks[1].fill();
    group.run(1, "doctor").prints(1, "Free at least 64 MiB, but delete nothing");
}

#[test]
fn agent_starts_and_saves_holds_on_a_full_disk() {
    let Some((mut group, [disk])) = start::<1>() else { return };
    group.wait_ok(0, "send first");

    for (round, signal) in ["TERM", "KILL"].into_iter().enumerate() {
        disk.fill();
        group[0].signal(signal);
        group[0].finish();

        // Another program takes all that the stop has freed.
        disk.fill();
        group.join(0, &disk.flags());
        for number in 0..40 {
            group.ok(0, &format!("lock {}-{round}-{number} --ttl 1h --detach", "x".repeat(50)));
        }
        wait_refusal(&group, 0);
    }

    disk.free();
    group.wait_ok(0, "send second");
    group.wait_output(0, "locks", "-0-39");
    group.stop();
}

#[test]
fn reserve_outlasts_a_copy_that_shares_its_blocks() {
    let mut group = Group::new(1);
    let Some(disk) = Disk::mount_xfs(&group.dir) else { return };
    group.dir.run("key generate group.key").ok();
    group.join(0, &disk.flags());
    for line in ["send first", "set config old", "lock report --every 1h -- true"] {
        group.wait_ok(0, line);
    }

    disk.share_and_fill(&group.dir, "running");
    group.ok(0, "lock before --ttl 1h --detach");

    // The start needs a new view, and so writes to the record and to the log.
    disk.free();
    group.kill(&[0]);
    disk.share_and_fill(&group.dir, "killed");
    group.join(0, &disk.flags());
    group.ok(0, "lock after --ttl 1h --detach");
    group.wait_output(0, "locks", "before");

    disk.free();
    group.wait_ok(0, "send second");
    group.wait_output(0, "get config", "old");
}
