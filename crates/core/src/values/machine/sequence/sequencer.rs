//! The member that makes the rounds of a view. It first completes the last batch of the earlier views (K15).

use super::{BYTES_MAX, CHANGES_MAX, Member, Sequence, draft::Draft};
use crate::{
    id::NodeId,
    mutation::RestartMutation,
    values::{Batch, Change, Cx, Outcome, Step, Value, Values},
};
use alloc::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    vec::Vec,
};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Sequencer {
    stage: Stage,
    /// The number of the last round that it has proposed.
    round: u64,
    /// The submissions that wait for a round, and the number of the last one from each member.
    queue: VecDeque<(NodeId, Vec<Change>)>,
    submissions: BTreeMap<NodeId, u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Stage {
    /// It asks each member for its last batch.
    Collecting(BTreeMap<NodeId, Option<Batch>>),
    /// It makes the tables of all members equal. It has the latest of their batches.
    Levelling(Option<Batch>),
    Proposing(Proposal),
    Idle,
}

/// The open round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Proposal {
    values: Option<Vec<Arc<Value>>>,
    outcomes: BTreeMap<NodeId, Vec<Outcome>>,
    /// The members that have accepted it, and whether each has saved it.
    accepted: BTreeMap<NodeId, bool>,
}

impl Sequencer {
    pub(super) fn is_busy(&self) -> bool {
        self.stage != Stage::Idle
    }

    /// Returns the members that have not answered, or else those that have not saved the batch.
    pub(super) fn awaited(&self, keepers: &[NodeId]) -> Vec<NodeId> {
        let silent = self.silent(keepers);
        match &self.stage {
            Stage::Proposing(Proposal { accepted, .. }) if silent.is_empty() => {
                accepted.iter().filter(|(_, is_saved)| !**is_saved).map(|(id, _)| *id).collect()
            }
            _ => silent,
        }
    }

    /// Returns the values of the latest batch, while the levelling delays its completion.
    pub(super) fn values_to_complete(&self) -> &[Arc<Value>] {
        match &self.stage {
            Stage::Levelling(Some(latest)) => &latest.values,
            _ => &[],
        }
    }

    fn silent(&self, keepers: &[NodeId]) -> Vec<NodeId> {
        let is_silent = |member: &NodeId| match &self.stage {
            Stage::Collecting(batches) => !batches.contains_key(member),
            Stage::Proposing(proposal) => !proposal.accepted.contains_key(member),
            Stage::Levelling(_) | Stage::Idle => false,
        };
        keepers.iter().copied().filter(is_silent).collect()
    }

    fn question_for(&self, member: NodeId) -> Step {
        let Stage::Proposing(Proposal { values, outcomes, .. }) = &self.stage else {
            return Step::Collect;
        };
        let outcomes = outcomes.get(&member).cloned();
        Step::Propose { round: self.round, values: values.clone(), outcomes }
    }
}

impl Proposal {
    /// Whether the round may take effect (K14).
    ///
    /// Views carry no values, and do not wait for them. Suppose A and B save a batch, and C lacks it or restarts without it.
    /// D replaces A, and B fails before the levelling. C and D are a majority, and know nothing of the batch. So all members
    /// have to save it.
    fn is_accepted(&self, keepers: &[NodeId], cx: &Cx<'_>) -> bool {
        if cx.omits(RestartMutation::EarlyValueCommit) {
            return !self.accepted.is_empty();
        }
        keepers.iter().all(|it| self.accepted.get(it) == Some(&true))
    }
}

/// Queues a submission. Its sender has found that no earlier member keeps values, so this one is the sequencer.
pub(super) fn on_submit(
    member: &mut Member,
    from: NodeId,
    number: u64,
    changes: Vec<Change>,
    cx: &mut Cx<'_>,
) {
    let is_first = member.sequencer.is_none();
    let sequencer = member.sequencer.get_or_insert_with(|| Sequencer {
        stage: Stage::Collecting(BTreeMap::new()),
        round: 0,
        queue: VecDeque::new(),
        submissions: BTreeMap::new(),
    });

    let last = sequencer.submissions.entry(from).or_default();
    if number == *last + 1 && changes.len() <= CHANGES_MAX {
        *last = number;
        sequencer.queue.push_back((from, changes));
    }
    if is_first {
        repeat(member, cx);
    }
}

pub(super) fn on_collected(member: &mut Member, from: NodeId, batch: Option<Batch>) {
    if let Some(Sequencer { stage: Stage::Collecting(batches), .. }) = &mut member.sequencer {
        // A disk may come from another group, or be newer than the backup from which this group was restored.
        let is_earlier = |it: &Batch| it.group == member.group && it.round.view < member.view;
        batches.entry(from).or_insert(batch.filter(is_earlier));
    }
}

pub(super) fn on_accept(
    member: &mut Member,
    from: NodeId,
    round: u64,
    is_saved: bool,
    cx: &mut Cx<'_>,
) {
    let Some(sequencer) = member.sequencer.as_mut().filter(|it| it.round == round) else { return };

    match &mut sequencer.stage {
        Stage::Proposing(proposal) => *proposal.accepted.entry(from).or_default() |= is_saved,
        // The sender may have missed the commit.
        Stage::Idle => member.send(from, Step::Commit(round), cx),
        Stage::Collecting(_) | Stage::Levelling(_) => {}
    }
}

/// Asks the members that have not answered in the current stage.
pub(super) fn repeat(member: &mut Member, cx: &mut Cx<'_>) {
    let Some(sequencer) = &member.sequencer else { return };

    let silent = sequencer.silent(&member.keepers).into_iter();
    let questions: Vec<_> = silent.map(|to| (to, sequencer.question_for(to))).collect();
    for (to, question) in questions {
        member.send(to, question, cx);
    }
}

impl Values {
    /// Begins the next stage if this member is the sequencer, and has finished the current one. Returns whether it did.
    pub(super) fn advance_sequencer(&mut self, cx: &mut Cx<'_>) -> bool {
        let Sequence { member: Some(member), recent, .. } = &mut *self.sequence else {
            return false;
        };
        let Some(sequencer) = &mut member.sequencer else { return false };

        let proposal = match &mut sequencer.stage {
            // Each member that has a batch has all earlier ones in its table.
            Stage::Collecting(batches)
                if member.keepers.iter().all(|it| batches.contains_key(it)) =>
            {
                let latest = batches.values().flatten().max_by_key(|batch| batch.round);
                sequencer.stage = Stage::Levelling(latest.cloned());
                self.request_levelling(cx);
                return true;
            }

            // The latest batch may be committed, so this view commits it, too. Even if all tables have its values, the members
            // get a batch of this view. Otherwise a removed member could return with a later one than theirs, which was
            // decided before the changes and reads of this view.
            //
            // The batch stays whole. Gossip may have brought a value to this table after the levelling had sent it to the
            // others, and then they have it only in the batch that this one replaces.
            Stage::Levelling(latest) if self.exchanges.is_level() => {
                let values = latest.take().map(|batch| batch.values);
                Proposal { values, ..Proposal::default() }
            }

            // A read may return a value of the levelling, even if the round has no batch that takes it to the disks.
            Stage::Proposing(proposal)
                if proposal.is_accepted(&member.keepers, cx)
                    && self.exchanges.is_level_on_disk() =>
            {
                sequencer.stage = Stage::Idle;
                let commit = Step::Commit(sequencer.round);
                for keeper in member.keepers.clone() {
                    member.send(keeper, commit.clone(), cx);
                }
                return true;
            }

            Stage::Idle if !sequencer.queue.is_empty() => {
                decide(&mut sequencer.queue, Draft::new(&self.table, recent))
            }
            _ => return false,
        };

        sequencer.round += 1;
        sequencer.stage = Stage::Proposing(proposal);
        repeat(member, cx);
        true
    }
}

/// Takes the first submissions from the queue, as far as they fit into a round.
fn decide(queue: &mut VecDeque<(NodeId, Vec<Change>)>, mut draft: Draft<'_>) -> Proposal {
    let mut outcomes = BTreeMap::new();
    let mut bytes = 0;

    while bytes < BYTES_MAX
        && draft.values.len() < CHANGES_MAX
        && let Some((member, changes)) = queue.pop_front()
    {
        bytes += changes.iter().map(|change| change.value.size()).sum::<usize>();
        outcomes.insert(member, changes.iter().map(|change| draft.decide(change)).collect());
    }

    let values = Some(draft.values).filter(|values| !values.is_empty());
    Proposal { values, outcomes, accepted: BTreeMap::new() }
}
