//! Tests the example `configuration`.

use super::{example, free_addresses, start_joining};
use std::{thread, time::Duration};

/// After this time, the example has forgotten a rumor.
const FORGOTTEN: Duration = Duration::from_secs(5);

#[test]
fn newest_setting_reaches_late_nodes() {
    let program = example("configuration");
    let peers = free_addresses();
    let start = |peer| start_joining(&program, &peers, peer);

    let mut p1 = start(0);
    let p2 = start(1);
    p1.input("green");
    assert_eq!([p1.next(), p2.next()], ["green"; 2]);

    thread::sleep(FORGOTTEN);
    let mut p3 = start(2);
    assert_eq!(p3.next(), "green");

    p3.input("blue");
    assert_eq!([p1.next(), p2.next(), p3.next()], ["blue"; 3]);
}
