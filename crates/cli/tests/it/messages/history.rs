//! The ordered messages that members keep on disk.

use super::{agents, numbers};

#[test]
fn leave_says_which_messages_it_waits_for() {
    let group = agents(2, 0);
    group.spawn(1, "send").pipe(&numbers(10_002)).ok();

    // A silent member counts as having the last 10,000 messages.
    group[0].signal("STOP");
    let leave = group.spawn(1, "leave");
    leave.wait_stderr("waiting for another member to fetch 2 older ordered messages");
}
