//! Operating agents: command line, files, deployment and faults.

mod absent;
mod access;
mod arguments;
mod background;
mod bootstrap;
mod certificates;
mod counting;
mod cron;
mod crowd;
mod current;
mod defaults;
mod deploy;
mod doctor;
mod drain;
mod failed_jobs;
mod gone;
mod holders;
mod hostile;
mod jobs;
mod killed;
mod leaving;
mod local_users;
mod machines;
mod manual;
mod observer;
mod outcomes;
mod predecessor;
mod python;
mod quick_start;
mod ready;
mod recovery;
mod release;
mod reports;
mod restarts;
mod rolling;
mod rotation;
mod schedules;
mod settings;
mod split;
mod starting;
mod stopped;
mod systemd;
mod unread;
mod upgrade;
mod witness;

use crate::harness::{Group, Process, wait_until};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// A command that adds a line to the file `ran`, and runs until the test creates the file `go` or
/// removes its directory.
const UNTIL_GO: &str = "echo started >> ran; while [ -e ran ] && [ ! -e go ]; do sleep 0.05; done";

/// Starts three agents that drain before they leave, and that remember nothing after a restart.
fn trio() -> Group {
    let mut group = Group::new(3);
    // With `--dev`, the first agent does not wait for commands of an earlier instance.
    group.join(0, "--drain 1h --dev");
    (1..3).for_each(|index| group.join(index, "--drain 1h"));
    group
}

/// Waits until an agent of [`trio`] has left, and starts it again.
fn rejoin(group: &mut Group, index: usize) {
    group[index].expect_exit(0);
    group.join(index, "--drain 1h");
}

/// Starts a client, and waits until its command has added a line to the file `ran`.
fn start_command(group: &Group, index: usize, line: &str) -> Process {
    let (before, client) = (runs(group), group.spawn(index, line));
    wait_until("the start of the command", || runs(group) > before);
    client
}

/// The number of commands that have added a line to the file `ran`.
fn runs(group: &Group) -> usize {
    group.dir.read("ran").lines().count()
}

/// Raises the limit of open files for this process and its children. Returns the new limit.
fn allow_files(wanted: usize) -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let allowed = maximum.map_or(wanted as u64, |most| most.min(wanted as u64));
    if current.is_some_and(|current| current < allowed) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(allowed), maximum }).unwrap();
    }
    usize::try_from(allowed).unwrap()
}
