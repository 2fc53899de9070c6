//! Announcements among the nodes of a ring, beside its protocol: the names in their files, and their use of
//! the lock. The lock itself does not depend on them.

use crate::program::{Listing, maybe, names_difference};
use futures_util::future::{BoxFuture, FutureExt};
use roundelay::{Lagged, Node, Rumor, Rumors, Topic};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};
use tokio::time::sleep;

/// The topic of the announcements.
const TOPIC: &str = "roundelay.ring";
/// The pause after each announcement: scripts use the lock faster than anybody can read.
const PAUSE: Duration = Duration::from_millis(100);

/// What a node tells all others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Announcement {
    /// The names in the file of the sender, in their order.
    File(Vec<String>),
    /// What the sender does with the lock.
    Lock(Use),
    /// The names and addresses in the file of the sender.
    Addresses(Listing),
}

/// What another node has said about its file.
pub(super) enum News {
    Names { sender: String, names: Vec<String> },
    Addresses { sender: String, listing: Listing },
}

/// What a node does with the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Use {
    Nothing,
    Waits,
    Holds,
}

/// The announcements of this node, and what is known from those of others.
pub(super) struct Announcements {
    node: Node,
    rumors: Rumors,
    /// What each node does with the lock, and the number of that announcement: they may overtake each other.
    locks: BTreeMap<String, (u64, Use)>,
    waiting: VecDeque<Announcement>,
    sending: Option<BoxFuture<'static, ()>>,
}

impl Announcements {
    pub(super) fn new(node: &Node, rumors: Rumors, file: &Listing) -> Self {
        // The names first, on their own: that is all that older versions understand.
        let waiting = [Announcement::File(file.names()), Announcement::Addresses(file.clone())];
        let waiting = VecDeque::from(waiting);
        Self { node: node.clone(), rumors, locks: BTreeMap::new(), waiting, sending: None }
    }

    /// Tells the others what this node does with the lock, unless that changes again at once.
    pub(super) fn announce(&mut self, lock: Use) {
        self.waiting.retain(|other| !matches!(other, Announcement::Lock(_)));
        self.waiting.push_back(Announcement::Lock(lock));
    }

    /// Waits until another node says what its file lists. Meanwhile, this notes and sends all other announcements.
    /// Cancel safe.
    pub(super) async fn next(&mut self) -> Option<News> {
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
            if let Some(file) = self.note(rumor) {
                return Some(file);
            }
        }
    }

    fn note(&mut self, rumor: Result<Rumor, Lagged>) -> Option<News> {
        let rumor = rumor.ok().filter(|rumor| rumor.topic.as_str() == TOPIC)?;
        // Another version may say more.
        match serde_json::from_slice(&rumor.payload).ok()? {
            Announcement::File(names) => Some(News::Names { sender: rumor.origin, names }),
            Announcement::Addresses(listing) => {
                Some(News::Addresses { sender: rumor.origin, listing })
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

    /// The holder of the lock, and the nodes that wait for it.
    pub(super) fn lock(&self) -> String {
        let who = |wanted: Use| {
            let doing = self.locks.iter().filter(|(_, (_, lock))| *lock == wanted);
            doing.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ")
        };
        let (holder, waiting) = (who(Use::Holds), who(Use::Waits));
        let holder = if holder.is_empty() {
            "nobody has the lock"
        } else {
            &format!("{holder} has the lock")
        };
        if waiting.is_empty() {
            holder.into()
        } else {
            format!("{holder}; waiting for it: {waiting}")
        }
    }
}

async fn send(node: Node, announcement: Announcement) {
    let payload = serde_json::to_vec(&announcement).expect("an announcement is valid JSON");
    let topic = Topic::new(TOPIC).expect("the topic is short");
    // If this fails, the next announcement replaces it.
    let _ = node.publish(topic, payload).await;
    sleep(PAUSE).await;
}

/// The difference between the own file and that of another node, and what follows from it.
pub(super) fn difference(own: &Listing, news: &News) -> Option<String> {
    match news {
        News::Names { sender, names } => {
            let difference = names_difference(&own.names(), names)?;
            Some(format!(
                "{sender} has a different file: {difference}. The ring starts only if all files are the same"
            ))
        }
        News::Addresses { sender, listing } => {
            let difference = own.moved(listing)?;
            Some(format!("{sender} has a different file: {difference}"))
        }
    }
}
