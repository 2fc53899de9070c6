//! Submits the changes and reads of this node to the sequencer, and reports their outcomes.

use super::{BYTES_MAX, CHANGES_MAX, Member};
use crate::{
    gossip::Ticket,
    values::{Change, Cx, Event, Outcome, Step, Value},
};
use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};
use core::mem;

/// The open requests of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::values::machine) struct Requests {
    waiting: BTreeMap<Ticket, Change>,
    /// The submission that no round has included yet, and the number of submissions in this view.
    submission: Option<Submission>,
    submissions: u64,
    /// The outcomes that count from the next commit on.
    decided: BTreeMap<Ticket, Outcome>,
    reads: Reads,
    needs_round: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Submission {
    changes: Vec<Change>,
    /// The ticket of each change, while that awaits its outcome.
    tickets: Vec<Option<Ticket>>,
    /// The submission serves the reads up to this ticket.
    read: Ticket,
}

/// The highest ticket of a read in each state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Reads {
    requested: Ticket,
    decided: Ticket,
    reported: Ticket,
}

impl Requests {
    pub(in crate::values::machine) fn change(&mut self, ticket: Ticket, change: Change) {
        self.waiting.insert(ticket, change);
    }

    pub(in crate::values::machine) fn read(&mut self, ticket: Ticket) {
        self.reads.requested = self.reads.requested.max(ticket);
    }

    pub(in crate::values::machine) fn withdraw(&mut self, ticket: Ticket) {
        self.waiting.remove(&ticket);
        self.decided.remove(&ticket);

        for submitted in self.submission.iter_mut().flat_map(|it| &mut it.tickets) {
            submitted.take_if(|it| *it == ticket);
        }
    }

    pub(super) fn ask_for_round(&mut self) {
        self.needs_round = true;
    }

    pub(super) fn has_submission(&self) -> bool {
        self.submission.is_some()
    }

    /// Takes the requests back from the sequencer of the view that has ended (K16).
    ///
    /// A member that stays has seen each batch that was committed, and sees the one that the next view completes. So it
    /// can submit all other changes again, and its own last batch is certain to be committed. A node that has left misses
    /// batches, which may have an attempt through another member.
    pub(super) fn on_view(&mut self, has_left: bool, cx: &mut Cx<'_>) {
        self.submissions = 0;
        if let Some(Submission { changes, tickets, .. }) = self.submission.take() {
            let open = tickets.into_iter().zip(changes);
            self.waiting.extend(open.filter_map(|(ticket, change)| Some((ticket?, change))));
        }

        if has_left {
            let waiting = mem::take(&mut self.waiting).into_keys();
            for ticket in waiting.chain(mem::take(&mut self.decided).into_keys()) {
                cx.emit(Event::Decided { ticket, outcome: Outcome::Unknown });
            }
            self.reads.decided = self.reads.reported;
        }
        self.needs_round = !self.decided.is_empty() || self.reads.decided > self.reads.reported;
    }

    /// Makes the next submission, if one is due.
    pub(super) fn submit(&mut self, member: &mut Member, cx: &mut Cx<'_>) {
        let has_reads = self.reads.requested > self.reads.decided;
        let is_due = self.needs_round || has_reads || !self.waiting.is_empty();
        if !is_due || self.submission.is_some() {
            return;
        }

        let mut next =
            Submission { changes: Vec::new(), tickets: Vec::new(), read: self.reads.requested };
        let mut bytes = 0;
        while bytes < BYTES_MAX
            && next.changes.len() < CHANGES_MAX
            && let Some((ticket, change)) = self.waiting.pop_first()
        {
            bytes += change.value.size();
            next.changes.push(change);
            next.tickets.push(Some(ticket));
        }

        self.needs_round = false;
        self.submissions += 1;
        self.submission = Some(next);
        self.send_submission(member, cx);
    }

    /// Sends the open submission, if there is one.
    pub(super) fn send_submission(&self, member: &mut Member, cx: &mut Cx<'_>) {
        if let Some((submission, &sequencer)) = self.submission.as_ref().zip(member.keepers.first())
        {
            let changes = submission.changes.clone();
            member.send(sequencer, Step::Submit { number: self.submissions, changes }, cx);
        }
    }

    /// Takes the outcomes of the open submission, from the round that includes it.
    pub(super) fn on_outcomes(&mut self, outcomes: Vec<Outcome>) {
        let fits = |submission: &mut Submission| submission.tickets.len() == outcomes.len();
        let Some(submission) = self.submission.take_if(fits) else { return };

        let decided = submission.tickets.into_iter().zip(outcomes);
        self.decided.extend(decided.filter_map(|(ticket, outcome)| Some((ticket?, outcome))));
        self.reads.decided = submission.read;
    }

    /// Finds the open changes in a batch, which an earlier view has left, or which has an attempt through another member.
    ///
    /// They must not be submitted again, because the sequencer of a later view may have restarted and forgotten them.
    pub(super) fn on_batch(&mut self, values: &[Arc<Value>]) {
        if self.waiting.is_empty() && self.submission.is_none() {
            return;
        }

        let versions: BTreeMap<_, _> =
            values.iter().map(|it| (it.version.writer(), it.version)).collect();
        let outcome = |change: &Change| {
            versions.get(&change.id()).map(|&version| Outcome::Done { version, had_value: true })
        };

        let waiting = self.waiting.extract_if(.., |_, it| outcome(it).is_some());
        self.decided.extend(waiting.filter_map(|(ticket, it)| Some((ticket, outcome(&it)?))));

        if let Some(Submission { changes, tickets, .. }) = &mut self.submission {
            for (change, ticket) in changes.iter().zip(tickets) {
                let found = outcome(change).and_then(|outcome| Some((ticket.take()?, outcome)));
                self.decided.extend(found);
            }
        }
    }

    /// Reports all outcomes so far, because their round is committed.
    pub(super) fn report(&mut self, cx: &mut Cx<'_>) {
        for (ticket, outcome) in mem::take(&mut self.decided) {
            cx.emit(Event::Decided { ticket, outcome });
        }

        if self.reads.decided > self.reads.reported {
            self.reads.reported = self.reads.decided;
            cx.emit(Event::Current(self.reads.reported));
        }
    }
}
