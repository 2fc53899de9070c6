//! Messages at the end of a program reach the others, or their loss is reported.

use crate::harness::{Dir, Group, Process, all_join, assert_contains};

/// Types a text and then `/quit`, and expects this complaint in the errors of the program.
fn quit_after_text(mut program: Process, complaint: &str) {
    program.say("important text");
    program.say_until_exit("/quit");
    let stderr = program.finish().stderr;
    assert_contains(&format!("{stderr}{:?}", program.all("error")), complaint);
}

#[test]
fn deliveries_end_after_lone_restart() {
    let mut group = Group::joined(1, "--durable=false");
    for text in ["a", "b", "c"] {
        group.ok(0, &format!("send {text}"));
    }
    group.stop();
    group.join(0, "--data-dir $NAME --durable=false");
    let missed = group.json(0, "deliveries --once --timeout 1m");
    assert_eq!([&missed["from"], &missed["to"]], [1, 3], "{missed}");
    group.stop();
}

#[test]
fn lost_text_is_reported_on_leave() {
    let names = ["p1", "p2", "p3"];
    let (dir, _) = Dir::listing(names);
    let mut peers = dir.start_nodes(names, |name| format!("multicast {name} --no-generate --stay"));
    all_join(&mut peers);
    let [mut first, others @ ..] = peers;
    drop(others);
    first.find_quorum("lost");
    quit_after_text(first, "1 of your messages were not delivered");
}

#[test]
fn lost_rumor_is_reported_on_leave() {
    let (dir, _) = Dir::listing(["p1", "p2"]);
    let node = dir.start("gossip --name p1 --neighbors p2 --stay");
    quit_after_text(node, "no other peer has confirmed 1 of your rumors");
}

#[test]
fn lost_text_is_reported_by_chat() {
    // Without its first member, a group of two has no majority.
    let mut group = Group::joined(2, "");
    group.kill(&[0]);
    group[1].find_quorum("lost");
    quit_after_text(group.spawn(1, "chat --plain"), "1 of your messages were not delivered yet");
}
