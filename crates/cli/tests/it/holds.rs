//! Holds: locks that belong to the group, and outlive the agent that granted them.

mod breaking;
mod detached;
mod forgotten;
mod restarts;
mod starts;
mod stuck;

use crate::harness::{Group, Process, retry};
use serde_json::Value;

#[test]
fn holds_are_counted() {
    let group = Group::joined(2, "");
    assert_eq!(group.ok(0, "holds"), "the group stores no holds\n");

    let (_holder, _) = start_held(&group, 1, "backup", "");
    group.ok(0, "lock deploy --ttl 1h --detach");
    assert_eq!(group.ok(0, "holds"), "the group stores 2 holds\n");
    assert_eq!(group.json(1, "holds")["count"], 2);
    group.run(1, "status").prints(0, "the group stores 2 holds");
}

/// Starts a command that runs until [`Process::release`], and waits until its lock is a hold.
/// Returns it with the process id of the command.
fn start_held(group: &Group, index: usize, name: &str, flags: &str) -> (Process, String) {
    let mut client =
        group.spawn(index, &format!("lock {name} {flags} -- sh -c echo $$; read line"));
    let command = client.line();
    retry("a hold", || holders(group, index, name)[0]["expires_ms"].as_u64());
    (client, command)
}

/// The holders of a lock, according to the agent at this index.
fn holders(group: &Group, index: usize, name: &str) -> Value {
    group.json(index, &format!("locks {name}"))["locks"][0]["holders"].take()
}

/// Starts a member of [`Group::joined`] again, without waiting for it.
fn start_again(group: &mut Group, index: usize) {
    group.start(index, "--data-dir $NAME");
}
