//! The ids of ordered messages from before a restart of all members, whose content is gone without `--durable`.
//!
//! An agent saves the ids that it knows when it stops. Members stop at different times, so each asks the others for theirs.
//! These ids only keep a repetition from being sent. They never hide a message, because members may know different ones.

use super::message_log::{ID_WINDOW, MessageLog};
use crate::group::{
    GroupState,
    route::{GROUP_TIMEOUT, RETRY_DELAY},
};
use futures_util::future::join_all;
use prost::Message as _;
use roundelay::{InstanceId, MessageId, Name, Node, file};
use roundelay_client::api::v1;
use std::{
    collections::{BTreeSet, HashMap},
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// The interval between checks for new members to ask.
const INTERVAL: Duration = Duration::from_secs(1);
const ATTEMPTS: usize = 5;

pub(crate) struct EarlierIds {
    node: Node,
    group: Arc<GroupState>,
    log: Arc<MessageLog>,
    path: Option<PathBuf>,
    known: Mutex<Known>,
    /// The members that were asked.
    asked: tokio::sync::Mutex<BTreeSet<InstanceId>>,
}

#[derive(Default)]
struct Known {
    group: u64,
    ids: HashMap<MessageId, v1::SentId>,
}

impl EarlierIds {
    pub(crate) fn open(
        node: Node,
        group: Arc<GroupState>,
        log: Arc<MessageLog>,
        dir: Option<&Path>,
    ) -> Self {
        let path = dir.map(|dir| dir.join(file::IDS));
        let saved = path.as_deref().and_then(load).unwrap_or_default();

        let mut known = Known { group: saved.group, ..Known::default() };
        known.add(saved);
        Self { node, group, log, path, known: Mutex::new(known), asked: <_>::default() }
    }

    /// Returns the message with this id, if it still counts.
    pub(super) fn find(&self, id: MessageId) -> Option<v1::SentId> {
        self.known().ids.get(&id).copied().filter(|sent| self.counts(sent))
    }

    /// Returns all ids that still count, including those of the log.
    pub(crate) fn all(&self) -> v1::SentIdsResponse {
        let known = self.known();
        let earlier = known.ids.values().copied().filter(|sent| self.counts(sent));
        v1::SentIdsResponse { group: known.group, ids: earlier.chain(self.log.ids()).collect() }
    }

    /// Asks each new member, so that the ids outlast a replacement of the machines. Never returns.
    pub(crate) async fn run(&self) {
        self.group.joined().await;
        loop {
            self.gather().await;
            sleep(INTERVAL).await;
        }
    }

    /// Gets the ids of the other members, if the log lacks messages whose ids still count.
    pub(super) async fn gather(&self) {
        self.note_group().await;
        let Some(view) = self.node.view().filter(|_| self.log.lacks_ids()) else { return };
        let mut asked = self.asked.lock().await;

        let others = view.members.iter().filter(|it| it.name != *self.node.name());
        let asking = others.filter(|it| !asked.contains(&it.life)).map(|it| self.ask(&it.name));
        join_all(asking.collect::<Vec<_>>()).await;

        *asked = view.members.iter().map(|member| member.life).collect();
    }

    /// Drops the ids of another group.
    pub(crate) async fn note_group(&self) {
        let status = self.node.brief_status().await;
        let Some(group) = status.founding.and_then(|bootstrap| bootstrap.run) else { return };

        let mut known = self.known();
        if known.group != group {
            *known = Known { group, ..Known::default() };
        }
    }

    /// Saves the ids after the node has stopped. An agent that gives up its history keeps none.
    pub(crate) fn save(&self, keeps_history: bool) -> io::Result<()> {
        let saved = if keeps_history { self.all() } else { <_>::default() };
        match &self.path {
            Some(path) if !saved.ids.is_empty() || path.exists() => {
                file::replace(path, &saved.encode_to_vec())
            }
            _ => Ok(()),
        }
    }

    /// A member of the library, or one behind a firewall, never answers. It must not block all messages with an id.
    async fn ask(&self, member: &Name) {
        let asking = async {
            for _ in 0..ATTEMPTS {
                if let Some(answer) = self.ids_of(member).await {
                    return self.known().add(answer);
                }
                sleep(RETRY_DELAY).await;
            }
        };
        let _ = timeout(GROUP_TIMEOUT, Box::pin(asking)).await;
    }

    async fn ids_of(&self, member: &Name) -> Option<v1::SentIdsResponse> {
        let mut calls = self.group.dial(member).await.ok()??.calls;
        Some(calls.sent_ids(v1::SentIdsRequest {}).await.ok()?.into_inner())
    }

    fn counts(&self, sent: &v1::SentId) -> bool {
        self.log.reached().saturating_sub(sent.position) < ID_WINDOW
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("nothing panics with this lock")
    }
}

impl Known {
    fn add(&mut self, theirs: v1::SentIdsResponse) {
        if theirs.group != self.group {
            return;
        }

        // An id may have been used again after its window.
        for sent in theirs.ids {
            let known =
                self.ids.entry(MessageId::from_raw(sent.series, sent.number)).or_insert(sent);
            if known.position < sent.position {
                *known = sent;
            }
        }
    }
}

/// Reads the file. A damaged one is set aside, which `doctor` reports.
fn load(path: &Path) -> Option<v1::SentIdsResponse> {
    let saved = fs::read(path).ok().and_then(|bytes| v1::SentIdsResponse::decode(&bytes[..]).ok());
    if saved.is_none() && path.exists() {
        // A rename would look like a deletion to the running node.
        let copied = fs::copy(path, path.with_added_extension(file::DAMAGED));
        let error = copied.and_then(|_| file::replace(path, &[])).err();
        tracing::warn!(?error, "{} is damaged, so a repeated id may be sent again", path.display());
    }
    saved
}
