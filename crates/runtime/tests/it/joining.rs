//! Creating and joining a group, and the reasons that a waiting node gives.

use crate::{
    addresses,
    testing::{sees, soon},
    trio::stopped,
};
use roundelay::{Builder, Event, Group, Node, NotReady, TopicError, Trigger, core::bootstrap};
use std::time::Duration;

const MOMENT: Duration = Duration::from_millis(100);
const LONG: Duration = Duration::from_mins(1);

fn builder(name: &str, address: &str, group: Group) -> Builder {
    Node::builder(name).listen(address).group(group)
}

async fn member(builder: Builder) -> Node {
    let node = builder.start().await.unwrap();
    node.wait_ready(LONG).await.unwrap();
    node
}

#[tokio::test]
async fn joining_nodes_wait_for_the_creator() {
    let all: [_; 3] = addresses();
    let join = Group::join(&all).trigger(Trigger::FirstOfList);

    let p2 = builder("p2", &all[1], join.clone()).start().await.unwrap();
    assert_eq!(p2.start_group().await, Err(bootstrap::StartError::NoGroup));
    assert_eq!(p2.wait_ready(MOMENT).await, Err(NotReady::Joining(all.to_vec())));

    // The two find each other first, and have to keep looking for a member.
    let p3 = builder("p3", &all[2], join).start().await.unwrap();
    sees(&p3, "p2", roundelay::PeerState::Up).await;
    assert!(p3.wait_ready(MOMENT).await.is_err());

    let p1 = member(builder("p1", &all[0], Group::create())).await;
    for node in [p2.clone(), p3.clone()] {
        assert!(node.wait_ready(LONG).await.unwrap().position(p1.name().id()).is_some());
    }
}

#[tokio::test]
async fn fixed_group_names_missing_members() {
    let [own, second, third] = addresses();
    let builder = builder("p1", &own, Group::of(["p1", "p2", "p3"]));
    let node = builder.peer("p2", second).peer("p3", third).start().await.unwrap();

    let missing = vec!["p2".into(), "p3".into()];
    assert_eq!(node.wait_ready(MOMENT).await, Err(NotReady::WaitingFor(missing)));

    node.leave().await;
    assert_eq!(node.wait_ready(LONG).await, Err(NotReady::Stopped));
}

#[tokio::test]
async fn restarted_creator_reports_no_other_group() {
    let all: [_; 3] = addresses();
    let p1 = member(builder("p1", &all[0], Group::create())).await;
    let p2 = member(builder("p2", &all[1], Group::join(&all))).await;
    let _p3 = member(builder("p3", &all[2], Group::join(&all))).await;

    let events = p1.events();
    drop(p1);
    stopped(events).await;

    let mut again = builder("p1", &all[0], Group::join(&all));
    let events = [again.events(), p2.events()];
    drop((member(again).await, p2));

    for mut events in events {
        while let Some(event) = soon("the stop", events.next()).await {
            let is_alarm = match &event {
                Event::Founding(event) => matches!(event, bootstrap::Event::OtherGroup { .. }),
                Event::Link(line) => line.contains("different group"),
                event => matches!(event, Event::MissedBy { .. }),
            };
            assert!(!is_alarm, "{event:?}");
        }
    }
}

#[tokio::test]
async fn members_publish_on_named_topics() {
    let all: [_; 2] = addresses();
    let p1 = member(builder("p1", &all[0], Group::create())).await;
    let p2 = member(builder("p2", &all[1], Group::join(&all))).await;

    assert_eq!(p2.subscribe_to("").unwrap_err(), TopicError::BadName);
    assert_eq!(p1.publish_to("a\n", "lost").await, Err(TopicError::BadName));

    let mut rumors = p2.subscribe_to("deploys").unwrap();
    let sender = p1.clone();
    let published = tokio::spawn(async move { sender.publish_to("deploys", "web 2.1").await });
    published.await.unwrap().unwrap();
    assert_eq!(soon("the rumor", rumors.next()).await.unwrap().unwrap().payload, "web 2.1");
}
