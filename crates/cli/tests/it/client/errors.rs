//! Errors have their documented kind and a source, and name no flags.

use super::connect;
use crate::harness::{Group, ms, secs};
use roundelay_client::{Client, Error, ErrorKind, Schedule, Turn};
use std::{error::Error as _, fmt::Debug, io};

#[tokio::test]
async fn wrong_arguments_are_invalid() {
    let group = Group::joined(1, "");
    let client = connect(&group, 0).await;
    client.send("a").id("x").await.unwrap();

    let refusal = fails(client.lock("a").shared().permits(2), ErrorKind::Invalid).await;
    assert!(refusal.source().is_some());

    fails(Client::connect_to("127.0.0.1:port"), ErrorKind::Invalid).await;
    fails(client.lock("a").ttl(ms(1)), ErrorKind::Invalid).await;
    fails(client.lock("a").ttl(secs(2)).grace(secs(60)), ErrorKind::Invalid).await;
    fails(client.lock("a").permits(2000), ErrorKind::Invalid).await;
    fails(client.lock("a").note("two\nlines"), ErrorKind::Invalid).await;
    fails(client.job("a", Schedule::Cron("0 0 30 2 *".into())), ErrorKind::Invalid).await;
    fails(client.acquire("a", secs(0)), ErrorKind::Invalid).await;
    fails(client.renew("a", "no id"), ErrorKind::Invalid).await;
    fails(client.break_lock(""), ErrorKind::Invalid).await;
    fails(client.pause("unknown"), ErrorKind::Invalid).await;
    fails(client.get("two\nlines"), ErrorKind::Invalid).await;
    fails(client.subscribe("two\nlines"), ErrorKind::Invalid).await;
    fails(client.send("b").id("x"), ErrorKind::Invalid).await;

    let file = group.dir.join("file");
    std::fs::write(&file, "").unwrap();
    let tilde = fails(client.deliveries().name("a").state_dir("~/a"), ErrorKind::Invalid).await;
    assert!(tilde.to_string().contains("write the full path"), "{tilde}");

    let unusable = fails(client.deliveries().name("a").state_dir(file), ErrorKind::Invalid).await;
    assert_eq!(system_error(&unusable), Some(io::ErrorKind::NotADirectory));
}

#[tokio::test]
async fn absent_agent_is_unavailable() {
    let mut group = Group::joined(1, "");
    let client = connect(&group, 0).await.with_timeout(ms(100));
    group.kill(&[0]);

    for error in [
        fails(Client::connect_to(&group.address(0)), ErrorKind::Unavailable).await,
        fails(client.lock("a"), ErrorKind::Unavailable).await,
        fails(client.acquire("a", secs(10)), ErrorKind::Unavailable).await,
    ] {
        assert_eq!(system_error(&error), Some(io::ErrorKind::ConnectionRefused));
    }
}

#[tokio::test]
async fn agent_without_a_disk_names_no_flags() {
    let mut group = Group::new(1);
    group.join(0, "");
    let client = connect(&group, 0).await;

    let error = fails(client.acquire("a", secs(600)), ErrorKind::Invalid).await;
    assert!(error.to_string().ends_with("give every member a data directory"), "{error}");
}

#[tokio::test]
async fn refusal_without_a_group_has_a_source() {
    let mut group = Group::new(1);
    group.start(0, &format!("--join {} --data-dir $NAME", group.address(1))).wait_for("ready");
    let client = connect(&group, 0).await.with_timeout(secs(1));

    assert!(fails(client.lock("a"), ErrorKind::Unavailable).await.source().is_some());
}

#[tokio::test]
async fn withheld_job_names_the_calls_that_run_it() {
    let group = Group::joined(1, "");
    let client = connect(&group, 0).await;
    let job = || client.job("a", Schedule::Every(secs(3600))).attempts(1);
    let names = async |remedy| {
        let Ok(Turn::Withheld(reason)) = job().await else { panic!("the job must not run") };
        assert!(reason.contains(remedy) && !reason.contains("--"), "{reason}");
    };

    let Ok(Turn::Due(guard)) = job().await else { panic!("a new job is due") };
    guard.finish(1).await.unwrap();
    names("`Schedule::Now`").await;

    client.pause("a").await.unwrap();
    names("`Client::resume`").await;
}

pub(super) async fn fails<T: Debug>(
    call: impl IntoFuture<Output = Result<T, Error>>,
    kind: ErrorKind,
) -> Error {
    let error = call.await.expect_err("the call has to fail");
    let text = error.to_string();

    assert_eq!(error.kind(), kind, "{error:?}");
    assert!(!text.contains("--") && !text.contains("the command"), "{text}");
    error
}

fn system_error(error: &Error) -> Option<io::ErrorKind> {
    error.source()?.downcast_ref().map(io::Error::kind)
}
