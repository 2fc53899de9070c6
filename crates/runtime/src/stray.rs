//! What a node knows about other groups: whether it is a stray itself (V13), and which nodes of other groups
//! try to join through it. [`roundelay_core::stray`] decides, and `transport/join_check.rs` asks.

use crate::{node::Node, request::Request, storage::addresses::AddressFile, sync::lock};
use roundelay_core::{
    Name, View,
    bootstrap::GroupId,
    roles,
    stray::{Contact, JoinCheck, Stance, Standing},
};
use std::{
    sync::{Mutex, atomic::Ordering},
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

/// How long a caller from another group is listed. It calls every few seconds while it runs.
const CALLER_TIME: Duration = Duration::from_secs(8);
/// The maximum number of listed callers.
const CALLERS_MAX: usize = 16;

pub(crate) struct Strays {
    /// `None` if the node checks nothing, or has stopped.
    check: Mutex<Option<(JoinCheck, Option<AddressFile>)>>,
    standing: watch::Sender<Standing>,
    callers: Mutex<Vec<Caller>>,
    /// The group that the application uses, if this node is not a member itself, and its origin.
    observed: Mutex<Option<(GroupId, u64)>>,
}

/// A node of another group that has tried to join through this one.
struct Caller {
    contact: Contact,
    last_call: Instant,
}

impl Caller {
    fn is_recent(&self) -> bool {
        self.last_call.elapsed() < CALLER_TIME
    }

    fn has_joined(&self, view: Option<&View>) -> bool {
        let Some(view) = view else { return false };
        self.contact.name.as_ref().is_some_and(|name| view.position(name.id()).is_some())
    }
}

impl Default for Strays {
    fn default() -> Self {
        Self {
            check: Mutex::default(),
            standing: watch::Sender::new(Standing::Clear),
            callers: Mutex::default(),
            observed: Mutex::default(),
        }
    }
}

impl Strays {
    pub(crate) fn start(&self, check: JoinCheck, file: Option<AddressFile>) {
        *lock(&self.check) = Some((check, file));
        self.update(|_| {});
    }

    /// Ends the check, and waits until its file is written.
    pub(crate) fn stop(&self) {
        let check = lock(&self.check).take();
        drop(check);
    }

    /// Changes the check, if there is one, and wakes the tasks that wait for its result.
    pub(crate) fn update(&self, change: impl FnOnce(&mut JoinCheck)) {
        let Some((check, file)) = &mut *lock(&self.check) else { return };
        change(check);

        if let Some(file) = file {
            file.save(check.memory());
        }

        let standing = check.standing();
        self.standing.send_if_modified(|current| {
            let has_changed = *current != standing;
            *current = standing;
            has_changed
        });
    }

    pub(crate) fn joins(&self) -> Vec<String> {
        lock(&self.check).as_ref().map_or_default(|(check, _)| check.joins().to_vec())
    }

    pub(crate) fn is_settled(&self) -> bool {
        lock(&self.check).as_ref().is_none_or(|(check, _)| check.is_settled())
    }

    pub(crate) fn doubts(&self, other: &Name) -> bool {
        lock(&self.check).as_ref().is_some_and(|(check, _)| check.doubts(other))
    }

    pub(crate) fn stance(&self) -> Stance {
        lock(&self.check).as_ref().map_or_default(|(check, _)| check.stance())
    }

    pub(crate) fn observed(&self) -> Option<(GroupId, u64)> {
        *lock(&self.observed)
    }

    /// Notes a caller from another group that wants to join.
    pub(crate) fn note_caller(&self, name: &Name, address: &str) {
        let mut callers = lock(&self.callers);
        callers.retain(|caller| caller.contact.name.as_ref() != Some(name) && caller.is_recent());

        if callers.len() < CALLERS_MAX {
            let contact = Contact::new(address, Some(name.clone()));
            callers.push(Caller { contact, last_call: Instant::now() });
        }
    }
}

impl Node {
    /// Returns the result of [`Builder::check_join`](crate::Builder::check_join) so far.
    pub fn standing(&self) -> Standing {
        self.shared().strays.standing.borrow().clone()
    }

    /// Waits until the [standing](Node::standing) of this node meets a condition, and returns it.
    pub async fn wait_standing(&self, condition: impl FnMut(&Standing) -> bool) -> Standing {
        let mut standing = self.shared().strays.standing.subscribe();
        standing.wait_for(condition).await.expect("this handle keeps the sender").clone()
    }

    /// Returns the addresses of [`Builder::check_join`](crate::Builder::check_join) that have to answer before the
    /// standing can be clear. Only a group that has always had one member waits for them, and only for those that it has
    /// got after its creation.
    pub fn unanswered_joins(&self) -> Vec<String> {
        let check = lock(&self.shared().strays.check);
        check.as_ref().map_or_default(|(check, _)| check.unanswered().cloned().collect())
    }

    /// Ends the wait for [`Node::unanswered_joins`], and returns whether there was one. The addresses first get a few
    /// seconds to answer.
    ///
    /// Call this only if no other group exists, because both would grant the same locks.
    pub async fn confirm_group(&self) -> bool {
        if self.unanswered_joins().is_empty() {
            return false;
        }
        self.wait_standing(|standing| *standing != Standing::Checking).await;

        let mut is_confirmed = false;
        self.shared().strays.update(|check| is_confirmed = check.confirm());
        is_confirmed
    }

    /// Asks at the addresses of [`Builder::check_join`](crate::Builder::check_join) now, without regard to former
    /// members. Returns a node of another group, unless one of the addresses leads to the group of this node.
    pub async fn find_other_group(&self) -> Option<Contact> {
        self.ask(Request::FindOtherGroup).await.ok()?
    }

    /// Returns the nodes of other groups that have tried to join through this node in the last few seconds,
    /// sorted by name.
    pub fn strays(&self) -> Vec<Contact> {
        let view = self.view();
        let callers = lock(&self.shared().strays.callers);

        let mut strays: Vec<Contact> = callers
            .iter()
            .filter(|caller| caller.is_recent() && !caller.has_joined(view.as_ref()))
            .map(|caller| caller.contact.clone())
            .collect();
        strays.sort_by(|a, b| a.name.cmp(&b.name));
        strays
    }

    /// Returns the number of the first group in the history of this node's group, or 0 if it is unknown. A recovery
    /// without a quorum does not change it.
    pub fn origin(&self) -> u64 {
        self.shared().origin.load(Ordering::Relaxed)
    }

    /// Names the group that the application uses although this node is not a member of it, with its
    /// [origin](Node::origin). Members of other groups can then not join the network through this node, and
    /// [`Node::plan`] follows this group.
    pub fn observe_group(&self, group: Option<(GroupId, u64)>) {
        *lock(&self.shared().strays.observed) = group;

        if let Some((_, origin)) = group {
            self.requests().send_now(Request::Roles(roles::Command::Observe { origin }));
        }
    }
}
