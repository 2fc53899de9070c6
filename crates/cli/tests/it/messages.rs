//! Subscriptions, handlers, files and streams, through agents.

mod blocks;
mod conditions;
mod confirmed;
mod content;
mod failures;
mod gaps;
mod handlers;
mod history;
mod large;
mod members;
mod repetitions;
mod resume;
mod same_agent;
mod senders;
mod streams;
mod under_lock;
mod values;

use crate::harness::{Group, Process, wait_until};

/// Starts members with data directories, followed by observers.
fn agents(members: usize, observers: usize) -> Group {
    let mut group = Group::new(members + observers);
    (0..members).for_each(|index| group.join(index, "--data-dir $NAME"));
    for index in members..members + observers {
        group.observe(index);
        wait_until("the observer", || group.json(index, "status")["quorum"] == true);
    }
    group
}

/// Starts a command at the first agent, with this script as its handler.
fn handle(group: &Group, line: &str, script: &str) -> Process {
    let args = ["--output=json", "--exec=sh", "--arg", "-c", "--arg", script];
    Process::spawn(group.command(0, line).args(args))
}

/// Lines with the numbers from 1.
fn numbers(count: usize) -> String {
    (1..=count).map(|number| number.to_string() + "\n").collect()
}
