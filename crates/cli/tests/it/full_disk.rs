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
        fs::create_dir(dir.join(name)).unwrap();
        let script =
            format!("mount -t tmpfs -o size=80m tmpfs {name} && cd {name} && echo && read line");
        let mut keeper = dir.start_other("unshare", &format!("{UNSHARE} sh -c {script}"));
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
