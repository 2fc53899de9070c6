//! Keeps the last reading of each part of the picture, and sends the changes to pages.

use crate::messages::rumor_log::Now;
use futures_util::{Stream, StreamExt as _, stream};
use serde::Serialize;
use serde_json::json;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::{Notify, watch},
    time::timeout,
};

/// A page gets an update at least this often, so that it notices a silent agent.
const HEARTBEAT: Duration = Duration::from_millis(500);
/// A part is out of date if its next reading takes longer.
const READ_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Name {
    Health,
    Machines,
    Locks,
    Jobs,
    Messages,
    Events,
}

pub(super) struct Reading {
    pub(super) json: Arc<str>,
    /// A measure of the work that the reading took.
    pub(super) items: usize,
    /// The reason why the facts may be wrong, although they were just read.
    pub(super) doubt: Option<String>,
}

#[derive(Default)]
pub(crate) struct Parts {
    all: watch::Sender<BTreeMap<Name, Part>>,
    watcher_added: Notify,
}

#[derive(Default)]
struct Part {
    json: Option<Arc<str>>,
    /// When `json` was read, in milliseconds since 1970.
    read_ms: Option<u64>,
    doubt: Option<String>,
    /// When the next reading is overdue, on the clock that counts sleep.
    overdue_ms: u64,
}

impl Reading {
    pub(super) fn new(value: &impl Serialize, items: usize) -> Self {
        let json = serde_json::to_string(value).expect("all keys are strings").into();
        Self { json, items, doubt: None }
    }
}

impl Parts {
    /// Waits for a page, and runs `refresh` until the last page is closed.
    pub(super) async fn while_watched(&self, refresh: impl Future<Output = ()>) {
        while self.all.is_closed() {
            self.watcher_added.notified().await;
        }

        tokio::select! {
            () = refresh => {}
            () = self.all.closed() => {}
        }
        self.all.send_replace(BTreeMap::new());
    }

    /// Stores a reading. After a failure, the previous one stays, with the reason as its doubt.
    pub(super) fn set(&self, name: Name, reading: Result<Reading, String>, pause: Duration) {
        let now = Now::read();

        self.all.send_if_modified(|all| {
            let part = all.entry(name).or_default();
            let before = (part.json.clone(), part.doubt.take());
            part.overdue_ms = now.boot_ms + (pause + READ_TIME_MAX).as_millis() as u64;

            match reading {
                Ok(Reading { json, doubt, .. }) => {
                    part.json = part.json.take().filter(|old| *old == json).or(Some(json));
                    part.read_ms = Some(now.wall_ms);
                    part.doubt = doubt;
                }
                Err(reason) => part.doubt = Some(reason),
            }
            before.0 != part.json || before.1 != part.doubt
        });
    }

    /// The updates for one page. Each has the freshness of all parts, and the content of those that have changed.
    pub(crate) fn updates(&self) -> impl Stream<Item = String> + Send + use<> {
        let all = self.all.subscribe();
        self.watcher_added.notify_one();

        let updates = stream::unfold(
            (all, BTreeMap::new(), Duration::ZERO),
            |(mut all, mut sent, wait)| async move {
                timeout(wait, all.changed()).await.unwrap_or(Ok(())).ok()?;
                let text = update(&all.borrow_and_update(), &mut sent, Now::read());
                Some((text, (all, sent, HEARTBEAT)))
            },
        );
        updates.fuse()
    }
}

fn update(all: &BTreeMap<Name, Part>, sent: &mut BTreeMap<Name, Arc<str>>, now: Now) -> String {
    let mut freshness = BTreeMap::new();
    let mut changes = Vec::new();

    for (name, Part { json, read_ms, doubt, overdue_ms }) in all {
        let late = (now.boot_ms > *overdue_ms).then_some("the agent is waiting for an answer");
        freshness.insert(name, json!({ "read_ms": read_ms, "doubt": doubt.as_deref().or(late) }));

        if let Some(json) = json
            && sent.insert(*name, Arc::clone(json)).is_none_or(|old| !Arc::ptr_eq(&old, json))
        {
            changes.push(format!("{}:{json}", json!(name)));
        }
    }

    let changes = changes.join(",");
    format!(
        r#"{{"time_ms":{},"freshness":{},"parts":{{{changes}}}}}"#,
        now.wall_ms,
        json!(freshness)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn old_part_stays_with_a_doubt() {
        let parts = Parts::default();
        let mut sent = BTreeMap::new();
        let mut next = |later_ms: u64| -> Value {
            let now = Now { boot_ms: Now::read().boot_ms + later_ms, wall_ms: 0 };
            serde_json::from_str(&update(&parts.all.borrow(), &mut sent, now)).unwrap()
        };

        parts.set(Name::Locks, Ok(Reading::new(&[7], 1)), Duration::from_mins(1));
        let first = next(0);
        assert_eq!(first["parts"], json!({ "locks": [7] }));
        assert!(first["freshness"]["locks"]["doubt"].is_null());

        parts.set(Name::Locks, Ok(Reading::new(&[7], 1)), Duration::from_mins(1));
        let late = next(120_000);
        assert_eq!(late["parts"], json!({}));
        assert!(late["freshness"]["locks"]["doubt"].is_string());

        parts.set(Name::Locks, Err("no member".into()), Duration::from_mins(1));
        assert_eq!(
            next(0)["freshness"]["locks"],
            json!({ "read_ms": late["freshness"]["locks"]["read_ms"], "doubt": "no member" })
        );
    }
}
