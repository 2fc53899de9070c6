//! The key of a running group changes as described in SECURITY.md. No agent restarts.

use super::{OBSERVER, before_start, observed};
use crate::{
    fleet::{Fleet, Program, Setup, calls},
    millis, secs, trace,
};
use roundelay::{Credentials, file};
use roundelay_agent::web;
use roundelay_client::{
    api::v1::{self, lock_event::Kind},
    calls::status,
    connection::{Agent, Client, MemberTarget},
};
use std::{
    future::poll_fn,
    path::{Path, PathBuf},
    pin::Pin,
    time::Duration,
};
use tempfile::TempDir;
use tonic::codegen::Body as _;

const OLD: usize = 0;
const NEW: usize = 1;
/// The keys in the file at the start, and after each step.
const STEPS: [&[usize]; 4] = [&[OLD], &[OLD, NEW], &[NEW, OLD], &[NEW]];

/// An agent reads its file, and then gives a connection a moment to be renewed.
const TIME_TO_REMOVE: Duration = secs(14);

/// Two keys, and the files that contain them.
struct Keys {
    dir: TempDir,
    keys: [String; 2],
}

impl Keys {
    fn new() -> Self {
        let keys = [(); 2].map(|()| Credentials::new_group_key().unwrap());
        Self { dir: tempfile::tempdir().unwrap(), keys }
    }

    fn install(&self, name: &str, step: &[usize]) -> PathBuf {
        let path = self.dir.path().join(name);
        let text: String = step.iter().map(|key| self.keys[*key].as_str()).collect();
        file::replace(&path, text.as_bytes()).unwrap();
        path
    }

    /// Starts all agents with the old key, each in a file with its name.
    fn start(&self, fleet: &mut Fleet) {
        for at in fleet.present() {
            let flag = format!("--group-key={}", self.install(fleet.name(at), STEPS[0]).display());
            fleet.start_with(at, &[&flag]);
        }
        for at in fleet.present() {
            fleet.lock(at, "ready");
        }
    }
}

fn target(fleet: &Fleet, at: usize, key_file: &Path) -> MemberTarget {
    let address = format!("{}:7464", fleet.name(at));
    MemberTarget { address, credentials: Some(Credentials::group_key(key_file)) }
}

/// Holds a lock that depends on its connections. Returns the time of its loss.
async fn hold_ordinary(mut calls: Client, lock: &str) -> Duration {
    let request = v1::LockRequest { lock: lock.into(), ..<_>::default() };
    let mut events = calls.lock(request).await.unwrap().into_inner();

    while let Ok(Some(event)) = events.message().await
        && !matches!(event.kind, Some(Kind::Lost(_)))
    {}
    trace::now()
}

/// Starts a client of the first agent with a key file. It runs until it loses its lock.
fn start_client(fleet: &mut Fleet, key_file: &Path) -> Program<Duration> {
    let member = target(fleet, 0, key_file);
    fleet.spawn(0, async move {
        hold_ordinary(Agent::reach_member(&member).await.unwrap().calls, "client").await
    })
}

/// Follows the feed for the dashboard of the first agent until that ends.
fn start_dashboard(fleet: &mut Fleet, key_file: &Path) -> Program<()> {
    let MemberTarget { address, credentials } = target(fleet, 0, key_file);
    fleet.spawn(1, async move {
        let mut feed = web::get(&address, credentials.as_ref(), "/api/feed").await.unwrap();
        while let Some(Ok(_)) = poll_fn(|cx| Pin::new(feed.body_mut()).poll_frame(cx)).await {}
    })
}

fn set(fleet: &mut Fleet, at: usize, topic: &'static str, value: &'static str) -> bool {
    fleet
        .call(at, async move |client| client.with_timeout(secs(20)).set(topic, value).await.is_ok())
}

/// Returns the finding of `doctor --all` about the keys.
fn keys_in_doctor(fleet: &mut Fleet) -> (v1::Severity, String) {
    let diagnosis = fleet.run(0, async {
        calls().await.unwrap().diagnose(v1::DiagnoseRequest::default()).await.unwrap().into_inner()
    });
    let finding = diagnosis.findings.into_iter().find(|it| it.check == "keys").unwrap();
    (finding.severity(), finding.text)
}

/// Whether a program on another machine can call an agent with this key file.
fn can_call(fleet: &mut Fleet, at: usize, key_file: &Path) -> bool {
    let member = target(fleet, at, key_file);
    fleet
        .run((at + 1) % 3, async move { status(&Agent::reach_member(&member).await?).await })
        .is_ok()
}

#[test]
fn key_changes_without_a_restart() {
    let keys = Keys::new();
    let install = |name, step| keys.install(name, step);

    before_start(Setup::of(3), |fleet| {
        let flag = format!("--group-key={}", install("group.key", STEPS[0]).display());
        (0..3).for_each(|at| fleet.start_with(at, &[&flag]));
        let holder = fleet.hold(1, "service");

        for step in &STEPS[1..] {
            install("group.key", step);
            fleet.wait(secs(10));

            // Each side uses its first key, and trusts all of them.
            for caller in STEPS {
                let is_trusted = step.contains(&caller[0]) && caller.contains(&step[0]);
                let key_file = install("caller.key", caller);
                for at in 0..3 {
                    assert_eq!(
                        can_call(fleet, at, &key_file),
                        is_trusted,
                        "{caller:?} calls {step:?}"
                    );
                }
            }
        }

        // This machine has never had the old key.
        let late = fleet.add_machine(false);
        fleet.start_with(late, &[&flag]);
        fleet.lock(late, "late");
        assert!(holder.is_running());
    });
}

#[test]
fn removed_key_ends_all_connections() {
    const LEFT_BEHIND: [usize; 2] = [2, OBSERVER];
    let keys = Keys::new();

    before_start(observed(), |fleet| {
        keys.start(fleet);
        assert!(set(fleet, 0, "password", "old"));

        let stolen = keys.install("stolen", STEPS[0]);
        let client = start_client(fleet, &stolen);
        let dashboard = start_dashboard(fleet, &stolen);
        fleet.wait(secs(1));
        let waiter = fleet.wait_for_lock(1, "client");

        for step in &STEPS[1..] {
            assert!(client.is_running() && dashboard.is_running());
            (0..2).for_each(|at| drop(keys.install(fleet.name(at), step)));
            fleet.wait(TIME_TO_REMOVE);
        }
        assert!(!client.is_running() && !dashboard.is_running());

        // The client may work until its last deadline.
        assert!(fleet.join(client) + secs(2) < fleet.join(waiter));

        assert!(set(fleet, 0, "password", "new"));
        for at in LEFT_BEHIND {
            assert!(!set(fleet, at, "config", "changed"));
            let value = fleet.call(at, async |client| client.local().get("password").await);
            assert_eq!(value.unwrap().unwrap().payload, "old");
        }
        assert!(fleet.call(0, async |client| client.get("config").await).unwrap().is_none());
    });
}

#[test]
fn change_of_the_key_interrupts_no_connection() {
    // The machines take each step one after the other, as soon as the guide allows.
    for order in [[0, 1, 2, OBSERVER], [OBSERVER, 2, 1, 0]] {
        let keys = Keys::new();

        before_start(observed(), |fleet| {
            keys.start(fleet);

            let key_file = keys.install("client", STEPS[0]);
            let dashboard = start_dashboard(fleet, &key_file);
            let client = start_client(fleet, &key_file);
            let relayed = fleet
                .spawn(OBSERVER, async { hold_ordinary(calls().await.unwrap(), "relayed").await });
            fleet.wait(secs(10));
            let lines_before = order.map(|at| fleet.printed(at).len());

            for step in &STEPS[1..] {
                for at in order {
                    fleet.wait(millis(3700));
                    keys.install(fleet.name(at), step);
                }
                keys.install("client", step);
                fleet.wait(secs(10));
            }
            fleet.wait(TIME_TO_REMOVE);

            assert!(dashboard.is_running() && client.is_running() && relayed.is_running());
            for (at, before) in order.into_iter().zip(lines_before) {
                let lines = &fleet.printed(at)[before..];
                assert!(lines.iter().all(|line| line.contains("the group key")), "{lines:?}");
            }
        });
    }
}

#[test]
fn log_and_doctor_show_the_keys() {
    let keys = Keys::new();

    before_start(observed(), |fleet| {
        keys.start(fleet);
        let logged = |fleet: &Fleet| -> String {
            let mut lines = fleet.printed(0).iter().rev();
            lines.find_map(|line| Some(line.split_once("using the group key ")?.1.into())).unwrap()
        };

        let old = logged(fleet);
        assert_eq!(
            keys_in_doctor(fleet),
            (v1::Severity::Good, format!("n0, n1, n2, n3 use {old}"))
        );

        (0..OBSERVER).for_each(|at| drop(keys.install(fleet.name(at), STEPS[1])));
        fleet.wait(secs(11));
        let both = logged(fleet);
        let new = both.strip_prefix(&format!("{old}, and also trusting ")).unwrap();

        let (severity, text) = keys_in_doctor(fleet);
        let expected = format!("n3 uses {old}; n0, n1, n2 use {old} and also trust {new}. ");
        assert!(severity == v1::Severity::Warning && text.starts_with(&expected), "{text}");
    });
}
