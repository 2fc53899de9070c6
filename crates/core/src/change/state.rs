//! The state of the view change: what a node always has, and what depends on its role.

use super::{
    attachment::{Attachment, Renewers},
    completeness::Completeness,
    connectivity::{Connectivity, Links},
    joiners::Joiners,
    pace::{Evictions, Paces},
    paxos::Paxos,
    suspects::Suspects,
    types::{Body, Config, Event, JoinRefusal, Message, Report, Timer},
};
use crate::{
    id::{InstanceId, NodeId},
    multicast,
    protocol::Context,
    roles::{Absent, Places},
    rules,
    tally::Tally,
    time::Time,
    view::{Record, Value, instances_of},
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    vec::Vec,
};
use core::time::Duration;

pub(super) type Cx<'a> = Context<'a, ViewChange>;

/// How long a leaving member waits for the remaining ones, as a multiple of the patience. If none
/// of them knows that it leaves, its exit counts as a crash.
pub(super) const LINGER: u32 = 4;

/// The state machine of the view change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ViewChange {
    pub(super) node: Local,
    pub(super) role: Role,
}

/// The role of a node in its group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Role {
    /// There is no group.
    None,
    Member(Box<MemberState>),
    /// Not a member, but perhaps joining.
    Outside(Outside),
}

impl Role {
    pub(super) fn member_mut(&mut self) -> Option<&mut MemberState> {
        if let Self::Member(member) = self { Some(member) } else { None }
    }
}

/// The state that outlasts views.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Local {
    pub(super) config: Config,
    pub(super) id: NodeId,
    /// The id of the group, or 0 before there is one.
    pub(super) group_id: u64,
    pub(super) links: Links,
    /// The last record that this instance or an earlier one saved.
    pub(super) saved: Option<Box<Record>>,
    /// Earlier instances that the group may know, the oldest first. Their record is on this disk.
    pub(super) earlier: Vec<InstanceId>,
    /// Whether a view may list this instance: it has been a member, has sent a promise or a proposal, or has asked to
    /// join.
    pub(super) is_known: bool,
    /// The stored state of the total order in the view that is about to be restored (T9).
    pub(super) stored_order: Option<multicast::Report>,
    /// Whether this node keeps values. Any other one has nothing to fetch when it joins (V17).
    pub(super) keeps_data: bool,
    pub(super) completeness: Completeness,
    /// The value of the recovery that created this group, for members that have missed it (V9).
    pub(super) forced: Option<Box<Value>>,
    /// The group of this node, if others have recovered it without this node (V9).
    pub(super) superseded: Option<u64>,
    /// Whether another branch works in place of this one (V12).
    pub(super) replaced: bool,
    /// Whether this node last had a quorum, in this view or an earlier one.
    pub(super) quorum: bool,
    pub(super) leaving: Leaving,
    /// The peers that will want to rejoin. The last member does not leave before their times.
    pub(super) awaited: BTreeMap<NodeId, Time>,
    /// It waits until this time for members that were removed as slow (V11).
    pub(super) slow_until: Time,
    /// It waits until this time for observers that can take over the group (R8).
    pub(super) successors_until: Time,
    pub(super) hand_over: HandOver,
    pub(super) places: Places,
    /// The members that wanted to leave the previous view.
    pub(super) last_leavers: BTreeSet<NodeId>,
    pub(super) evictions: Evictions,
    /// Whether requests to join wait, because this node rests or tests its disk (V15).
    pub(super) awaits_fitness: bool,
    /// Whether this node is late (V16).
    pub(super) is_late: bool,
    /// After a pause of this node, it removes nobody until this time (V10).
    pub(super) waking_until: Option<Time>,
    /// Whether [`Timer::Repeat`] is set.
    pub(super) repeating: bool,
    pub(super) ignored: Tally,
}

/// Whether the data of this node keep it in the view (K8, J16).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum HandOver {
    /// The node hands over no data.
    None,
    /// The application waits until the present members have its data.
    Offered,
    /// A member has joined since, and may still need them.
    Owed,
}

/// The progress of leaving.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Leaving {
    No,
    Asked,
    Done,
    /// Done, but the view still lists this node (R11).
    Stopped,
}

/// The state of a member in the installed view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct MemberState {
    pub(super) group_id: u64,
    /// The value that created this view. It is sent to members that are behind (V1).
    pub(super) installed: Value,
    /// The position of this member.
    pub(super) me: usize,
    /// The other members.
    pub(super) peers: Arc<[NodeId]>,
    /// The former members that the view remembers, with its witness (W2).
    pub(super) absent: Absent,
    pub(super) suspects: Suspects,
    /// Whether this is the second of two members, and has all data of the first (W2).
    pub(super) is_second_copy: bool,
    /// Whether the view lists an earlier instance. Then at most the total order is known (V6, T9).
    pub(super) mute: bool,
    /// No larger position may be assigned before a higher ceiling is saved (V5).
    pub(super) ceiling: u64,
    /// Whether no message was ever sent or acknowledged here, according to the record.
    pub(super) silent: bool,
    /// The state of the total order when this node stopped in this view (V5, R11).
    pub(super) stopped: Option<multicast::Report>,
    /// The time until which the others wait for this member to catch up (V4).
    pub(super) catch_up_until: Time,
    pub(super) paxos: Paxos,
    pub(super) connectivity: Connectivity,
    pub(super) paces: Paces,
    pub(super) joiners: Joiners,
    pub(super) ending: Ending,
    pub(super) attachment: Attachment,
    /// The nodes whose messages of another view were answered since the last beat.
    pub(super) notified: BTreeSet<NodeId>,
}

/// The reasons to end a view, and the progress of that.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Ending {
    /// Whether the view must end because a member is wedged, or larger fences are needed.
    pub(super) is_due: bool,
    /// Whether the view must end, but waits for slow transfers (V10).
    pub(super) is_postponed: bool,
    /// The members that want to leave.
    pub(super) leavers: u64,
    /// The members that are wedged without a promise. They have restarted (V6), unless the view is decided already.
    pub(super) restarted: u64,
    /// The largest view of another branch whose fences this group has to exceed, or 0 (V12).
    pub(super) rival_view: u64,
    /// The largest view number in any received beat.
    pub(super) highest_view: u64,
    /// The recovery without a quorum that this member runs (V9).
    pub(super) forcing: Option<Forcing>,
    /// The time when this member starts a ballot if no other one has succeeded.
    pub(super) turn: Option<Time>,
    /// The number of failed ballots of this member.
    pub(super) failures: u32,
    /// Since when the reachable members have not answered the requests for messages of the decided cut.
    pub(super) unanswered_since: Option<Time>,
    /// Since when messages of the decided cut are missing although all holders are reachable (V6).
    pub(super) missing_since: Option<Time>,
    /// The report for every ballot (V2).
    pub(super) report: Option<Report>,
    /// The members without which a renewal of holds does not count, now that this one is wedged (L18).
    pub(super) renewers: Renewers,
    /// The decided value, once its messages are present. It is installed before the next input.
    pub(super) successor: Option<Box<Value>>,
}

/// A recovery without a quorum that is under way (V9).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Forcing {
    /// The members that were declared dead.
    pub(super) dead: u64,
    /// The smallest view number that the operator accepts.
    pub(super) least: u64,
    /// The recovery is refused if the other members have not answered by this time.
    pub(super) deadline: Time,
}

/// A node that is not a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Outside {
    /// The value that left this node out, for members that are still in the previous view (V1). A witness has the value
    /// of the last view that it knows as such (W3).
    pub(super) decided: Option<Box<Value>>,
    /// Whether a member has sent a beat in the view of `decided`, so this node is no longer needed.
    pub(super) is_released: bool,
    /// The nodes that were sent `decided` since the last heartbeat.
    pub(super) notified: BTreeSet<NodeId>,
    /// Whether a remaining member still sends in the previous view, unaware of the new one.
    pub(super) is_awaited: bool,
    /// Peers that say that they are members.
    pub(super) listed: BTreeSet<NodeId>,
    /// Whether this node has caught up.
    pub(super) ready: bool,
    /// The reason for the last refusal.
    pub(super) refusal: Option<JoinRefusal>,
    /// The number of consecutive refusals for this reason.
    pub(super) refusals: u32,
}

impl ViewChange {
    /// A node without a group.
    pub fn new(config: Config) -> Self {
        Self::keeping_id(Config { life: rules::current(config.life), ..config })
    }

    /// Like [`Self::new`], but leaves the id of the instance as it is, which a replay needs.
    pub(crate) fn keeping_id(config: Config) -> Self {
        let node = Local {
            id: config.name.id(),
            places: Places::default(),
            is_known: false,
            config,
            group_id: 0,
            links: Links::default(),
            saved: None,
            earlier: Vec::new(),
            stored_order: None,
            keeps_data: false,
            completeness: Completeness::Complete,
            forced: None,
            superseded: None,
            replaced: false,
            quorum: true,
            leaving: Leaving::No,
            awaited: BTreeMap::new(),
            slow_until: Time::ZERO,
            successors_until: Time::ZERO,
            hand_over: HandOver::None,
            last_leavers: BTreeSet::new(),
            evictions: Evictions::default(),
            awaits_fitness: false,
            is_late: false,
            waking_until: None,
            repeating: false,
            ignored: Tally::default(),
        };

        Self { node, role: Role::None }
    }

    pub(super) fn member(&self) -> Option<&MemberState> {
        if let Role::Member(member) = &self.role { Some(member) } else { None }
    }
}

impl Local {
    /// The instances of this node that the group may know (V6).
    pub(super) fn instances(&self) -> Vec<InstanceId> {
        // A record has few entries. Suppose A promises, is cut off, and restarts again and again, while
        // the next view lists the instance that promised. If each restart took an entry, A would forget
        // that instance, and would never vote in a view that may need it.
        if self.is_known {
            instances_of(&self.earlier, self.config.life)
        } else {
            self.earlier.clone()
        }
    }

    /// The position of this instance in the view of a value.
    pub(super) fn position_in(&self, value: &Value) -> Option<usize> {
        value.view.position_of(self.id, self.config.life)
    }

    /// A message with the decided end of the previous view.
    pub(super) fn decided(&self, value: &Value) -> Message {
        let body = Body::Decided { value: value.clone().into() };
        Message { cluster: self.group_id, view: value.view.number - 1, body }
    }

    /// Whether this node is leaving or has left.
    pub(super) fn leaves(&self) -> bool {
        self.leaving != Leaving::No
    }

    /// Whether this node wants the next view to leave it out.
    ///
    /// Suppose A is the last member, and has found nobody to take its job records. B joins while A stops its commands.
    /// If A left at once, the group would continue on B without those records, and confirmed jobs would run again.
    pub(super) fn asks_to_leave(&self) -> bool {
        self.leaves() && self.hand_over != HandOver::Owed
    }

    /// Notes that a peer will want to rejoin.
    pub(super) fn await_return(&mut self, peer: NodeId, now: Time) {
        self.awaited.retain(|_, until| now < *until);
        self.awaited.insert(peer, now + self.config.patience * LINGER);
    }

    /// Returns the time before which the last member does not leave.
    pub(super) fn lingers_until(&self) -> Time {
        self.awaited.values().copied().fold(self.slow_until.max(self.successors_until), Time::max)
    }

    /// Reports that the group no longer needs this node.
    pub(super) fn finish_leaving(&mut self, cx: &mut Cx<'_>) {
        if self.leaving < Leaving::Done {
            self.leaving = Leaving::Done;
            cx.emit(Event::Out { left: true, slow: false });
        }
    }

    /// Sets [`Timer::Repeat`], unless it is already set.
    pub(super) fn repeat_later(&mut self, cx: &mut Cx<'_>) {
        if !self.repeating {
            self.repeating = true;
            cx.set_timer(Timer::Repeat, self.config.repeat);
        }
    }

    /// Sets the timer for the end of the next grace period, or for the first beats of a view.
    pub(super) fn arm_grace(&self, beats_due: Option<Time>, cx: &mut Cx<'_>) {
        if let Some(end) = self.links.in_grace.values().copied().chain(beats_due).min() {
            // A timer of zero would fire at the end of the batch.
            cx.set_timer(Timer::Grace, end.since(cx.now()).max(Duration::from_nanos(1)));
        }
    }
}
