//! Detection of slow members (V11).

use super::*;

const INTERVAL: Duration = Duration::from_millis(500);
const ALLOWED: Duration = Duration::from_secs(2);

impl Driver {
    /// Checks the members after one interval. p3 has reported this progress.
    fn check(&mut self, underway: u64) -> Vec<Out> {
        self.pass(INTERVAL);
        self.command(Command::Watch { allowed: ALLOWED, underway: vec![0, 0, underway] })
    }

    /// The accused members after this many checks without reported progress.
    fn accused_after(&mut self, checks: usize) -> u64 {
        for _ in 0..checks {
            self.check(0);
        }
        self.machine.pace().accused
    }
}

/// p1 has sent a message that p2 has received and p3 has not.
fn waiting_for_p3() -> Driver {
    let mut a = Driver::new(0, 3);
    a.send(1, "x");
    a.receive(1, clock(1, 0, &[1, 0, 0]));
    a.receive(2, clock(1, 0, &[0, 0, 0]));
    assert_eq!(a.status().position, 1, "a majority has it");
    a
}

#[test]
fn silent_member_is_accused_after_limit() {
    let mut a = waiting_for_p3();
    assert_eq!(a.accused_after(4), 0);
    assert_eq!(a.accused_after(1), 0b100);

    a.receive(2, clock(1, 0, &[1, 0, 0]));
    assert_eq!(a.accused_after(10), 0);
}

/// A lost clock is not repeated once everything is stable.
#[test]
fn clock_of_slow_member_is_requested() {
    let mut a = waiting_for_p3();
    let request = one(2, Body::Want { from: 1, to: 0 });

    assert!(!a.check(0).contains(&request));
    assert!(a.check(0).contains(&request));
    assert!(a.check(0).contains(&request));
}

#[test]
fn receiving_large_message_is_progress() {
    let mut a = waiting_for_p3();
    for underway in 1..=20 {
        a.check(underway);
    }
    assert_eq!(a.machine.pace().accused, 0);
}

#[test]
fn sending_large_message_is_progress() {
    let mut a = Driver::new(0, 3);
    a.send(1, "x");
    a.receive(1, clock(1, 0, &[1, 0, 0]));

    for index in 0..9 {
        a.receive(2, fragment(1, 1, index, 10, "one of ten"));
        assert_eq!(a.accused_after(1), 0);
    }

    assert_eq!(a.accused_after(6), 0b100, "no more fragments arrive");
}

#[test]
fn member_with_slow_disk_accuses_nobody() {
    let mut a = Driver::outside(Config { durable: true, ..config(0) });
    a.bootstrap(3);
    a.send(1, "x");
    assert_eq!(a.accused_after(20), 0);

    a.handle(Input::Appended(2));
    assert_eq!(a.accused_after(4), 0, "the time starts when the message is sent");
    assert_eq!(a.accused_after(1), 0b110);
}

#[test]
fn paused_member_accuses_nobody() {
    let mut a = Driver::with(Config { unread_bytes_max: 0, ..config(0) }, 3);
    a.send(1, "x");
    a.receive(1, clock(1, 0, &[1, 0, 0]));
    a.receive(2, clock(1, 0, &[1, 0, 0]));
    assert_eq!(a.status().position, 1, "unread");

    a.send(2, "y");
    assert_eq!(a.accused_after(20), 0);
}

#[test]
fn suspended_member_accuses_nobody() {
    let mut a = waiting_for_p3();
    assert_eq!(a.accused_after(2), 0);

    a.pass(100 * ALLOWED);
    assert_eq!(a.accused_after(1), 0);
    assert_eq!(a.accused_after(1), 0);
}
