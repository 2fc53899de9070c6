//! A reader gets each message once, or a gap, although its agent is away for a while.

use super::{OBSERVER, observed, on_fleet};
use crate::{
    fleet::{Fleet, Setup, connect},
    millis, secs,
};
use roundelay::host::simulated::Limits;
use roundelay_client::Event;
use std::time::Duration;
use tokio::time::{sleep, timeout};

fn publish(fleet: &mut Fleet, text: &'static str) {
    fleet.call(0, async move |client| client.publish("news", text).await.unwrap());
    fleet.wait(secs(1));
}

#[test]
fn subscriber_continues_after_a_restart_of_its_agent() {
    on_fleet(Setup::of(3), |fleet| {
        let subscriber = fleet.spawn(1, async {
            let mut stream = connect().await.subscribe("news").await.unwrap();
            let mut texts = Vec::new();
            while let Ok(event) = timeout(secs(15), stream.next()).await {
                if let Some(Event::Message(message)) = event.unwrap() {
                    texts.push(message.payload);
                }
            }
            texts
        });
        fleet.wait(secs(3));

        publish(fleet, "before");
        fleet.stop(&[1]);
        publish(fleet, "meanwhile");
        fleet.start_all(&[1]);
        publish(fleet, "after");
        assert_eq!(fleet.join(subscriber), ["before", "meanwhile", "after"]);
    });
}

#[test]
fn large_message_that_is_partly_stored_is_a_gap() {
    // An agent stores 1 MiB, so the others keep three of the files, and the end of the first one.
    let limits = Limits { published_divisor: Some(128), ..Limits::default() };

    on_fleet(Setup { limits, ..Setup::of(3) }, |fleet| {
        let subscriber = fleet.spawn(1, async {
            let mut stream = connect().await.subscribe("news").await.unwrap();
            while let Ok(event) = timeout(secs(30), stream.next()).await {
                if let Some(Event::Missed(_)) = event.unwrap() {
                    return true;
                }
            }
            false
        });
        fleet.wait(secs(3));
        publish(fleet, "before");

        fleet.stop(&[1]);
        for _ in 0..4 {
            fleet.call(0, async |client| client.publish("news", vec![0; 300_000]).await.unwrap());
            fleet.wait(secs(2));
        }
        fleet.start_all(&[1]);
        assert!(fleet.join(subscriber), "the subscriber has heard of no gap");
    });
}

#[test]
fn observer_gets_the_ordered_messages_that_it_has_missed() {
    on_fleet(observed(), |fleet| {
        let texts = ["before", "one", "two", "three"];
        fleet.send(OBSERVER, texts[0]);
        fleet.wait(secs(1));

        // Its calls have to fail, so that it resumes with a new one.
        fleet.cut_off(&[OBSERVER]);
        fleet.wait(secs(15));
        texts[1..].iter().for_each(|text| _ = fleet.send(0, text));
        fleet.heal();

        let reader = fleet.spawn(OBSERVER, read_order(texts.len(), Duration::ZERO));
        assert_eq!(fleet.join(reader), texts);
    });
}

#[test]
fn slow_reader_skips_nothing_when_its_agent_crashes() {
    on_fleet(Setup::of(3), |fleet| {
        let texts = ["one", "two", "three", "four", "five", "six", "after"];
        let reader = fleet.spawn(1, read_order(texts.len(), secs(3)));
        for text in &texts[..6] {
            fleet.send(0, text);
            fleet.wait(millis(100));
        }

        fleet.kill(1);
        fleet.start_all(&[1]);
        fleet.send(0, texts[6]);
        assert_eq!(fleet.join(reader), texts);
    });
}

/// Reads the first ordered messages, and needs this time for each.
async fn read_order(count: usize, work: Duration) -> Vec<String> {
    let mut stream = connect().await.deliveries().start(1).await.unwrap();
    let mut texts = Vec::new();

    while texts.len() < count {
        match stream.next().await.unwrap().unwrap() {
            Event::Message(message) => {
                assert_eq!(message.position, texts.len() as u64 + 1);
                texts.push(String::from_utf8(message.payload.into()).unwrap());
                sleep(work).await;
            }
            Event::Gap(positions) => panic!("the agent lacks {positions:?}"),
            _ => {}
        }
    }
    texts
}
