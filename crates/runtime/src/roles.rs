//! Roles: a group of [automatic](crate::Group::automatic) nodes keeps a few members by itself, and all other nodes
//! observe.
//!
//! An observer takes part in gossip, and knows the members from the [`Plan`] of the group. It refuses locks and ordered
//! messages until it takes the place of a member that has died or left.
//!
//! ```no_run
//! # async fn f() -> Result<(), Box<dyn std::error::Error>> {
//! use roundelay::{Group, Node};
//!
//! let group = Group::join(["127.0.0.1:7464"]).automatic(true).zone("rack-4");
//! let node = Node::builder("p8").listen("127.0.0.1:0").group(group).start().await?;
//!
//! let plan = node.wait_plan(|plan| plan.vacancies() == 0).await;
//! println!("{} members; this node observes: {}", plan.voters.len(), node.observes());
//! # Ok(())
//! # }
//! ```

pub use roundelay_core::roles::{
    Absent, HAND_OVER_TIMEOUT, Plan, SIZE_DEFAULT, SIZE_MIN, Storage, Voter, storage_of,
};

use crate::{error::ForgetError, node::Node, request::Request};
use roundelay_core::{
    InstanceId, Name, NodeId, fitness::Unfitness, roles::Command, stack::Stack, view::MEMBERS_MAX,
};
use std::{sync::Arc, time::Duration};

/// How long a caller waits for the new size. The core gives up a little earlier.
const RESIZE_TIMEOUT: Duration = Duration::from_secs(13);

/// How long a caller waits for the view that forgets an absent member.
const RETIRE_TIMEOUT: Duration = Duration::from_secs(4);

/// The reason why [`Node::resize`] did not change the size of the group.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ResizeError {
    /// The size is too small or too large.
    #[error("a group can keep {SIZE_MIN} to {MEMBERS_MAX} members, but not {0}")]
    Size(usize),
    /// This node is in no view. Ask a member.
    #[error("this node is not a member of a group now; ask a member")]
    Outside,
    /// The group is not [open](crate::Group::open).
    #[error("this group has a fixed list of members, so its size cannot change")]
    Closed,
    /// This node does not reach a majority of the members.
    #[error("no majority of the group is reachable; try again when it is")]
    NoQuorum,
    /// The members have not agreed in time. The size may still change.
    #[error("the members have not agreed on the size in time; look at the size, and try again")]
    TimedOut,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

impl Node {
    /// Returns whether this node observes, and so refuses locks and ordered messages. A node without a group always
    /// observes. An automatic node that has just started does not, until it knows that the group has no place for it.
    pub fn observes(&self) -> bool {
        *self.shared().observes.borrow()
    }

    /// Waits until [`Node::observes`] has this value. Does not return if that never happens.
    pub async fn wait_role(&self, observes: bool) {
        let mut role = self.shared().observes.subscribe();
        role.wait_for(|now| *now == observes).await.expect("this handle keeps the sender");
    }

    /// Returns the instance of this node, if it is in a joined network.
    #[doc(hidden)]
    pub async fn instance(&self) -> Option<InstanceId> {
        let me = self.name().id();
        self.inspect(move |core| Some(core.gossip()?.member(me)?.life)).await
    }

    /// Returns why this node is unfit to vote, or why it still stays out of the view. A fixed member without a data
    /// directory does not judge itself.
    #[doc(hidden)]
    pub fn unfitness(&self) -> Option<Unfitness> {
        *self.shared().unfitness.borrow()
    }

    /// Returns how many of its last 16 heartbeats this node has sent noticeably after their time.
    #[doc(hidden)]
    pub async fn delayed_heartbeats(&self) -> u32 {
        self.inspect(Stack::delayed_heartbeats).await
    }

    /// Returns the members with full disks that the group keeps. While there is one, send no ordered message.
    #[doc(hidden)]
    pub fn full_members(&self) -> Vec<Name> {
        self.shared().full_members.borrow().clone()
    }

    /// Waits until this member may soon give up its place as unfit, or until that risk has passed.
    #[doc(hidden)]
    pub async fn wait_may_yield(&self, may_yield: bool) {
        let mut changes = self.shared().may_yield.subscribe();
        changes.wait_for(|now| *now == may_yield).await.expect("this handle keeps the sender");
    }

    /// Returns the newest plan that this node has heard of. On an observer, it may be out of date. A group that is not
    /// [open](crate::Group::open) has none.
    pub fn plan(&self) -> Option<Arc<Plan>> {
        self.shared().plan.borrow().clone()
    }

    /// Waits until the [plan](Node::plan) meets a condition, and returns it. Does not return if that never happens.
    pub async fn wait_plan(&self, mut condition: impl FnMut(&Plan) -> bool) -> Arc<Plan> {
        let mut plans = self.shared().plan.subscribe();
        let plan = plans.wait_for(|plan| plan.as_deref().is_some_and(&mut condition)).await;
        plan.expect("this handle keeps the sender").clone().expect("it waited for one")
    }

    /// Sets the number of members that the group keeps, and returns when the members have agreed on it. Observers are
    /// promoted, or members retire, in the seconds after that. Only [automatic](crate::Group::automatic) members retire.
    ///
    /// # Errors
    ///
    /// The size is not valid, this node is not a member, or the group cannot decide. See [`ResizeError`].
    pub async fn resize(&self, size: usize) -> Result<(), ResizeError> {
        if !(SIZE_MIN..=MEMBERS_MAX).contains(&size) {
            return Err(ResizeError::Size(size));
        }
        self.check_resizable().await?;

        let request = Request::Roles(Command::Resize(size));
        self.requests().send(request).await.map_err(|_| ResizeError::Stopped)?;

        let mut stopped = self.shared().stopped.subscribe();
        tokio::select! {
            biased;
            _ = self.wait_plan(|plan| plan.size == Some(size)) => Ok(()),
            _ = stopped.wait_for(|stopped| *stopped) => Err(ResizeError::Stopped),
            () = self.shared().sleep(RESIZE_TIMEOUT) => Err(ResizeError::TimedOut),
        }
    }

    /// Announces that this node is about to [leave](Node::leave), and waits until an observer has its place, for at most
    /// [`HAND_OVER_TIMEOUT`]. This cannot be taken back.
    ///
    /// A leave does the same, but ends the guards first. With this call, the node serves its application meanwhile.
    pub async fn hand_over(&self) {
        if self.plan().is_none() {
            return;
        }
        self.requests().send_now(Request::Roles(Command::HandOver));

        let mut is_handed_over = self.shared().is_handed_over.subscribe();
        let mut stopped = self.shared().stopped.subscribe();
        tokio::select! {
            _ = is_handed_over.wait_for(|is_set| *is_set) => {}
            _ = stopped.wait_for(|stopped| *stopped) => {}
            () = self.shared().sleep(HAND_OVER_TIMEOUT) => {}
        }
    }

    /// Notes that this node will start again with its data. The group then expects it back, and the node does not leave the
    /// group to nodes that store less.
    #[doc(hidden)]
    pub fn keep_storage(&self) {
        self.requests().send_now(Request::Roles(Command::KeepStorage));
    }

    /// Waits until the group has forgotten an absent member. That needs a majority, so it fails for a witness without which
    /// there is none. Any other member is forgotten when the majority is back.
    pub(crate) async fn wait_until_retired(&self, member: NodeId) -> Result<(), ForgetError> {
        if self.plan().is_none() {
            return Ok(());
        }

        tokio::select! {
            biased;
            _ = self.wait_plan(|plan| plan.absent.find(member).is_none()) => {}
            () = self.shared().sleep(RETIRE_TIMEOUT) => {}
        }

        let is_witness =
            |plan: Arc<Plan>| plan.absent.witness().map(|it| it.name.id()) == Some(member);
        if self.plan().is_some_and(is_witness) { Err(ForgetError::Needed) } else { Ok(()) }
    }

    async fn check_resizable(&self) -> Result<(), ResizeError> {
        let status = self.inspect(|core| Some(core.brief_status())).await;
        let status = status.ok_or(ResizeError::Stopped)?;
        self.view().ok_or(ResizeError::Outside)?;
        if self.plan().is_none() {
            return Err(ResizeError::Closed);
        }

        // Without a majority, the size in the plan of this node may be out of date.
        let has_quorum = status.change.is_some_and(|change| change.quorum);
        if has_quorum { Ok(()) } else { Err(ResizeError::NoQuorum) }
    }
}
