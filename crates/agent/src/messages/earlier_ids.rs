//! The ids of ordered messages from before a restart of all members, whose content is gone without `--durable`.
//!
//! An agent saves the ids that it knows when it stops. Members stop at different times, so each asks the others for theirs.
//! These ids only keep a repetition from being sent. They never hide a message, because members may know different ones.

use crate::{
    group::{GroupState, route::GROUP_TIMEOUT},
    message_log::{MessageLog, id_window},
    peer,
};
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use prost::Message as _;
use roundelay::{MessageId, Node, core::view::Member, file};
use roundelay_agent_core::id_survey::{IdSurvey, PAUSE_MIN};
use std::{
    collections::{BTreeMap, HashSet},
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
};
use tokio::{sync::Notify, time::timeout};

pub(crate) struct EarlierIds {
    node: Node,
    group: Arc<GroupState>,
    log: Arc<MessageLog>,
    path: Option<PathBuf>,
    known: Mutex<Known>,
    /// Wakes the survey when a sender waits for it.
    wanted: Notify,
    /// Wakes those senders.
    answered: Notify,
}

#[derive(Default)]
struct Known {
    group: u64,
    ids: BTreeMap<MessageId, peer::SentId>,
    survey: IdSurvey,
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
        Self {
            node,
            group,
            log,
            path,
            known: Mutex::new(known),
            wanted: Notify::new(),
            answered: Notify::new(),
        }
    }

    /// Returns the message with this id, if it still counts.
    pub(super) fn find(&self, id: MessageId) -> Option<peer::SentId> {
        self.known().ids.get(&id).copied().filter(|sent| self.counts(sent))
    }

    /// Returns all ids that still count, including those of the log.
    pub(crate) fn all(&self) -> peer::SentIdsResponse {
        let known = self.known();
        let earlier = known.ids.values().copied().filter(|sent| self.counts(sent));
        peer::SentIdsResponse { group: known.group, ids: earlier.chain(self.log.ids()).collect() }
    }

    /// Asks each member until it answers, so that the ids outlast a replacement of the machines. Never returns.
    pub(crate) async fn run(&self) {
        self.group.joined().await;

        // Each member has at most one open request, so that repetitions do not compete for a slow link.
        let mut asked = HashSet::new();
        let mut requests = FuturesUnordered::new();
        let mut changes = self.group.changes();
        loop {
            if self.node.plan().is_none_or(|plan| plan.group_id != self.known().group) {
                self.note_group().await;
            }

            let members = self.update_members();
            let due = self.known().survey.take_due(self.node.now());
            for member in members {
                let instance = member.life;
                if due.contains(&instance) && asked.insert(instance) {
                    requests.push(timeout(GROUP_TIMEOUT, self.ask(member)).map(move |_| instance));
                }
            }

            tokio::select! {
                Some(instance) = requests.next() => {
                    asked.remove(&instance);
                }
                () = self.wanted.notified() => {}
                _ = changes.changed() => {}
            }
        }
    }

    /// Waits for the ids of the other members, as long as the survey expects them.
    pub(super) async fn gather(&self) {
        loop {
            let answer = self.answered.notified();
            self.note_group().await;
            self.update_members();
            if self.known().survey.wait(self.node.now()).is_none() {
                return;
            }

            self.wanted.notify_one();
            drop(timeout(PAUSE_MIN, answer).await);
        }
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

    /// Gives the survey the other members if the log lacks messages whose ids still count, and returns them.
    fn update_members(&self) -> Vec<Member> {
        let view = self.node.view().filter(|_| self.log.lacks_ids());
        let members = view.iter().flat_map(|view| view.members.iter());
        let others: Vec<_> = members.filter(|it| it.name != *self.node.name()).cloned().collect();

        let instances: Vec<_> = others.iter().map(|member| member.life).collect();
        self.known().survey.on_members(&instances, self.node.now());
        others
    }

    async fn ask(&self, member: Member) -> anyhow::Result<()> {
        // Without a key, no later attempt would reach the member either.
        if let Some(mut dialed) = self.group.dial(&member.name).await? {
            let answer = dialed.peer.sent_ids(peer::SentIdsRequest {}).await?;
            self.known().add(answer.into_inner());
        }

        self.known().survey.on_answer(member.life);
        self.answered.notify_waiters();
        Ok(())
    }

    fn counts(&self, sent: &peer::SentId) -> bool {
        self.log.reached().saturating_sub(sent.position) < id_window()
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("nothing panics with this lock")
    }
}

impl Known {
    fn add(&mut self, theirs: peer::SentIdsResponse) {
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
fn load(path: &Path) -> Option<peer::SentIdsResponse> {
    let saved =
        fs::read(path).ok().and_then(|bytes| peer::SentIdsResponse::decode(&bytes[..]).ok());
    if saved.is_none() && path.exists() {
        // A rename would look like a deletion to the running node.
        let copied = fs::copy(path, path.with_added_extension(file::DAMAGED));
        let error = copied.and_then(|_| file::replace(path, &[])).err();
        tracing::warn!(?error, "{} is damaged, so a repeated id may be sent again", path.display());
    }
    saved
}
