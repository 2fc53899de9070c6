//! The handle of a running node.

use crate::{
    bounded_queue::Stopped,
    error::{Failure, ForceError, ForgetError},
    event::{Events, LinkStatus, UNREAD_EVENTS_MAX},
    request::{Request, Requests},
    shared::Shared,
    storage::{StorageError, dir_check::DirCheck},
    traffic::Traffic,
    transport::{FailedLink, RefusedCalls},
};
use roundelay_core::{
    Name, NodeId, Time, View, bootstrap, change,
    gossip::{Gossip, Member, Usage},
    stack::{self, Status},
};
use std::{fmt, net::SocketAddr, sync::Arc};
use tokio::sync::oneshot;

/// A running node.
///
/// Clones are handles of the same node. The node stops, without leaving its group, when the last handle is
/// dropped. A [`Guard`](crate::Guard) contains a handle, too.
#[derive(Clone)]
pub struct Node {
    inner: Arc<Inner>,
}

struct Inner {
    shared: Arc<Shared>,
    requests: Requests,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.requests.send_now(Request::Stop);
    }
}

impl Node {
    pub(crate) fn new(shared: Arc<Shared>, requests: Requests) -> Self {
        Self { inner: Arc::new(Inner { shared, requests }) }
    }

    /// Returns the name of this node.
    pub fn name(&self) -> &Name {
        &self.shared().name
    }

    /// Returns the address on which this node listens.
    pub fn listen_addr(&self) -> SocketAddr {
        self.shared().listen
    }

    /// Returns the name of a node, or its id in text form if the name is unknown.
    pub fn name_of(&self, id: NodeId) -> String {
        self.shared().name_of(id)
    }

    /// Subscribes to the [events](crate::Event) of this node from now on. For events from the start on, use
    /// [`Builder::events`](crate::Builder::events).
    ///
    /// ```no_run
    /// # async fn f(node: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use roundelay::Event;
    ///
    /// let mut events = node.events();
    /// while let Some(event) = events.next().await {
    ///     match event {
    ///         Event::View(installed) => println!("{} members", installed.view.len()),
    ///         Event::Quorum { regained: false } => println!("no majority is reachable"),
    ///         _ => {}
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn events(&self) -> Events {
        Events { mailbox: self.shared().events.subscribe(UNREAD_EVENTS_MAX, usize::MAX, None) }
    }

    /// Creates the group, and returns its first view. Only needed with
    /// [`Trigger::Command`](crate::Trigger::Command). While members are missing, [`Event::Founding`](crate::Event::Founding) names them.
    ///
    /// # Errors
    ///
    /// This attempt has failed, but another member may have created the group. If the node stops first, or only
    /// [joins](crate::Group::join) or [observes](Node::observes), the error is [`StartError::NoGroup`](bootstrap::StartError::NoGroup).
    pub async fn start_group(&self) -> Result<View, bootstrap::StartError> {
        self.create_group(stack::Command::Start).await
    }

    /// Like [`Node::start_group`]. If this node lists only itself, the fencing tokens exceed `fence`, which is at most
    /// [`Group::FENCES_ABOVE_MAX`](crate::Group::FENCES_ABOVE_MAX).
    #[doc(hidden)]
    pub async fn start_group_above(&self, fence: u64) -> Result<View, bootstrap::StartError> {
        self.create_group(stack::Command::StartAbove(fence)).await
    }

    /// Creates the group without these members, even if an earlier start waits for them. The others
    /// must be a strict majority of the list, and each must have called [`Node::allow_absent`]. If
    /// too few are left, this waits for all members, as [`Node::start_group`] does.
    ///
    /// Only do this if the absent members are not running, which no node can verify. If they are
    /// merely unreachable, two groups may exist, and both grant the same locks, with different
    /// fencing tokens.
    pub async fn start_without(
        &self,
        absent: impl IntoIterator<Item = Name>,
    ) -> Result<View, bootstrap::StartError> {
        self.create_group(stack::Command::StartWithout(absent.into_iter().collect())).await
    }

    /// Lets other members create the group [without absent members](Node::start_without). Do not
    /// call this on a node with a data directory: it could return to a group that others have
    /// replaced.
    pub async fn allow_absent(&self) {
        // A node that has stopped starts no group.
        let _ = self.requests().send(Request::AllowAbsent).await;
    }

    /// Recovers a group that has lost its majority for good, and returns the first view of the new group.
    ///
    /// `dead` lists the members that can never return. All others have to be running, and agree. Fencing tokens
    /// and positions of the new group are larger than all earlier ones. Messages that no remaining member has
    /// received are lost. A dead member that returns after all is refused until its data directory is removed.
    ///
    /// **Use this only if the dead members are switched off.** If they are merely unreachable, two groups exist
    /// afterwards, and both grant the same locks.
    ///
    /// # Errors
    ///
    /// A precondition is not met, or a member has not agreed. The group is unchanged.
    pub async fn force(&self, dead: impl IntoIterator<Item = Name>) -> Result<View, ForceError> {
        self.force_with(stack::Command::Force(dead.into_iter().collect())).await
    }

    /// Like [`Node::force`], but the fencing tokens also exceed `fence_above`, and a former member can do it, too.
    ///
    /// A former member names all members of the [last view](Node::last_view), and continues alone with the data that it
    /// had when it left. It cannot know the last fencing token. It skips 2⁵⁶ of them, which is no guarantee.
    ///
    /// # Errors
    ///
    /// A precondition is not met, or a member has not agreed. The group is unchanged.
    pub async fn recover(
        &self,
        dead: impl IntoIterator<Item = Name>,
        fence_above: u64,
    ) -> Result<View, ForceError> {
        self.force_with(stack::Command::Recover { dead: dead.into_iter().collect(), fence_above })
            .await
    }

    /// Returns the newest view that this node has heard of, and the age of its own data.
    pub async fn last_view(&self) -> Option<stack::LastView> {
        self.inspect(stack::Stack::last_view).await
    }

    async fn force_with(&self, command: stack::Command) -> Result<View, ForceError> {
        // The core hears only the nodes that have a link. One with another protocol may be part of a working group.
        if let Some(other) = self.mismatches().first() {
            let alive =
                change::ForceError::Alive { name: other.name().clone(), by: self.name().clone() };
            return Err(ForceError::Refused(alive));
        }

        let answer = self.ask(|reply| Request::Force { command: command.into(), reply }).await;

        let outcome = answer.map_err(|Stopped| ForceError::Stopped)?;
        outcome.map_err(ForceError::Refused)
    }

    /// Removes a dead or stopped member from the member list of every node, and from the absent
    /// members of the group. If the member returns, the group admits it again.
    ///
    /// # Errors
    ///
    /// The member is unknown, alive, or needed for a majority.
    pub async fn forget(&self, member: Name) -> Result<(), ForgetError> {
        if self.mismatches().iter().any(|other| *other.name() == member) {
            return Err(ForgetError::Alive);
        }

        let id = member.id();
        let answer = self.ask(|reply| Request::Forget { member, reply }).await;
        answer.unwrap_or(Err(ForgetError::Stopped))?;

        self.wait_until_retired(id).await
    }

    /// Adds a neighbor for gossip, and connects to it at this address, `host:port`. This is only
    /// for a node with [listed neighbors](crate::Gossip::with_neighbors); other nodes choose their
    /// own.
    pub async fn add_neighbor(&self, name: Name, address: impl Into<String>) {
        let address = address.into();
        // A node that has stopped has no neighbors.
        let _ = self.requests().send(Request::AddNeighbor { name, address }).await;
    }

    /// Returns the links that currently fail, except those to peers that cannot be reached at all.
    pub fn failed_links(&self) -> Vec<FailedLink> {
        self.shared().failed.list()
    }

    /// Returns how many connections this node has refused.
    pub fn refused_calls(&self) -> RefusedCalls {
        *self.shared().refusals.counts()
    }

    /// Returns the current view, if this node is a member of one.
    pub fn view(&self) -> Option<View> {
        self.shared().installed.borrow().clone()
    }

    /// Waits until this node is a member of a group, and returns the view. Does not return if that never happens:
    /// [`Node::wait_ready`] has a time limit, and says what the node waits for.
    pub async fn wait_installed(&self) -> View {
        let mut installed = self.shared().installed.subscribe();
        let view = installed.wait_for(Option::is_some).await;
        view.expect("this handle keeps the sender").clone().expect("it waited for one")
    }

    /// Returns the state of the protocols. After the node has stopped, the state is empty.
    pub async fn status(&self) -> Status {
        self.inspect(stack::Stack::status).await
    }

    /// Like [`Node::status`], without the list of locks. The cost does not depend on their number.
    pub async fn brief_status(&self) -> Status {
        self.inspect(stack::Stack::brief_status).await
    }

    /// Returns the counters of gossip for the messages of users.
    #[doc(hidden)]
    pub async fn gossip_usage(&self) -> Usage {
        self.inspect(|core| core.gossip().map_or_default(Gossip::usage)).await
    }

    /// Returns the members of the network that this node has [joined](crate::Gossip::join), including itself. With
    /// fixed neighbors, and after the node has stopped, the list is empty.
    pub async fn members(&self) -> Vec<Member> {
        self.inspect(|core| core.gossip().into_iter().flat_map(Gossip::members).cloned().collect())
            .await
    }

    /// Returns the links on which this node sends. After the node has stopped, the list is empty.
    pub async fn links(&self) -> Vec<LinkStatus> {
        self.ask(Request::Links).await.unwrap_or_default()
    }

    /// Reads the clock of this node. The times in [`Node::status`] refer to this clock.
    pub fn now(&self) -> Time {
        self.shared().lease.now()
    }

    /// Returns how many messages this node has sent.
    pub fn traffic(&self) -> Traffic {
        self.shared().traffic.read()
    }

    /// Checks whether the files of the data directory are still there. The node also checks this by itself, and stops
    /// with [`Failure::Storage`] a few seconds after they were moved, deleted or replaced.
    ///
    /// # Errors
    ///
    /// The error names the directory and the remedy. A node without a data directory never returns one.
    pub fn check_data_dir(&self) -> Result<(), StorageError> {
        self.shared().dir_check.as_ref().map_or(Ok(()), DirCheck::check)
    }

    /// Returns whether a link fails because a certificate is not valid at the time of the other side.
    pub fn is_refused_for_clock(&self) -> bool {
        self.shared().failed.has_clock_failure()
    }

    /// Returns the credentials of this node, for example to [call](crate::Credentials::call) another one. They
    /// follow the files as the node does, so they keep working while a file is damaged.
    #[cfg(feature = "tls")]
    pub fn credentials(&self) -> Option<crate::Credentials> {
        self.shared().tls.as_ref().map(|tls| tls.credentials())
    }

    /// Returns whether ordered messages are arriving slowly at some member. Nodes can join and leave only afterwards.
    ///
    /// This is also true while a member [hands over](Node::hand_over) its place, or stops together with all others.
    pub async fn has_slow_transfers(&self) -> bool {
        self.inspect(stack::Stack::has_slow_transfers).await
    }

    /// Leaves the group and stops the node, within 5 seconds after any [slow transfers](Node::has_slow_transfers).
    /// Afterwards all other methods report that the node has stopped.
    ///
    /// All guards lose their locks immediately ([`Guard::lost`](crate::Guard::lost)). Other nodes get these
    /// locks as soon as the guards are dropped, and otherwise when the lease expires.
    pub async fn leave(&self) {
        self.requests().send_now(Request::Leave { is_patient: false });

        let mut stopped = self.shared().stopped.subscribe();
        stopped.wait_for(|stopped| *stopped).await.expect("this handle keeps the sender");
    }

    /// Like [`Node::leave`], but waits for other nodes as long as that makes progress. When `limit` completes, the node
    /// saves its state and stops.
    #[doc(hidden)]
    pub async fn leave_until(&self, limit: impl Future<Output = ()>) {
        self.requests().send_now(Request::Leave { is_patient: true });

        tokio::select! {
            () = self.leave() => return,
            () = limit => self.requests().send_now(Request::Halt),
        }
        self.leave().await;
    }

    /// Returns the number of the view that still lists this node, if it has stopped before the others let it go.
    #[doc(hidden)]
    pub fn abandoned_view(&self) -> Option<u64> {
        self.shared().abandoned_view.get().copied()
    }

    /// Returns the members whose answers the oldest open changes of values, jobs, holds and the order lack.
    #[doc(hidden)]
    pub async fn awaited_members(&self) -> Vec<NodeId> {
        self.inspect(stack::Stack::awaited_members).await
    }

    /// Returns the reason, if this node has stopped by itself.
    pub fn failure(&self) -> Option<&Failure> {
        self.shared().failure.get()
    }

    async fn create_group(&self, command: stack::Command) -> Result<View, bootstrap::StartError> {
        if self.shared().joins.is_some() || self.observes() {
            return Err(bootstrap::StartError::NoGroup);
        }

        let answer = self.ask(|reply| Request::Start { command: command.into(), reply }).await;
        answer.unwrap_or(Err(bootstrap::StartError::NoGroup))
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.inner.shared
    }

    pub(crate) fn requests(&self) -> &Requests {
        &self.inner.requests
    }

    /// Reads the state of the core on the driver's task. A stopped node returns the default value.
    pub(crate) async fn inspect<T: Default + Send + 'static>(
        &self,
        read: impl FnOnce(&stack::Stack) -> T + Send + 'static,
    ) -> T {
        let request = |reply: oneshot::Sender<T>| {
            Request::Inspect(Box::new(|core| drop(reply.send(read(core)))))
        };
        self.ask(request).await.unwrap_or_default()
    }

    /// Sends a request, and waits for its answer.
    pub(crate) async fn ask<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<T, Stopped> {
        let (reply, answer) = oneshot::channel();
        self.requests().send(request(reply)).await?;
        answer.await.map_err(|_| Stopped)
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("name", self.name())
            .field("listen", &self.listen_addr())
            .finish_non_exhaustive()
    }
}
