//! Tests the examples `join` and `leader_election`.

use super::{Process, example, free_addresses, start_joining};

/// Waits for a line that begins with this text, and returns the rest of it.
fn after(process: &Process, prefix: &str) -> String {
    std::iter::repeat_with(|| process.next())
        .find_map(|line| line.strip_prefix(prefix).map(str::to_owned))
        .unwrap()
}

#[test]
fn members_see_the_same_greeting() {
    let program = example("join");
    let peers = free_addresses();

    let first = start_joining(&program, &peers, 0);
    assert_eq!(after(&first, "1: "), "hello from p1");

    let second = start_joining(&program, &peers, 1);
    assert_eq!([after(&first, "2: "), after(&second, "2: ")], ["hello from p2"; 2]);
}

#[test]
fn next_leader_has_a_larger_term() {
    let program = example("leader_election");
    let peers = free_addresses();
    let term = |process| after(process, "leading in term ").parse::<u64>().unwrap();

    let first = start_joining(&program, &peers, 0);
    let first_term = term(&first);

    let second = start_joining(&program, &peers, 1);
    assert_eq!(after(&second, "the leader is "), "p1");

    first.signal("INT");
    assert!(term(&second) > first_term);
}
