//! A named subscriber hears of the messages that a restart has cost it, and of no others.

use super::{OBSERVER, before_start, observed, on_fleet};
use crate::{
    fleet::{Fleet, Setup, connect},
    secs, trace,
};
use roundelay_client::{Error, Event};
use tokio::time::timeout;

/// The file of a data directory with the summary of the last stop.
const STOP_FILE: &str = "last-stop";

fn describe(event: Event<roundelay_client::Message>) -> Option<String> {
    match event {
        Event::Message(message) => Some(String::from_utf8(message.payload.into()).unwrap()),
        Event::Missed(text) if text.contains("cannot tell") => Some("(unknown)".into()),
        Event::Missed(text) if text.contains("on this topic") => Some("(gap)".into()),
        Event::Missed(text) => Some(text),
        _ => None,
    }
}

/// Runs `subscribe news --as cron --once`. All machines share the state directory.
fn try_read(fleet: &mut Fleet, at: usize) -> Result<String, Error> {
    let state = fleet.data_dir(0).with_file_name("state");
    fleet.call(at, async move |client| {
        let mut stream = client.subscribe("news").name("cron").state_dir(state).once().await?;
        let mut words = Vec::new();
        while let Some(event) = stream.next().await? {
            words.extend(describe(event));
        }
        Ok(words.join(" "))
    })
}

fn read(fleet: &mut Fleet, at: usize) -> String {
    try_read(fleet, at).unwrap()
}

fn publish(fleet: &mut Fleet, at: usize, topic: &'static str, text: &'static str) {
    fleet.call(at, async move |client| client.publish(topic, text).await.unwrap());
    fleet.wait(secs(1));
}

fn is_traced(text: &str) -> bool {
    trace::lines().iter().any(|line| line.contains(text))
}

fn restart_all(fleet: &mut Fleet) {
    fleet.stop(&fleet.present());
    fleet.start_all(&fleet.present());
}

#[test]
fn orderly_restart_of_all_costs_only_the_unread_messages() {
    for (setup, at) in [(Setup::of(1), 0), (Setup::of(3), 1), (observed(), OBSERVER)] {
        on_fleet(setup, |fleet| {
            publish(fleet, 0, "news", "read");
            assert_eq!(read(fleet, at), "read");

            publish(fleet, 0, "other", "unwanted");
            for text in ["replaced", "value"] {
                fleet.call(0, async move |client| client.set("news", text).await.unwrap());
            }
            restart_all(fleet);
            assert_eq!(read(fleet, at), "value");

            publish(fleet, 0, "news", "lost");
            restart_all(fleet);
            restart_all(fleet);
            publish(fleet, 0, "news", "new");
            assert_eq!(read(fleet, at), "(gap) new");
            assert_eq!(read(fleet, at), "");
        });
    }
}

#[test]
fn agent_that_has_stopped_first_learns_the_rest_from_the_others() {
    for (topic, expected) in [("other", ""), ("news", "(gap)")] {
        on_fleet(Setup::of(3), |fleet| {
            assert_eq!(read(fleet, 1), "");

            fleet.stop(&[1]);
            publish(fleet, 0, topic, "lost");
            fleet.stop(&[0]);
            fleet.stop(&[2]);
            fleet.start_all(&[0, 1, 2]);
            assert_eq!(read(fleet, 1), expected);
        });
    }
}

#[test]
fn crash_of_the_last_agents_is_reported_once() {
    for (machines, stopped) in [(1, &[][..]), (3, &[]), (3, &[0])] {
        on_fleet(Setup::of(machines), |fleet| {
            restart_all(fleet);
            assert_eq!(read(fleet, 0), "");

            fleet.stop(stopped);
            publish(fleet, machines - 1, "news", "lost");
            (0..machines).for_each(|at| fleet.kill(at));
            fleet.start_all(&fleet.present());
            assert_eq!(read(fleet, 0), "(unknown)");
            assert_eq!(read(fleet, 0), "");
        });
    }
}

#[test]
fn period_with_a_crash_of_all_agents_may_be_incomplete() {
    let warns = |fleet: &mut Fleet, at: usize, seconds: u64| {
        fleet.call(at, async move |client| {
            let mut stream = client.subscribe("news").since(secs(seconds)).once().await.unwrap();
            let mut has_warned = false;
            while let Some(event) = stream.next().await.unwrap() {
                has_warned |= matches!(event, Event::Warning(text) if text.contains("this period"));
            }
            has_warned
        })
    };

    for (setup, at) in [(Setup::of(1), 0), (Setup::of(3), 1)] {
        on_fleet(setup, |fleet| {
            assert!(!warns(fleet, at, 3600));
            restart_all(fleet);
            assert!(!warns(fleet, at, 3600));

            fleet.present().into_iter().for_each(|at| fleet.kill(at));
            fleet.start_all(&fleet.present());
            assert!(warns(fleet, at, 3600));

            restart_all(fleet);
            fleet.wait(secs(10));
            assert!(warns(fleet, at, 3600) && !warns(fleet, at, 5));
        });
    }
}

#[test]
fn idle_subscriber_hears_of_a_crash_of_all_agents() {
    on_fleet(Setup::of(3), |fleet| {
        let subscriber = fleet.spawn(1, async {
            let mut stream = connect().await.subscribe("news").await.unwrap();
            describe(timeout(secs(40), stream.next()).await.unwrap().unwrap().unwrap())
        });
        fleet.wait(secs(3));

        (0..3).for_each(|at| fleet.kill(at));
        fleet.start_all(&[0, 1, 2]);
        assert_eq!(fleet.join(subscriber).unwrap(), "(unknown)");
    });
}

#[test]
fn crashes_of_one_agent_at_a_time_are_no_gap() {
    for (setup, at) in [(observed(), 0), (observed(), OBSERVER)] {
        on_fleet(setup, |fleet| {
            assert_eq!(read(fleet, at), "");

            for at in [0, 1, 2, OBSERVER, 0, 1, 2] {
                fleet.kill(at);
                fleet.start_all(&[at]);
                fleet.wait(secs(3));
            }
            assert_eq!(read(fleet, at), "");
        });
    }
}

#[test]
fn message_of_a_stop_is_gone_only_when_its_publisher_has_ended() {
    for (is_killed, expected) in [(false, "late"), (true, "(gap)")] {
        on_fleet(observed(), |fleet| {
            assert_eq!(read(fleet, 2), "");

            // The publisher reaches only n1, which gets the message in its last moment in the group.
            for member in [0, 2] {
                fleet.cut_link(OBSERVER, member);
            }
            fleet.wait(secs(20));
            fleet.terminate(1);
            assert!(fleet.await_step(1, 3));
            for member in [0, 2] {
                fleet.cut_link(1, member);
            }
            fleet.call(OBSERVER, async |client| client.publish("news", "late").await.unwrap());
            assert!(fleet.run_until(secs(30), |fleet| !fleet.is_any_stopping()));

            fleet.heal();
            fleet.isolate(OBSERVER);
            fleet.start_all(&[1]);
            assert_eq!(read(fleet, 2), "");

            if is_killed {
                fleet.kill(OBSERVER);
            }
            fleet.heal();
            fleet.wait(secs(20));
            assert_eq!(read(fleet, 2), expected);
        });
    }
}

#[test]
fn agents_without_a_key_vouch_for_those_that_they_have_met() {
    on_fleet(Setup { has_key: false, ..Setup::of(3) }, |fleet| {
        assert_eq!(read(fleet, 0), "");
        fleet.kill(0);
        fleet.start_all(&[0]);
        assert_eq!(read(fleet, 0), "");

        restart_all(fleet);
        assert_eq!(read(fleet, 0), "(unknown)");
    });
}

#[test]
fn new_subscriber_misses_nothing_from_before_its_start() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.stop(&[0]);
        publish(fleet, 1, "news", "old");
        fleet.stop(&[1, 2]);

        fleet.start(0);
        let subscriber = fleet.spawn(0, async {
            let mut stream = connect().await.subscribe("news").await.unwrap();
            describe(stream.next().await.unwrap().unwrap())
        });
        fleet.wait(secs(3));

        fleet.start_all(&[1, 2]);
        fleet.wait(secs(10));
        publish(fleet, 1, "news", "new");
        assert_eq!(fleet.join(subscriber).unwrap(), "new");
    });
}

#[test]
fn summary_from_a_backup_hides_no_later_message() {
    on_fleet(Setup::of(1), |fleet| {
        assert_eq!(read(fleet, 0), "");
        fleet.stop(&[0]);
        let restore = fleet.back_up(0);

        fleet.start_all(&[0]);
        publish(fleet, 0, "news", "lost");
        fleet.stop(&[0]);
        std::fs::remove_file(fleet.data_dir(0).join(STOP_FILE)).unwrap();

        restore(fleet);
        fleet.start_all(&[0]);
        assert_eq!(read(fleet, 0), "(unknown)");
    });
}

#[test]
fn agent_does_without_a_summary_that_is_damaged_or_cannot_be_written() {
    on_fleet(Setup::of(1), |fleet| {
        assert_eq!(read(fleet, 0), "");
        fleet.stop(&[0]);
        fleet.write_data(0, STOP_FILE, "a damaged file of some length");
        fleet.start_all(&[0]);
        assert_eq!(read(fleet, 0), "(unknown)");

        std::fs::create_dir(fleet.data_dir(0).join(STOP_FILE)).unwrap();
        fleet.stop(&[0]);
        assert!(fleet.has_printed(0, "cannot save which messages were published"));
        fleet.start_all(&[0]);
        assert_eq!(read(fleet, 0), "(unknown)");
    });
}

#[test]
fn restart_for_a_new_list_saves_the_summary() {
    before_start(Setup::of(3), |fleet| {
        fleet.start(0);
        fleet.wait(secs(5));

        // The next start would remove the file, so only a failed attempt leaves a trace.
        std::fs::create_dir(fleet.data_dir(0).join(STOP_FILE)).unwrap();
        fleet.add_machine(false);
        assert!(fleet.run_until(secs(30), |_| is_traced("the list of machines has changed")));
        assert!(is_traced("cannot save which messages were published"));
    });
}

#[test]
fn progress_follows_a_reader_to_the_replacement_of_its_agent() {
    on_fleet(Setup::of(3), |fleet| {
        publish(fleet, 0, "news", "one");
        assert_eq!(read(fleet, 1), "one");
        assert_eq!(read(fleet, 0), "one", "each running agent has its own progress");

        let leaving = fleet.leave(1);
        fleet.join(leaving).unwrap();
        fleet.discard(1);
        publish(fleet, 0, "news", "two");

        let new = fleet.add_machine(false);
        fleet.start_all(&[new]);
        assert_eq!(read(fleet, new), "two");
        assert!(is_traced("the subscription cron continues with its progress at n1"));
        assert_eq!(read(fleet, 2), "one two", "only one reader gets the former progress");
    });
}

#[test]
fn reader_refuses_the_progress_at_an_agent_that_may_return() {
    on_fleet(Setup::of(3), |fleet| {
        publish(fleet, 0, "news", "one");
        assert_eq!(read(fleet, 1), "one");

        fleet.stop(&[1]);
        let refusal = try_read(fleet, 2).unwrap_err().to_string();
        assert!(refusal.contains("subscriptions/n1/cron.json. If this agent"), "{refusal}");

        fleet.start_all(&[1]);
        assert_eq!([read(fleet, 1), read(fleet, 2)], ["", "one"]);
    });
}

#[test]
fn observer_that_is_away_keeps_its_progress() {
    on_fleet(observed(), |fleet| {
        publish(fleet, 0, "news", "one");
        assert_eq!(read(fleet, OBSERVER), "one");

        fleet.stop(&[OBSERVER]);
        let refusal = try_read(fleet, 0).unwrap_err().to_string();
        assert!(refusal.contains("If this agent replaces that one"), "{refusal}");

        fleet.start_all(&[OBSERVER]);
        assert_eq!(read(fleet, OBSERVER), "");
    });
}
