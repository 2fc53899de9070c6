//! Rumors that tell the other nodes of a ring about this node's file and its use of the lock. They
//! only inform users; the lock does not depend on them.

use crate::classic::{Listing, names_difference};
use futures_util::future::{BoxFuture, FutureExt};
use roundelay::{Lagged, Node, Rumor, Rumors, Topic};
use roundelay_program::{node::maybe, output::Output};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};
use tokio::time::sleep;

const TOPIC: &str = "roundelay.ring";
/// The pause after each announcement. It limits the traffic when a script locks rapidly.
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Announcement {
    Lock(LockState),
    /// The names and addresses in the file of the sender.
    File(Listing),
}

/// The name of another node, and how its file differs from the local one.
pub(super) type FileDifference = (String, String);

/// A node's use of the lock.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum LockState {
    #[serde(rename = "nothing")]
    Idle,
    Waits,
    Holds,
}

/// Sends the announcements of this node, and tracks those of the others.
pub(super) struct Announcements {
    node: Node,
    rumors: Rumors,
    file: Listing,
    /// Each node's latest state, with its sequence number because rumors may be reordered.
    locks: BTreeMap<String, (u64, LockState)>,
    waiting: VecDeque<Announcement>,
    sending: Option<BoxFuture<'static, ()>>,
}

impl Announcements {
    pub(super) fn new(node: &Node, rumors: Rumors, file: Listing) -> Self {
        let node = node.clone();
        let waiting = [Announcement::File(file.clone())].into();
        Self { node, rumors, file, locks: BTreeMap::new(), waiting, sending: None }
    }

    /// Queues an announcement of the lock state, replacing one that has not been sent yet.
    pub(super) fn announce(&mut self, lock: LockState) {
        self.waiting.retain(|other| !matches!(other, Announcement::Lock(_)));
        self.waiting.push_back(Announcement::Lock(lock));
    }

    /// Sends and receives announcements until another node reports a different file. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<FileDifference> {
        loop {
            if self.sending.is_none()
                && let Some(announcement) = self.waiting.pop_front()
            {
                self.sending = Some(send(self.node.clone(), announcement).boxed());
            }
            let rumor = tokio::select! {
                rumor = self.rumors.next() => rumor?,
                () = maybe(&mut self.sending) => continue,
            };
            if let Some(difference) = self.on_rumor(rumor) {
                return Some(difference);
            }
        }
    }

    fn on_rumor(&mut self, rumor: Result<Rumor, Lagged>) -> Option<FileDifference> {
        let rumor = rumor.ok().filter(|rumor| rumor.topic.as_str() == TOPIC)?;
        // Ignores announcements of newer versions.
        match serde_json::from_slice(&rumor.payload).ok()? {
            Announcement::File(file) => {
                let difference = match names_difference(&self.file.names(), &file.names()) {
                    Some(what) => what + ". The ring starts only if all files are the same",
                    None => self.file.address_difference(&file)?,
                };
                Some((rumor.origin, difference))
            }
            Announcement::Lock(lock) => {
                let known = self.locks.entry(rumor.origin).or_insert((rumor.sequence, lock));
                if known.0 < rumor.sequence {
                    *known = (rumor.sequence, lock);
                }
                None
            }
        }
    }

    /// Removes a node that is gone.
    pub(super) fn forget(&mut self, name: &str) {
        self.locks.remove(name);
    }

    /// The nodes that have announced this state.
    pub(super) fn nodes_in(&self, wanted: LockState) -> Vec<String> {
        let nodes = self.locks.iter().filter(|(_, (_, lock))| *lock == wanted);
        nodes.map(|(name, _)| name.clone()).collect()
    }

    /// Names the holder of the lock and the nodes that wait for it.
    pub(super) fn describe_lock(&self, output: &Output) -> String {
        let holder = output.labels(self.nodes_in(LockState::Holds)).join(", ");
        let waiting = output.labels(self.nodes_in(LockState::Waits)).join(", ");
        let holder = if holder.is_empty() { "nobody" } else { &holder };
        let separator = if waiting.is_empty() { "" } else { "; waiting for it: " };
        format!("{holder} has the lock{separator}{waiting}")
    }
}

async fn send(node: Node, announcement: Announcement) {
    let payload = serde_json::to_vec(&announcement).expect("an announcement is valid JSON");
    let topic = Topic::new(TOPIC).expect("the topic is short");
    // If this fails, the next announcement replaces it.
    let _ = node.publish(topic, payload).await;
    sleep(PAUSE).await;
}
