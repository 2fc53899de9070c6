//! Controls the command that runs under a lock, with all of its descendants.

use crate::os::{Process, processes};
use anyhow::Context as _;
use rustix::{
    io::Errno,
    process::{Pid, Signal, kill_process},
};
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio::{process::Child, time::sleep};

/// The interval between searches for remaining descendants.
pub(super) const SCAN_INTERVAL: Duration = Duration::from_millis(5);

/// Keeps the descendants of this process in sight from now on. Without that, no command may start.
pub(super) fn track_descendants() -> anyhow::Result<()> {
    let cause =
        "the command was not run, because its processes could not be found when the lock is lost";
    processes().track_descendants().context(cause)
}

/// The id of a child that has not exited.
fn pid(child: &Child) -> Option<Pid> {
    child.id().and_then(|id| Pid::from_raw(id.cast_signed()))
}

/// Sends a signal to the command only.
pub(super) fn signal_one(child: &Child, signal: Signal) {
    // An error means that the command has just exited.
    let _ = pid(child).map(|pid| kill_process(pid, signal));
}

/// Sends a signal to the command and all of its descendants.
pub(super) fn signal_all(child: &Child, signal: Signal) {
    // SIGKILL comes just before the lock ends, and must not wait for a search.
    if signal == Signal::KILL {
        for process in processes().known_descendants() {
            kill(process.id, signal);
        }
    }

    signal_some(child, signal, |_| true);
}

/// Sends a signal to the command and its descendants, except these descendants.
pub(super) fn signal_others(child: &Child, except: &[Pid], signal: Signal) {
    signal_some(child, signal, |process| !except.contains(&process.id));
}

/// Sends a signal to the command and its descendants, but only to those in this process group. Returns their ids.
pub(super) fn signal_group(child: &Child, group: i32, signal: Signal) -> Vec<Pid> {
    signal_some(child, signal, |process| process.group == group)
}

fn signal_some(child: &Child, signal: Signal, wanted: impl Fn(&Process) -> bool) -> Vec<Pid> {
    let child = pid(child);
    let others = processes().descendants(&[]).into_iter().filter(wanted).map(|process| process.id);
    let all: Vec<Pid> = child.into_iter().chain(others.filter(|pid| Some(*pid) != child)).collect();

    for pid in &all {
        kill(*pid, signal);
    }
    all
}

fn kill(pid: Pid, signal: Signal) {
    // Any other error means that the process has just exited.
    if kill_process(pid, signal) == Err(Errno::PERM) {
        HAS_FOREIGN_PROCESS.store(true, Ordering::Relaxed);
    }
}

/// Kills all descendants of this process except the given children and their descendants.
pub(super) async fn kill_descendants(except: &[Pid]) {
    let mut pause = SCAN_INTERVAL;
    loop {
        let left = processes().descendants(except);
        if processes().is_childless() || left.is_empty() && !except.is_empty() {
            return;
        }
        for process in left {
            kill(process.id, Signal::KILL);
        }
        sleep(pause).await;
        // A process that is blocked in the kernel exits only when the kernel call returns.
        pause = (2 * pause).min(Duration::from_secs(1));
    }
}

/// Whether a descendant cannot be stopped because it runs as another user.
pub(super) fn has_foreign_process() -> bool {
    HAS_FOREIGN_PROCESS.load(Ordering::Relaxed)
}

static HAS_FOREIGN_PROCESS: AtomicBool = AtomicBool::new(false);

/// Reaps exited orphans that this process adopted, which would otherwise remain as zombies. The
/// exit status of the command itself stays available in its [`Child`].
pub(super) fn reap_orphans(child: &Child) {
    processes().reap_orphans(pid(child));
}

/// The descendants of this process, including those of a program that became this one by `exec`.
pub(super) fn descendant_ids() -> Vec<Pid> {
    processes().descendants(&[]).into_iter().map(|process| process.id).collect()
}

/// Names a descendant of this process for people, such as `gpg-agent (process 4711)`.
pub(super) fn name_descendant() -> Option<String> {
    let id = *descendant_ids().first()?;
    Some(format!("{} (process {id})", processes().name_of(id).replace(char::is_control, "")))
}
