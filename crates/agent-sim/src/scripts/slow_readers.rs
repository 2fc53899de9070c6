//! A reader gets each message, or hears that it is missing.

use super::on_fleet;
use crate::{
    fleet::{Fleet, Program, Setup, TINY_STORES, connect},
    secs,
};
use roundelay_client::{Error, ErrorKind, Event, Stream};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A tiny store has room for about 16 messages of this size.
const MESSAGE_BYTES: usize = 4 << 10;
const BURST: usize = 160;

/// The number of messages that a subscriber has got, and its number of reports of missing ones.
type Outcome = (usize, usize);

/// Restarts an agent apart from the others, so that it is still catching up when its subscriber starts.
fn start_with_agent(fleet: &mut Fleet, at: usize, busy: Duration) -> Program<Outcome> {
    fleet.kill(at);
    fleet.cut_off(&[at]);
    fleet.start(at);

    let subscriber = fleet.spawn(at, subscribe(busy));
    fleet.wait(secs(2));
    subscriber
}

async fn subscribe(busy: Duration) -> Outcome {
    let mut stream = connect().await.subscribe("log").await.unwrap();
    sleep(busy).await;

    let mut messages = 0;
    let mut reports = 0;
    while let Ok(event) = timeout(secs(40), stream.next()).await {
        match event.unwrap().unwrap() {
            Event::Message(_) => messages += 1,
            Event::Missed(_) => reports += 1,
            _ => {}
        }
    }
    (messages, reports)
}

fn publish(fleet: &mut Fleet, at: usize, count: usize) {
    fleet.call(at, async move |client| {
        for _ in 0..count {
            client.publish("log", vec![0; MESSAGE_BYTES]).await.unwrap();
        }
    });
}

#[test]
fn early_subscriber_that_falls_behind_hears_of_its_gap() {
    on_fleet(Setup { limits: TINY_STORES, ..Setup::of(2) }, |fleet| {
        let subscriber = start_with_agent(fleet, 1, secs(60));
        (0..3).for_each(|_| fleet.publish_unconfirmed(1, "log", vec![0; MESSAGE_BYTES]));
        fleet.heal();
        publish(fleet, 1, BURST - 3);

        let (messages, reports) = fleet.join(subscriber);
        assert!(messages < BURST && reports > 0, "{messages} messages, {reports} reports");
    });
}

#[test]
fn early_subscriber_hears_of_a_burst_that_its_agent_has_missed() {
    on_fleet(Setup { limits: TINY_STORES, ..Setup::of(3) }, |fleet| {
        let subscriber = start_with_agent(fleet, 2, Duration::ZERO);
        publish(fleet, 0, BURST);
        fleet.heal();

        let (messages, reports) = fleet.join(subscriber);
        assert!(messages < BURST && reports > 0, "{messages} messages, {reports} reports");
    });
}

/// Starts a slow reader with `once`, and restarts its agent. Returns the number of its messages.
fn read_once_across_a_restart(fleet: &mut Fleet) -> Result<usize, Error> {
    // The connection must not have room for all of them.
    fleet.call(0, async |client| {
        for _ in 0..12 {
            client.publish("log", vec![0; 600 << 10]).await.unwrap();
        }
    });
    let reader = fleet.spawn(0, async {
        let mut stream = connect().await.subscribe("log").once().await?;
        sleep(secs(20)).await;

        let mut count = 0;
        while let Some(event) = stream.next().await? {
            count += usize::from(matches!(event, Event::Message(_)));
        }
        Ok(count)
    });

    fleet.wait(secs(5));
    fleet.kill(0);
    fleet.start(0);
    fleet.wait(secs(5));
    publish(fleet, 0, 3);
    fleet.join(reader)
}

#[test]
fn reader_keeps_its_first_end_across_a_restart() {
    on_fleet(Setup::of(3), |fleet| assert_eq!(read_once_across_a_restart(fleet), Ok(12)));
}

#[test]
fn reader_fails_if_its_agent_has_forgotten_its_end() {
    on_fleet(Setup::of(1), |fleet| {
        assert_eq!(read_once_across_a_restart(fleet).unwrap_err().kind(), ErrorKind::Unavailable);
    });
}

#[test]
fn reader_of_the_order_fails_if_its_agent_stays_outside_its_group() {
    on_fleet(Setup::of(3), |fleet| {
        // The connection must not have room for all of them.
        fleet.call(0, async |client| {
            for _ in 0..12 {
                client.send(vec![0; 600 << 10]).await.unwrap();
            }
        });
        let reader = fleet.spawn(0, async {
            let mut stream = connect().await.deliveries().start(1).once().await?;
            stream.next().await?;
            sleep(secs(20)).await;

            while stream.next().await?.is_some() {}
            Ok::<_, Error>(())
        });

        fleet.wait(secs(5));
        (0..3).for_each(|at| fleet.kill(at));
        fleet.start(0);
        assert_eq!(fleet.join(reader).unwrap_err().kind(), ErrorKind::Unavailable);
    });
}

/// Runs a named reader of both kinds of messages, whose work fails for `bad`. Returns the texts that it has finished.
fn read_until_failure(fleet: &mut Fleet, at: usize, bad: &'static str) -> [Vec<String>; 2] {
    let dir = fleet.data_dir(at).with_file_name("readers");
    fleet.call(at, async move |client| {
        let published = client.subscribe("orders").name("shop").state_dir(&dir).once().await;
        let published = finish_until(published.unwrap(), |it| it.payload.into(), bad).await;

        let ordered = client.deliveries().name("ledger").state_dir(&dir).once().await;
        [published, finish_until(ordered.unwrap(), |it| it.payload.into(), bad).await]
    })
}

async fn finish_until<T>(mut stream: Stream<T>, text: fn(T) -> Vec<u8>, bad: &str) -> Vec<String> {
    let mut finished = Vec::new();
    while let Some(event) = stream.next().await.unwrap() {
        let Event::Message(message) = event else { continue };
        match String::from_utf8(text(message)).unwrap() {
            // A program that fails drops its stream.
            text if text == bad => break,
            text => finished.push(text),
        }
    }
    finished
}

#[test]
fn named_reader_gets_a_failed_message_again_after_a_crash_of_its_agent() {
    on_fleet(Setup::of(3), |fleet| {
        for text in ["one", "two", "three"] {
            fleet.call(0, async move |client| client.publish("orders", text).await.unwrap());
            fleet.send(0, text);
            fleet.wait(secs(1));
        }
        assert_eq!(read_until_failure(fleet, 1, "two"), [["one"]; 2]);

        fleet.kill(1);
        fleet.start_all(&[1]);
        assert_eq!(read_until_failure(fleet, 1, "three"), [["two"]; 2]);
        assert_eq!(read_until_failure(fleet, 1, "none"), [["three"]; 2]);
    });
}
