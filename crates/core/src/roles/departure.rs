//! Decides when a member that is about to stop may go, and whether it keeps its place in the view (R10, R11).

use super::{
    Event, Message,
    fleet::Fleet,
    machine::Cx,
    places::Places,
    plan::Plan,
    spreading::Spreading,
    storage::{Storage, lacks_disk},
};
use crate::{gossip::Member, id::NodeId, mutation::RestartMutation, time::Time, view::MEMBERS_MAX};
use alloc::collections::BTreeMap;
use core::{mem::take, time::Duration};

/// Members that announce their departure within this time stop together.
pub(super) const STOP_WINDOW: Duration = Duration::from_secs(1);
/// An observer that outlasts all other machines has found a member within this time.
const SEARCH_TIME: Duration = Duration::from_secs(4);
/// A member waits this long for each step: until a successor joins, until it catches up, and until the others stop.
const STEP_TIMEOUT: Duration = Duration::from_secs(8);
/// With a quorum, it waits this long for a member whose commands are slow to stop.
const END_TIMEOUT: Duration = Duration::from_secs(30);
/// A member waits at most this long until its successor has joined and caught up.
pub const HAND_OVER_TIMEOUT: Duration = STEP_TIMEOUT.saturating_mul(2);
/// The driver ends a leaving node that no other one has worked with for this time.
#[doc(hidden)]
pub const LEAVE_PATIENCE: Duration = Duration::from_secs(4);

/// The departure of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Departure {
    /// When the application announced it.
    since: Option<Time>,
    /// Whether the node will start again with its data.
    pub(super) keeps_storage: bool,
    /// When it began to wait for the common end, after its application had finished.
    ending_since: Option<Time>,
    /// The current view, and since when this node has been waiting in it.
    view: u64,
    view_since: Time,
    wait: Option<Wait>,
    /// Whether [`Event::HandedOver`] is still to be emitted.
    pub(super) owes_answer: bool,
    /// The view and the position of each member that is ready to stop, including this one.
    ends: BTreeMap<NodeId, (u64, u64)>,
    /// Until this time, a missing member may have stopped with all others, and must not cause a view change.
    pub(super) keeps_view_until: Time,
}

/// What a member waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Wait {
    /// An observer takes its place.
    Successor,
    /// The other members may stop, too, or those without disks have yet to go.
    Window,
    /// All members stop, and have to deliver the same messages first.
    CommonEnd,
}

/// How a node goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// It asks for a view without it.
    Leave,
    /// It saves its report, and stays in the view.
    Stop,
    /// It stays in the view without a report, because it can neither leave nor agree on an end.
    Abandon,
}

/// The state of a member in the protocols of the group.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub(crate) struct Condition {
    /// Whether it has a link to another node that takes part in its group.
    pub(crate) has_peer: bool,
    pub(crate) has_quorum: bool,
    pub(crate) hears_all: bool,
    /// Whether it hears all members, and all have caught up.
    pub(crate) is_settled: bool,
    pub(crate) has_disk: bool,
    /// Whether its application has finished, and has asked it to leave.
    pub(crate) is_leaving: bool,
    /// The delivered position, once its own messages are delivered and it sends no more. None during a view change.
    pub(crate) end: Option<u64>,
}

/// What a member knows when it decides.
#[derive(Clone, Copy)]
pub(super) struct Situation<'a> {
    pub(super) me: NodeId,
    pub(super) condition: Condition,
    pub(super) plan: &'a Plan,
    pub(super) places: &'a Places,
    pub(super) spreading: &'a Spreading,
    pub(super) fleet: Fleet<'a>,
}

impl Departure {
    pub(super) fn begin(&mut self, now: Time) {
        self.since.get_or_insert(now);
    }

    pub(super) fn has_begun(&self) -> bool {
        self.since.is_some()
    }

    /// Whether other nodes have yet to act before this one can go.
    pub(super) fn awaits_others(&self) -> bool {
        self.wait.is_some()
    }

    /// Returns the storage that a successor needs, if this is one of the last members with disks and will return.
    ///
    /// A majority that stays goes on even without disks, as it would after a crash of the others.
    pub(super) fn kept_storage(
        &self,
        plan: &Plan,
        places: &Places,
        condition: Condition,
    ) -> Option<Storage> {
        let staying = places.leavers.staying(plan).voters;
        let others_go_on = staying.iter().any(|voter| !lacks_disk(voter.instance))
            || 2 * staying.len() > plan.voters.len();

        let applies = self.keeps_storage && condition.has_disk && !others_go_on;
        plan.storage().max(Some(Storage::DataDir)).filter(|_| applies)
    }

    /// Notes where a member is ready to stop. Messages may arrive out of order.
    pub(super) fn on_end(&mut self, member: NodeId, view: u64, position: u64) {
        self.ends.retain(|_, (known, _)| *known >= view);

        let end = self.ends.entry(member).or_default();
        *end = (view, position).max(*end);
    }

    /// Lets the next decision send the own end again, because it may have been lost.
    pub(super) fn repeat(&mut self, me: NodeId) {
        self.ends.remove(&me);
    }

    /// Returns how this node goes, or None while it waits. A node without a situation has no place to hand over.
    pub(super) fn decide(
        &mut self,
        situation: Option<Situation<'_>>,
        cx: &mut Cx<'_>,
    ) -> Option<Exit> {
        let now = cx.now();
        let since = self.since?;
        let Some(situation) = situation else {
            self.begin_wait(None, cx);
            return Some(Exit::Leave);
        };
        if situation.plan.view != self.view {
            self.view = situation.plan.view;
            self.view_since = now;
        }

        let wait = self.next_wait(situation, now.since(since), cx);
        let wait = wait.filter(|wait| now < self.deadline(*wait, since, situation.condition));
        self.begin_wait(wait, cx);

        match wait {
            None if self.has_to_stay(situation) => Some(Exit::Abandon),
            None => Some(Exit::Leave),
            Some(Wait::CommonEnd) => self.agree_on_end(situation, cx),
            Some(_) => None,
        }
    }

    /// The application can finish as soon as the place of this member is settled.
    fn begin_wait(&mut self, wait: Option<Wait>, cx: &mut Cx<'_>) {
        self.wait = wait;
        if matches!(wait, None | Some(Wait::CommonEnd)) && take(&mut self.owes_answer) {
            cx.emit(Event::HandedOver);
        }
    }

    /// Panics if an invariant is violated.
    pub(super) fn check_invariants(&self, is_round_set: bool) {
        let is_under_way = self.wait.is_some() || self.owes_answer || self.ending_since.is_some();
        assert!(!is_under_way || self.has_begun(), "only the application begins a departure");

        if matches!(self.wait, Some(Wait::Successor | Wait::Window)) {
            assert!(is_round_set, "a timer ends each wait");
        } else {
            assert!(!self.owes_answer, "the application drains once the place is settled");
        }
    }

    /// Whether the others have stopped without this member, or its leave could give the group to one without a disk.
    fn has_to_stay(&self, Situation { condition, plan, places, .. }: Situation<'_>) -> bool {
        let is_left_behind = self.ending_since.is_some() && !condition.has_quorum;
        is_left_behind || plan.voters.iter().any(|voter| places.excludes(voter.instance))
    }

    /// A new view starts a new step, so that a successor that joins late still has time to catch up.
    fn deadline(&self, wait: Wait, since: Time, condition: Condition) -> Time {
        if wait == Wait::CommonEnd {
            let timeout = if condition.has_quorum { END_TIMEOUT } else { STEP_TIMEOUT };
            return self.ending_since.map_or(Time::MAX, |began| began + timeout);
        }

        let end_of_step = since.max(self.view_since) + STEP_TIMEOUT;
        end_of_step.min(since + HAND_OVER_TIMEOUT)
    }

    fn next_wait(&self, situation: Situation<'_>, waited: Duration, cx: &Cx<'_>) -> Option<Wait> {
        let Situation { condition, plan, places, spreading, fleet, .. } = situation;
        let staying = places.leavers.staying(plan);
        let all_stop = staying.voters.iter().all(|voter| places.excludes(voter.instance));

        // Members that stop together keep their view (R11). If A, B and C left one by one, the last
        // view would list only C. After the restart, A and B could not continue without C's disk,
        // although they were a majority.
        let can_stop = condition.has_disk
            && plan.voters.len() > 1
            && !cx.omits(RestartMutation::LeavesOneByOne);
        // When a whole fleet stops, nobody is left to pass the goodbyes on, and gossip still lists some of its nodes.
        let is_searched = cx.now().since(self.view_since) < SEARCH_TIME;
        let remains = |outsider: &Member| is_searched || spreading.is_linked(outsider.name.id());
        if can_stop
            && all_stop
            && plan.survives_restart()
            && !fleet.outsiders(plan, places).any(remains)
        {
            // This needs no quorum: the first members may have stopped already.
            return Some(Wait::CommonEnd);
        }
        if !condition.has_quorum {
            return None;
        }

        let has_room = staying.vacancies() > 0 && plan.voters.len() < MEMBERS_MAX;
        // Gossip may also list the members of another group. They look like volunteers, but never get a link.
        let counts_volunteers = condition.has_peer || self.wait == Some(Wait::Successor);
        let expects_successor =
            has_room && fleet.successors(plan, places).any(|it| !it.in_group || counts_volunteers);
        // A view change would remove a successor that has not caught up (V4).
        let is_catching_up = self.wait == Some(Wait::Successor) && !condition.is_settled;

        // The successor joins before this member leaves (R10). If C left A and B first, and A
        // failed before the successor is admitted, B would have no quorum. With C still in the
        // view, the group survives that failure.
        if (expects_successor || is_catching_up)
            && !cx.omits(RestartMutation::LeavesBeforeSuccessor)
        {
            return Some(Wait::Successor);
        }

        let is_undecided = if all_stop {
            is_searched || !plan.survives_restart()
        } else if self.keeps_storage && !plan.survives_restart() {
            // The other members with disks may have died unnoticed.
            waited < SEARCH_TIME || !condition.is_settled
        } else {
            waited < STOP_WINDOW
        };
        (can_stop && is_undecided).then_some(Wait::Window)
    }

    /// Tells the others where this member ends, and lets it stop once all end at the same position.
    ///
    /// Each member has delivered its own messages by then, and sends no more. Equal positions therefore show that all
    /// members have delivered all messages. Their reports are equal, so that the next cut needs no message from the
    /// memory of any of them (T7).
    fn agree_on_end(&mut self, situation: Situation<'_>, cx: &mut Cx<'_>) -> Option<Exit> {
        let Situation { me, condition, plan, .. } = situation;
        if condition.is_leaving {
            self.ending_since.get_or_insert(cx.now());
        }

        let position = condition.end?;
        let end = (plan.view, position);
        if condition.hears_all {
            self.keeps_view_until = cx.now() + STOP_WINDOW;
        }

        let mut others = plan.voters.iter().map(|voter| voter.name.id()).filter(|id| *id != me);
        if self.ends.insert(me, end) != Some(end) {
            cx.send_many(
                &others.clone().collect(),
                Message::Stopping { view: plan.view, position },
            );
        }

        // Suppose A stopped at position 5, while B and C go on to deliver B's last message at 6.
        // After the restart, their saved reports put that message into the cut. A needs it, but
        // without a durable log no member has it any more.
        let all_agree = others.all(|id| self.ends.get(&id) == Some(&end));
        (all_agree || cx.omits(RestartMutation::StopsAtOwnEnd)).then_some(Exit::Stop)
    }
}
