//! The warning about a short time to live is true, and so is its advice.

use super::on_fleet;
use crate::{
    fleet::{Setup, connect},
    millis, secs,
};
use roundelay_agent::health::short_ttl;

#[test]
fn holder_without_a_warning_outlasts_a_frozen_member() {
    assert!(short_ttl(secs(2), None, 0).unwrap().ends_with("use at least 7s"));
    assert!(short_ttl(secs(7), Some(secs(2)), 0).unwrap().ends_with("use at least 8s"));

    for (ttl, delay_ms) in [(2, 0), (7, 0), (7, 300), (7, 600)] {
        on_fleet(Setup::of(3), |fleet| {
            let holder = fleet.spawn(1, async move {
                connect().await.lock("service").ttl(secs(ttl)).await.unwrap().lost().await
            });
            fleet.wait(secs(3) + millis(delay_ms));
            fleet.freeze(0);
            fleet.wait(secs(15));

            assert_eq!(holder.is_running(), short_ttl(secs(ttl), None, 0).is_none());
        });
    }
}
