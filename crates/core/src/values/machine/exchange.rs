//! Exchanges the table of a member with those of all other members (K10). The sequencer of a view begins with that.

use super::{Values, is_saved};
use crate::{
    id::NodeId,
    values::{Cx, Event, Message, Summary, Timer, peer::Peer},
    view::View,
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

/// The pause between two requests of a round.
const REPEAT: Duration = Duration::from_millis(250);

/// The exchanges of one node: its own, and those that it answers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Exchanges {
    members: Option<Members>,
    /// The highest ticket that was requested, and the highest one that is finished.
    requested: u64,
    finished: u64,
    round: Option<Round>,
    /// The progress of the levelling, if the sequencer has asked for one in this view.
    levelling: Option<Levelling>,
    /// The requests of other members that have no final answer yet.
    owed: BTreeMap<NodeId, Owed>,
    /// Whether this node has had all confirmed values at some time since it has become a member (K11).
    is_complete: bool,
}

/// The steps that make the tables of all members equal. They take two rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Levelling {
    /// The first round reads the tables of the others. It waits for no disk.
    Reading,
    /// The second round brings those values to all members.
    Spreading,
    /// All members have them, and the second round waits until a majority has saved them.
    Saving,
    Saved,
}

/// The view of this node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Members {
    view: u64,
    others: Vec<NodeId>,
}

/// One attempt to exchange values with the members of one view. It serves all tickets from before its start.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Round {
    request: u64,
    ticket: u64,
    /// The own table at the start. Later changes do not prolong the round.
    summary: Summary,
    answers: BTreeMap<NodeId, Answer>,
}

/// The fields of [`Message::Exchanged`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Answer {
    pub(super) summary: Option<Summary>,
    pub(super) is_saved: bool,
    pub(super) is_complete: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Owed {
    request: u64,
    /// The table that this node has to read.
    summary: Summary,
    /// The last own change at the time when it had read that table.
    read_at: Option<u64>,
    is_asked: bool,
}

impl Round {
    fn answers_of(&self, members: &[NodeId]) -> impl Iterator<Item = (NodeId, &Answer)> {
        members.iter().filter_map(|member| Some((*member, self.answers.get(member)?)))
    }
}

impl Exchanges {
    pub(super) fn view(&self) -> Option<u64> {
        self.members.as_ref().map(|it| it.view)
    }

    /// Takes a new view of the node with this id, or None if the node is no longer a member.
    pub(super) fn on_view(&mut self, view: Option<&View>, id: NodeId) {
        self.members = view.map(|view| Members {
            view: view.number,
            others: view.members.iter().map(|it| it.id).filter(|other| *other != id).collect(),
        });
        self.is_complete &= view.is_some();

        // Answers count for one view. The members that remain are asked again.
        self.round = None;
        self.levelling = None;
        self.owed.clear();
    }

    /// Whether all members have the values that any of them had at [`Values::request_levelling`].
    pub(super) fn is_level(&self) -> bool {
        self.levelling >= Some(Levelling::Saving)
    }

    /// Whether a majority has saved those values, too.
    pub(super) fn is_level_on_disk(&self) -> bool {
        self.levelling == Some(Levelling::Saved)
    }

    /// Returns the members that have not answered the open round, or else those that have not saved it.
    pub(super) fn awaited_members(&self) -> Vec<NodeId> {
        let Exchanges { members: Some(members), round: Some(round), .. } = self else {
            return Vec::new();
        };

        let has_all_answers = members.others.iter().all(|it| round.answers.contains_key(it));
        let is_awaited = |member: &NodeId| {
            round.answers.get(member).is_none_or(|answer| has_all_answers && !answer.is_saved)
        };
        members.others.iter().copied().filter(is_awaited).collect()
    }

    fn needs_round(&self) -> bool {
        self.finished < self.requested || self.levelling.is_some_and(|it| it != Levelling::Saved)
    }
}

impl Values {
    pub(super) fn request_levelling(&mut self, cx: &mut Cx<'_>) {
        // The answers in an open round may be older than this request.
        self.exchanges.round = None;
        self.exchanges.levelling = Some(Levelling::Reading);
        self.advance_exchanges(cx);
    }

    pub(super) fn request_exchange(&mut self, ticket: u64) {
        self.exchanges.requested = self.exchanges.requested.max(ticket);
    }

    /// Sends the request of the open round to all other members.
    pub(super) fn send_exchange(&self, cx: &mut Cx<'_>) {
        let Exchanges { members: Some(members), round: Some(round), .. } = &self.exchanges else {
            return;
        };

        let Round { request, summary, .. } = *round;
        for member in &members.others {
            cx.send(*member, Message::Exchange { request, view: members.view, summary });
        }
        cx.set_timer(Timer::Exchange, REPEAT);
    }

    pub(super) fn on_exchange(
        &mut self,
        from: NodeId,
        request: u64,
        view: u64,
        summary: Summary,
        cx: &mut Cx<'_>,
    ) {
        // The sender may have been removed without knowing it. If this node answered from a later view, the sender could
        // confirm a change that the newcomers lack, or miss one that only they have.
        let members = self.exchanges.members.as_ref();
        if !members.is_some_and(|it| it.view == view && it.others.contains(&from)) {
            return;
        }

        let owed = self.exchanges.owed.remove(&from).filter(|owed| owed.request == request);
        let read_at = owed.and_then(|owed| owed.read_at);
        self.exchanges.owed.insert(from, Owed { request, summary, read_at, is_asked: true });
        self.read_member(from, summary, cx);
    }

    pub(super) fn on_exchanged(
        &mut self,
        from: NodeId,
        request: u64,
        answer: Answer,
        cx: &mut Cx<'_>,
    ) {
        // Only an answer to this request is newer than the tickets. Any other summary may have waited in a stalled link.
        let round = self.exchanges.round.as_mut().filter(|round| round.request == request);
        let Some(round) = round else { return };

        let known = round.answers.entry(from).or_insert(answer);
        known.is_saved |= answer.is_saved;
        known.is_complete |= answer.is_complete;

        if let Some(summary) = answer.summary {
            self.read_member(from, summary, cx);
        }
    }

    /// Answers other members, and finishes and begins rounds. Any input may allow that.
    pub(super) fn advance_exchanges(&mut self, cx: &mut Cx<'_>) {
        let Some(members) = &self.exchanges.members else { return };
        if !self.exchanges.is_complete && self.missing.is_empty() {
            self.exchanges.is_complete = members.others.iter().all(|it| self.has_read(*it));
        }
        self.answer_exchanges(cx);

        while self.exchanges.needs_round() {
            if self.exchanges.round.is_none() {
                self.begin_round(cx);
            }
            if !self.finish_round(cx) {
                break;
            }
        }
    }

    /// Reads the table of a member before that of any observer, which an exchange must not wait for.
    fn read_member(&mut self, member: NodeId, summary: Summary, cx: &mut Cx<'_>) {
        self.on_summary(member, summary, false, cx);

        let members = self.exchanges.members.as_ref();
        let is_member = |peer| members.is_some_and(|it| it.others.contains(&peer));
        let reads_observer = self.fetch.as_ref().is_some_and(|fetch| !is_member(fetch.peer));
        if reads_observer && self.peers.get(&member).is_some_and(Peer::is_ahead) {
            self.fetch = None;
            self.follow(member, cx);
        }
    }

    /// Answers a request when this node has the table of its sender, and again when that is on disk.
    fn answer_exchanges(&mut self, cx: &mut Cx<'_>) {
        let mut all_owed = core::mem::take(&mut self.exchanges.owed);

        all_owed.retain(|member, owed| {
            if owed.read_at.is_none() && self.has_table(*member, owed.summary) {
                owed.read_at = Some(self.table.end());
            }
            let Some(read_at) = owed.read_at else { return true };

            let is_saved = is_saved(self.saved, read_at);
            if core::mem::take(&mut owed.is_asked) || is_saved {
                let answer = Message::Exchanged {
                    request: owed.request,
                    summary: Some(self.summary()),
                    is_saved,
                    is_complete: self.exchanges.is_complete,
                };
                cx.send(*member, answer);
            }
            !is_saved
        });
        self.exchanges.owed = all_owed;
    }

    fn begin_round(&mut self, cx: &mut Cx<'_>) {
        self.exchanges.round = Some(Round {
            request: cx.random(),
            ticket: self.exchanges.requested,
            summary: self.summary(),
            answers: BTreeMap::new(),
        });

        self.send_exchange(cx);
    }

    /// Finishes the open round if it can.
    fn finish_round(&mut self, cx: &mut Cx<'_>) -> bool {
        let Some(members) = &self.exchanges.members else { return false };
        let Some(round) = &self.exchanges.round else { return false };
        if !self.has_all_values(round, &members.others) {
            return false;
        }

        let ticket = round.ticket;
        let is_durable = self.is_durable(round, &members.others);
        let exchanges = &mut self.exchanges;

        // A newcomer gets its copy with the first proposal (V17). So a full disk here must not delay that one.
        let is_first_round = exchanges.levelling == Some(Levelling::Reading);
        exchanges.levelling = exchanges.levelling.map(|step| match step {
            Levelling::Reading => Levelling::Spreading,
            Levelling::Spreading | Levelling::Saving if !is_durable => Levelling::Saving,
            Levelling::Spreading | Levelling::Saving | Levelling::Saved => Levelling::Saved,
        });
        if !is_durable && !is_first_round {
            return false;
        }

        exchanges.is_complete = true;
        exchanges.round = None;
        cx.cancel_timer(Timer::Exchange);

        if is_durable {
            exchanges.finished = ticket;
            cx.emit(Event::Exchanged(ticket));
        }
        true
    }

    /// Whether the others have the table of this round, and this node has all confirmed values.
    fn has_all_values(&self, round: &Round, others: &[NodeId]) -> bool {
        let is_read = |(member, answer): &(NodeId, &Answer)| {
            answer.summary.is_none_or(|summary| self.has_table(*member, summary))
        };
        let has_read_all = round.answers_of(others).filter(is_read).count() == others.len();

        // K11: if all members are new, a missing value may have been confirmed before they came. A complete member has
        // taken part in each round since, so a value that it lacks was never confirmed.
        let has_complete = self.exchanges.is_complete
            || round.answers_of(others).any(|(_, answer)| answer.is_complete);
        has_read_all && (has_complete || self.has_source_for_missing())
    }

    /// After a power failure, the group continues with any majority. One of its disks has to have the change. If too few
    /// members keep values for that, all of those have to save it.
    fn is_durable(&self, round: &Round, others: &[NodeId]) -> bool {
        let keepers = || round.answers_of(others).filter(|(_, answer)| answer.summary.is_some());
        let own_disk = usize::from(is_saved(self.saved, round.summary.end));
        let disks = own_disk + keepers().filter(|(_, answer)| answer.is_saved).count();

        2 * disks > others.len() + 1 || disks == keepers().count() + 1
    }

    /// Whether the latest batch has all missing values. It enters the table only after the exchange.
    fn has_source_for_missing(&self) -> bool {
        self.missing.iter().all(|(topic, version)| self.sequence.will_complete(topic, *version))
    }

    /// Whether this node has all values of a peer's table with this summary.
    fn has_table(&self, peer: NodeId, summary: Summary) -> bool {
        let Some(peer) = self.peers.get(&peer) else { return false };
        peer.summary.is_some_and(|it| it.instance == summary.instance) && peer.read >= summary.end
    }
}
