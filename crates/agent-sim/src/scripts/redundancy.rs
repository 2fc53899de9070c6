//! A calm network of library nodes sends few redundant copies. With real time, a late rumor would be requested again.

use super::before_start;
use crate::{fleet::Setup, millis, secs};
use roundelay::{Gossip, Node, Topic};
use tokio::time::sleep;

const NODES: usize = 20;
const RUMORS: usize = 100;

#[test]
fn few_copies_are_redundant() {
    before_start(Setup::of(1), |fleet| {
        let copies: u64 = fleet.run(0, async {
            let mut nodes: Vec<Node> = Vec::new();
            for index in 0..NODES {
                let gossip = Gossip::join(nodes.first().map(|it| it.listen_addr().to_string()));
                let address = format!("127.0.0.1:{}", 8000 + index);
                let builder = Node::builder(format!("p{index}").as_str()).listen(address.as_str());
                nodes.push(builder.gossip(gossip).spawn().await.unwrap());
            }
            sleep(secs(8)).await;

            for node in nodes.iter().cycle().take(RUMORS) {
                node.publish(Topic::default(), "text").await.unwrap();
                sleep(millis(5)).await;
            }
            sleep(secs(2)).await;
            nodes.iter().map(|node| node.traffic().rumors).sum()
        });

        let deliveries = (RUMORS * (NODES - 1)) as u64;
        let allowed = deliveries..=deliveries * 105 / 100;
        assert!(allowed.contains(&copies), "{copies} copies for {deliveries} deliveries");
    });
}
