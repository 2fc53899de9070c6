//! Puts the confirmed changes of all members into one order (K14 to K17).
//!
//! The first member of a view that keeps values is its *sequencer*. It decides the changes that the members submit, and
//! proposes them as a batch. The batch is committed once all members have saved it. Only then do its values enter any
//! table, so gossip spreads no change that could still fail.
//!
//! | part | job |
//! | --- | --- |
//! | `requests` | submits the changes and reads of this node, and reports their outcomes |
//! | `sequencer` | completes the last batch of the earlier views, and then makes the rounds |
//! | `draft` | decides the changes of one batch |
//!
//! This file has the part of each member: it accepts and commits batches.

mod draft;
mod requests;
mod sequencer;

use super::{Values, is_saved};
use crate::{
    gossip::Topic,
    id::NodeId,
    values::{Batch, Cx, Event, Message, Outcome, Round, Step, Timer, Value, Version},
    view::View,
};
use alloc::{collections::VecDeque, sync::Arc, vec::Vec};
use core::time::Duration;
use draft::Recent;
use requests::Requests;
use sequencer::Sequencer;

/// The pause after which a member repeats the steps that have no answer.
const REPEAT: Duration = Duration::from_millis(250);
/// A submission or a batch takes no further changes at this number or size. Two submissions and a value fit into a message.
const CHANGES_MAX: usize = crate::values::LIST_MAX / 2;
const BYTES_MAX: usize = 256 << 10;

/// The state of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Sequence {
    member: Option<Member>,
    /// The last batch that this node has accepted, in any view.
    batch: Option<Batch>,
    is_batch_unsaved: bool,
    pub(super) requests: Requests,
    recent: Recent,
    is_timer_running: bool,
}

/// The state of a member within one view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Member {
    group: u64,
    view: u64,
    id: NodeId,
    incarnation: u64,
    /// The members in their order, apart from those that are known to keep no values.
    keepers: Vec<NodeId>,
    /// The last round that this member has accepted, its sender, and the last one that it has committed.
    accepted: u64,
    proposer: NodeId,
    committed: u64,
    /// The last change of the table at the first round, which follows the levelling.
    levelled_at: Option<u64>,
    /// Set once a member has submitted anything to this one.
    sequencer: Option<Sequencer>,
    /// The steps that this member has sent to itself. It takes them within the same input.
    own_steps: VecDeque<Step>,
}

impl Member {
    fn send(&mut self, to: NodeId, step: Step, cx: &mut Cx<'_>) {
        if to == self.id {
            self.own_steps.push_back(step);
        } else {
            cx.send(to, Message::Sequence { view: self.view, step });
        }
    }

    fn last_round(&self) -> Round {
        Round { view: self.view, number: self.accepted }
    }
}

impl Sequence {
    pub(super) fn restore(&mut self, batch: Batch) {
        self.batch = Some(batch);
    }

    pub(super) fn awaits_disk(&self) -> bool {
        self.is_batch_unsaved
    }

    /// Whether an earlier view has had batches, and this one has not completed the last of them yet (K15).
    pub(super) fn is_incomplete(&self) -> bool {
        self.batch.is_some() && self.member.as_ref().is_some_and(|it| it.committed == 0)
    }

    /// Whether this member is the sequencer, and will commit this version or a later one after the levelling.
    pub(super) fn will_complete(&self, topic: &Topic, version: Version) -> bool {
        let sequencer = self.member.as_ref().and_then(|member| member.sequencer.as_ref());
        let mut values = sequencer.into_iter().flat_map(Sequencer::values_to_complete);
        values.any(|it| it.topic == *topic && it.version >= version)
    }

    /// Returns the members whose answers this one waits for.
    pub(super) fn awaited_members(&self) -> Vec<NodeId> {
        let Some(member) = &self.member else { return Vec::new() };

        match &member.sequencer {
            Some(sequencer) => sequencer.awaited(&member.keepers),
            // A sequencer that has proposed waits for others, which this member does not know.
            None if self.requests.has_submission() && member.accepted == member.committed => {
                member.keepers.iter().copied().take(1).collect()
            }
            None => Vec::new(),
        }
    }

    /// Takes a new view of the node with this id, or None if the node is no longer a member.
    pub(super) fn on_view(&mut self, view: Option<(u64, &View)>, id: NodeId, cx: &mut Cx<'_>) {
        let member = view.map(|(group, view)| Member {
            group,
            view: view.number,
            id,
            incarnation: view.members.iter().find(|it| it.id == id).map_or(0, |it| it.incarnation),
            keepers: view.members.iter().map(|it| it.id).collect(),
            accepted: 0,
            proposer: id,
            committed: 0,
            levelled_at: None,
            sequencer: None,
            own_steps: VecDeque::new(),
        });

        let admission = |it: &Member| (it.group, it.incarnation);
        let next = member.as_ref().map(admission);
        let has_left = self.member.as_ref().is_some_and(|it| Some(admission(it)) != next);
        self.member = member;
        self.requests.on_view(has_left, cx);

        // A node misses the changes that are made without it.
        if has_left {
            self.recent = Recent::default();
        }

        // The last batch may be confirmed, and yet be in no table of this view. So it cannot wait for the next request.
        if self.batch.is_some() {
            self.requests.ask_for_round();
        }
    }

    pub(super) fn on_batch_saved(&mut self, round: Round, cx: &mut Cx<'_>) {
        if self.is_batch_unsaved && self.batch.as_ref().is_some_and(|it| it.round == round) {
            self.is_batch_unsaved = false;
            self.send_accept(cx);
        }
    }

    /// Repeats all steps that have no answer.
    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>) {
        self.is_timer_running = false;
        self.send_accept(cx);

        let Some(member) = &mut self.member else { return };
        self.requests.send_submission(member, cx);
        sequencer::repeat(member, cx);
    }

    /// Answers the open round, if there is one.
    fn send_accept(&mut self, cx: &mut Cx<'_>) {
        let is_open = |member: &&mut Member| member.accepted > member.committed;
        let Some(member) = self.member.as_mut().filter(is_open) else { return };

        let is_of_round = self.batch.as_ref().is_some_and(|it| it.round == member.last_round());
        let is_saved = !(is_of_round && self.is_batch_unsaved);
        member.send(member.proposer, Step::Accept { round: member.accepted, is_saved }, cx);
    }

    fn expects_answer(&self) -> bool {
        self.member.as_ref().is_some_and(|member| {
            self.requests.has_submission()
                || member.accepted > member.committed
                || member.sequencer.as_ref().is_some_and(Sequencer::is_busy)
        })
    }
}

impl Values {
    /// Asks for the first round of this view, which brings all confirmed values (K15).
    pub(crate) fn request_copy(&mut self, cx: &mut Cx<'_>) {
        let has_no_round = self.sequence.member.as_ref().is_some_and(|it| it.accepted == 0);
        if has_no_round && !self.sequence.requests.has_submission() {
            self.sequence.requests.ask_for_round();
            self.advance_sequence(cx);
        }
    }

    /// Whether the levelled table and the first batch of this view are on the own disk.
    ///
    /// This needs no commit, which would wait for the disks of all other members. Later changes do not delay it either.
    pub(crate) fn has_copy(&self) -> bool {
        self.sequence.member.as_ref().is_some_and(|member| {
            let has_batch = member.accepted > 1 || !self.sequence.is_batch_unsaved;
            has_batch && member.levelled_at.is_some_and(|change| is_saved(self.saved, change))
        })
    }

    pub(super) fn on_step(&mut self, from: NodeId, view: u64, step: Step, cx: &mut Cx<'_>) {
        // Once a member has told a later view its last batch, it must not help an earlier view to commit another one.
        let is_for_member = |it: &&mut Member| it.view == view && it.keepers.contains(&from);
        let Some(member) = self.sequence.member.as_mut().filter(is_for_member) else { return };

        match step {
            Step::Submit { number, changes } => {
                sequencer::on_submit(member, from, number, changes, cx);
            }
            Step::Collected(batch) => sequencer::on_collected(member, from, batch),
            Step::Accept { round, is_saved } => {
                sequencer::on_accept(member, from, round, is_saved, cx);
            }

            Step::Decline => {
                member.keepers.retain(|keeper| *keeper != from);
                self.sequence.requests.send_submission(member, cx);
            }
            Step::Collect => member.send(from, Step::Collected(self.sequence.batch.clone()), cx),
            Step::Propose { round, values, outcomes } => {
                if round == member.accepted + 1 {
                    self.accept(from, values, outcomes, cx);
                }
                self.sequence.send_accept(cx);
            }
            Step::Commit(round) if round == member.accepted => self.commit(cx),
            Step::Commit(_) => {}
        }
    }

    /// Accepts the next round.
    fn accept(
        &mut self,
        from: NodeId,
        values: Option<Vec<Arc<Value>>>,
        outcomes: Option<Vec<Outcome>>,
        cx: &mut Cx<'_>,
    ) {
        // The disk gets the values of the earlier batch before it loses that batch.
        self.commit(cx);

        let Sequence { member: Some(member), requests, recent, .. } = &mut *self.sequence else {
            return;
        };
        member.accepted += 1;
        member.proposer = from;
        member.levelled_at.get_or_insert(self.table.end());
        if let Some(outcomes) = outcomes {
            requests.on_outcomes(outcomes);
        }

        let Some(values) = values else { return };
        requests.on_batch(&values);

        // A member that stays accepts every batch, but may miss its commit. The batch takes effect all the same (K15), and
        // before any sequencer decides another change.
        for value in &values {
            recent.remember(value.version);
        }

        let batch = Batch { group: member.group, round: member.last_round(), values };
        cx.emit(Event::Accepted(batch.clone()));
        self.sequence.batch = Some(batch);
        self.sequence.is_batch_unsaved = self.saved.is_some();
    }

    /// Lets the open round take effect, if there is one.
    fn commit(&mut self, cx: &mut Cx<'_>) {
        let is_open = |member: &&mut Member| member.accepted > member.committed;
        let Some(member) = self.sequence.member.as_mut().filter(is_open) else { return };
        member.committed = member.accepted;

        let batch = self.sequence.batch.as_ref().filter(|it| it.round == member.last_round());
        for value in batch.map_or_default(|it| it.values.clone()) {
            self.merge(value, cx);
        }
        self.sequence.requests.report(cx);
    }

    /// Makes all steps that this member can make now. Any input may allow some.
    pub(super) fn advance_sequence(&mut self, cx: &mut Cx<'_>) {
        while let Some(member) = &mut self.sequence.member {
            self.sequence.requests.submit(member, cx);

            let (id, view) = (member.id, member.view);
            if let Some(step) = member.own_steps.pop_front() {
                self.on_step(id, view, step, cx);
            } else if !self.advance_sequencer(cx) {
                break;
            }
        }

        if !self.sequence.is_timer_running && self.sequence.expects_answer() {
            self.sequence.is_timer_running = true;
            cx.set_timer(Timer::Sequence, REPEAT);
        }
    }

    /// Whether this member has a batch of an earlier view that may be confirmed, and that its table still lacks.
    pub(super) fn has_open_batch(&self) -> bool {
        let mut values = self.sequence.batch.iter().flat_map(|batch| &batch.values);
        self.sequence.is_incomplete() && values.any(|it| self.table.lacks(&it.topic, it.version))
    }
}
