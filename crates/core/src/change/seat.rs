//! The role of a node in its group, and the state of a member.

use super::{
    Report,
    attempt::Attempt,
    joining::{Candidate, Outside},
    machine::Cx,
    recovery::Forcing,
};
use crate::{
    id::{InstanceId, NodeId},
    multicast::{self, Pace},
    mutation::Mutation,
    rules,
    time::Time,
    view::{Ballot, POSITIONS_AHEAD, Record, Value, View},
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    vec,
    vec::Vec,
};

/// The role of a node in its group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Standing {
    /// There is no group.
    Nothing,
    /// A member of a view.
    Member(Box<Seat>),
    /// Not a member, but perhaps joining.
    Outside(Outside),
}

/// The state of a member in the installed view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Seat {
    /// The value that created this view. It is sent to members that are behind (V1).
    pub(super) installed: Value,
    /// The position of this member.
    pub(super) me: usize,
    /// The other members.
    pub(super) peers: Arc<[NodeId]>,
    /// Whether an earlier instance was the member. This one then remembers at most the total order
    /// (V6, T9).
    pub(super) mute: bool,
    pub(super) promised: Option<Ballot>,
    pub(super) accepted: Option<(Ballot, Value)>,
    /// No larger position may be assigned before a higher ceiling is saved (V5).
    pub(super) ceiling: u64,
    /// Whether no message was ever sent or acknowledged here, according to the record.
    pub(super) silent: bool,
    /// What this node had of the total order when it stopped as the last member (V5).
    pub(super) stopped: Option<multicast::Report>,
    /// The report for every ballot (V2). If set, this member is wedged.
    pub(super) report: Option<Report>,
    /// A value that will be accepted or installed when the messages of its cut are present.
    pub(super) gathering: Option<Gathering>,
    pub(super) attempt: Option<Attempt>,
    /// Set while this member tries to recover the group without a quorum (V9).
    pub(super) forcing: Option<Forcing>,
    /// For each position, the members that it can hear according to its last beat in this view.
    pub(super) hears: Vec<Option<u64>>,
    /// For each position, the joiners that it can hear.
    pub(super) hears_joiners: Vec<Vec<InstanceId>>,
    /// For each position, its progress in the total order.
    pub(super) paces: Vec<Pace>,
    /// The members that were too slow at the last heartbeat.
    pub(super) suspended: u64,
    /// The members that were too slow at the last two heartbeats. They are left out (V11).
    pub(super) slow: u64,
    /// The members that want to leave.
    pub(super) leavers: u64,
    pub(super) joiners: BTreeMap<NodeId, Candidate>,
    /// How long the others wait for this member to catch up (V4).
    pub(super) awaited_until: Time,
    /// Whether the view must end although all members are reachable: another member is wedged, or
    /// the fences are used up (H10).
    pub(super) must_end: bool,
    /// The largest view of another branch whose fences this group has to exceed, or 0 (V12).
    pub(super) rival_view: u64,
    /// The largest known ballot.
    pub(super) largest: Ballot,
    /// The time at which this member starts a ballot if no other one has succeeded.
    pub(super) turn: Option<Time>,
    /// The number of failed ballots of this member.
    pub(super) failures: u32,
    /// The largest view number in any received message.
    pub(super) heard_of: u64,
    /// The members that have not sent anything in this view, and until when that is acceptable.
    pub(super) absent: u64,
    pub(super) beats_due: Option<Time>,
    /// The nodes that were told about another view or the wedge since the last beat.
    pub(super) told: BTreeSet<NodeId>,
}

/// The purpose of fetching the messages of a cut.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Gathering {
    /// Propose the value as the coordinator.
    Propose {
        /// The value.
        value: Value,
        /// Whether no member is known to have accepted it.
        is_new: bool,
    },
    /// Accept the value in this ballot.
    Accept(Ballot, Value),
    /// Install the decided value.
    Install(Value),
}

impl Gathering {
    pub(super) fn value(&self) -> &Value {
        match self {
            Self::Propose { value, .. } | Self::Accept(_, value) | Self::Install(value) => value,
        }
    }
}

impl Seat {
    pub(super) fn new(installed: Value, me: usize, peers: Arc<[NodeId]>) -> Self {
        let (n, number) = (installed.view.len(), installed.view.number);
        let members = installed.view.members.iter();
        let knows = rules::known_to(installed.view.members[me].life) >= 1;
        Self {
            me,
            peers,
            mute: false,
            promised: None,
            accepted: None,
            ceiling: installed.order.position + POSITIONS_AHEAD,
            silent: knows && installed.order.position == 0,
            stopped: None,
            report: None,
            gathering: None,
            attempt: None,
            forcing: None,
            hears: vec![None; n],
            hears_joiners: vec![Vec::new(); n],
            // A newcomer may be behind until it reports that it has caught up.
            paces: members.map(|m| Pace { behind: m.is_new(number), ..Pace::default() }).collect(),
            suspended: 0,
            slow: 0,
            leavers: 0,
            joiners: BTreeMap::new(),
            awaited_until: Time::ZERO,
            must_end: false,
            rival_view: 0,
            largest: Ballot::default(),
            turn: None,
            failures: 0,
            heard_of: 0,
            absent: 0,
            beats_due: None,
            told: BTreeSet::new(),
            installed,
        }
    }

    pub(super) fn view(&self) -> &View {
        &self.installed.view
    }

    /// Whether the lock and the total order are frozen (V2).
    pub(super) fn is_wedged(&self) -> bool {
        self.mute || self.promised.is_some() || self.decided().is_some()
    }

    /// The decided successor of this view while the messages of its cut are being fetched.
    pub(super) fn decided(&self) -> Option<&Value> {
        match &self.gathering {
            Some(Gathering::Install(value)) => Some(value),
            _ => None,
        }
    }

    /// Whether these members can decide the end of the view.
    pub(super) fn decides(&self, members: u64, cx: &Cx<'_>) -> bool {
        let half = 2 * members.count_ones() as usize >= self.view().len();
        self.view().is_quorum(members) || half && cx.has(Mutation::HalfDecides)
    }

    /// The id of the node at a position.
    pub(super) fn id(&self, position: usize) -> NodeId {
        self.view().members[position].id
    }

    /// Whether this instance replaces an earlier one that stored the total order (T9).
    pub(super) fn remembers(&self) -> bool {
        self.mute && self.report.as_ref().is_some_and(|report| report.order.is_some())
    }

    pub(super) fn record(&self, cluster: u64, lives: Vec<InstanceId>) -> Record {
        Record {
            cluster,
            lives,
            installed: self.installed.clone(),
            promised: self.promised,
            accepted: self.accepted.clone(),
            ceiling: if self.silent { 0 } else { self.ceiling },
            stopped: self.stopped.clone(),
        }
    }
}
