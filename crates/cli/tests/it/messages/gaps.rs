//! A subscriber hears of the messages that its agent no longer stores.

use super::agents;

const WARNING: &str = "messages of this period may be missing";

#[test]
fn period_that_is_not_stored_whole_is_only_a_warning() {
    let group = agents(1, 0);
    group.dir.write("large", vec![b'x'; 44 << 20]);
    group.ok(0, "publish quiet kept");
    for _ in 0..3 {
        group.ok(0, "publish log --file large");
    }

    let busy = group.run(0, "subscribe log --since 1h --once --as a --save saved");
    assert_eq!(busy.reports(0, WARNING).stdout.lines().count(), 2);

    let quiet = group.run(0, "subscribe quiet --since 1h --once");
    assert!(!quiet.prints(0, "kept").stderr.contains(WARNING));
}
