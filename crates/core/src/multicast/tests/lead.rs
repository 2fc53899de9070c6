//! A late member promises its clock in advance (T13).

use super::*;
use crate::multicast::lead::{LEAD, LEAD_TIME_MAX};

fn lead(time: u64, after: u64) -> Body {
    Body::Lead { time, after }
}

fn leads(effects: &[Out]) -> Vec<Body> {
    bodies(effects).into_iter().filter(|body| matches!(body, Body::Lead { .. })).collect()
}

/// The last of three members, which has announced its first lead.
fn late(config: Config) -> Driver {
    let mut c = Driver::outside(config);
    c.bootstrap(3);

    assert_eq!(c.command(Command::Late(true)), [all(&[0, 1], lead(LEAD, 0))]);
    c
}

#[test]
fn delivery_does_not_wait_for_a_member_that_leads() {
    let mut a = Driver::new(0, 3);
    assert_eq!(a.receive(2, lead(LEAD, 0)), []);

    assert_eq!(bodies(&a.send(1, "x")), [data(1, 1, "x")], "a lead does not raise the clock");
    assert_eq!(a.receive(1, clock(1, 0, &[1, 0, 0])), [delivered(1, 1, 0, 1, "x"), sent(1, 1)]);
}

#[test]
fn status_shows_what_a_member_that_leads_has_not_acknowledged() {
    let mut a = Driver::new(0, 3);
    a.receive(2, lead(LEAD, 0));
    a.send_all(1..=2);
    a.receive(1, clock(2, 0, &[2, 0, 0]));

    assert_eq!(a.status().unacknowledged, [(id(0), 0), (id(1), 0), (id(2), 2)]);
    assert_eq!(a.status().clocks[2], (id(2), 2));
}

#[test]
fn lead_is_no_receipt() {
    let mut a = Driver::new(0, 3);
    a.send(1, "x");
    assert_eq!([1, 2].map(|member| a.receive(member, lead(LEAD, 0))), [[], []]);
}

#[test]
fn lead_waits_for_the_message_that_it_has_overtaken() {
    let mut a = Driver::new(0, 3);
    a.receive(2, lead(LEAD + 1, 1));
    assert_eq!(a.status().position, 0);

    a.receive(1, data(1, 2, "later"));
    assert_eq!(a.status().position, 0);

    let both = [delivered(1, 1, 2, 1, "first"), delivered(2, 2, 1, 1, "later")];
    assert!(a.receive(2, data(1, 1, "first")).ends_with(&both));
}

#[test]
fn own_message_follows_the_lead_and_gets_a_new_one() {
    let mut c = late(config(2));
    assert_eq!(bodies(&c.send(1, "x")), [data(1, LEAD + 1, "x")]);
    assert_eq!(leads(&c.fire(Timer::Flush)), [lead(2 * LEAD + 1, 1)]);

    // The promise outlasts the lateness.
    assert_eq!(c.command(Command::Late(false)), []);
    assert_eq!(bodies(&c.send(2, "y")), [data(2, 2 * LEAD + 2, "y")]);
    assert_eq!(bodies(&c.send(3, "z")), [data(3, 2 * LEAD + 3, "z")]);
}

#[test]
fn lead_is_renewed_halfway() {
    let mut c = late(config(2));
    c.receive(0, data(1, LEAD / 2, "x"));
    assert_eq!(bodies(&c.fire(Timer::Flush)), [clock(LEAD / 2, 0, &[1, 0, 0])]);

    c.receive(0, data(2, LEAD / 2 + 1, "y"));
    assert_eq!(leads(&c.fire(Timer::Flush)), [lead(LEAD / 2 + 1 + LEAD, 0)]);
}

#[test]
fn repeated_lead_does_not_grow() {
    let mut c = late(config(2));
    assert_eq!(leads(&c.command(Command::Late(true))), [lead(LEAD, 0)]);
}

#[test]
fn member_does_not_lead_past_a_message_that_waits_for_the_disk() {
    let mut c = late(Config { durable: true, ..config(2) });
    c.send(1, "x");
    assert_eq!(c.command(Command::Late(true)), []);

    c.handle(Input::Appended(2));
    assert_eq!(leads(&c.fire(Timer::Flush)), [lead(2 * LEAD + 1, 1)]);
}

#[test]
fn lead_ends_with_the_view() {
    let mut c = late(config(2));
    c.command(Command::Wedge);
    assert_eq!(c.command(Command::Late(true)), []);
    assert_eq!(c.machine.report(), Some(report(&[0, 0, 0], 0)));

    let end = cut(&[0, 0, 0], 0);
    c.gather(&end, &[]);
    c.close(&end);
    c.install(view(2, 3), &end);
    assert_eq!(bodies(&c.send(1, "x")), [data(1, 1, "x")]);
}

#[test]
fn times_stay_within_their_limits() {
    let mut a = Driver::new(0, 3);
    a.receive(2, lead(u64::MAX, 0));
    assert_eq!(a.status().ignored, 1);

    let mut c = Driver::outside(config(2));
    c.install(view(1, 3), &Cut { clock: LEAD_TIME_MAX + 1, ..Cut::bootstrap(3) });
    assert_eq!(c.command(Command::Late(true)), []);
}
