//! More calls wait for the audience of their message than an agent asks about at once.

use super::{expect_since, on_fleet};
use crate::{
    fleet::{Fleet, Program, Setup, calls},
    secs, trace,
};
use futures_util::future::join_all;
use roundelay_client::api::v1;
use std::time::Duration;

/// More nodes than the fleet has.
const TOO_MANY: u64 = 4;
/// More calls than fit into the table of questions.
const BURST: usize = 1124;

impl Fleet {
    /// Starts this many calls at once on the first machine. Each waits for a number of nodes, or for all with 0.
    fn publish_for(
        &mut self,
        nodes: u64,
        within: Duration,
        count: usize,
    ) -> Program<Vec<v1::Reach>> {
        let audience = Some(v1::Audience { nodes, within_ms: Some(within.as_millis() as u64) });
        let request = v1::PublishRequest { topic: "rows".into(), audience, ..<_>::default() };

        self.spawn(0, async move {
            let calls = calls().await.unwrap();
            let publish = async |_| calls.clone().publish(request.clone()).await;

            let answers = join_all((0..count).map(publish)).await;
            answers.into_iter().map(|it| it.unwrap().into_inner().reach.unwrap()).collect()
        })
    }
}

#[test]
fn burst_is_confirmed_without_a_pause() {
    on_fleet(Setup::of(3), |fleet| {
        let began = trace::now();
        let burst = fleet.publish_for(0, secs(30), BURST);

        assert!(fleet.join(burst).iter().all(|reach| reach.enough && reach.heard == 3));
        expect_since(began, Duration::ZERO..=secs(2));
    });
}

#[test]
fn calls_that_are_never_confirmed_hold_up_no_others() {
    on_fleet(Setup::of(3), |fleet| {
        let burst = fleet.publish_for(TOO_MANY, secs(8), BURST);
        fleet.wait(secs(3));

        let began = trace::now();
        let other = fleet.publish_for(0, secs(3), 1);
        assert_eq!(fleet.join(other)[0].heard, 3);
        expect_since(began, Duration::ZERO..=secs(1));

        assert!(fleet.join(burst).iter().all(|reach| !reach.enough && reach.heard == 3));
    });
}
