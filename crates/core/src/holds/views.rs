//! Carries the holds from one view to the next (L8 to L10, L13, L18).
//!
//! The proposer of a view adds its table to the decided value, after the history of the branch. It has taken part in
//! every complete exchange, so its table replaces all others.

use super::{
    disk::{Disk, Saved},
    encoding::is_cautious,
    exchange::Members,
    hold::{HoldId, State},
    machine::{Cx, Holds, Notice, Role, answer},
    mutation::Mutation,
    table::Table,
    types::{Answer, Body, Refusal},
};
use crate::{
    branch::Branch,
    change::Attachment,
    id::NodeId,
    time::Time,
    view::{
        Value, View,
        positions::{contains, select},
    },
};
use alloc::{vec, vec::Vec};
use core::mem;

/// A restarted member, which only takes part in ending its view (V6).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Restarted {
    pub(super) members: Members,
    /// The table from the disk, merged with those that other members have sent.
    table: Table,
    /// The positions whose tables are not included.
    missing: u64,
}

/// Returns the stored form of the table with which a view begins.
fn table_of(value: &Value) -> &[u8] {
    Branch::additions(&value.later)
}

/// Returns the data that follows the table of a value.
pub(crate) fn after_table(value: &Value) -> &[u8] {
    super::encoding::skip_table(table_of(value)).unwrap_or_default()
}

/// Returns the table of a value, without the data that follows it.
pub(crate) fn stored_table(value: &Value) -> &[u8] {
    let all = table_of(value);
    &all[..all.len() - after_table(value).len()]
}

/// Returns whether the table of a value can be read.
pub(crate) fn has_valid_table(value: &Value) -> bool {
    Table::decode(table_of(value)).is_some()
}

impl Holds {
    /// Begins a view with the [`Value::later`] of its decision. `joins` is set if this instance was not a member of
    /// the view before.
    pub(crate) fn install(&mut self, view: &View, later: &[u8], joins: bool, cx: &mut Cx<'_>) {
        let Some(me) = view.position(self.me) else { return };
        let members = Members { view: view.clone(), me };

        // Every member starts from the decided table (L9). Suppose C joins after a take is
        // complete. No exchange repeats that take, so with an empty table C would grant the lock as
        // soon as it gets the token.
        let mut table = Table::decode(Branch::additions(later)).unwrap_or_default();
        if joins && self.omits(Mutation::NewcomerWithoutTable) {
            table = Table::default();
        }

        self.end_view();
        self.applied = vec![0; members.view.len()];
        self.role = Role::Member { members: members.clone(), is_wedged: false };
        self.replace_table(table, joins, cx.now());
        if !joins && is_cautious(Branch::additions(later)) {
            self.allow_for_missed_renewals(cx.now());
        }
        self.continue_closing(joins);
        self.ask_for_timers(&members, cx);

        self.advance(cx);
    }

    /// Freezes the table until the next view (L8).
    pub(crate) fn wedge(&mut self) {
        if let Role::Member { is_wedged, .. } = &mut self.role {
            *is_wedged = true;
            self.renewals.wedge();
        }
    }

    /// Forgets all holds and refuses all requests, because the group continues without this instance.
    pub(crate) fn leave_view(&mut self, cx: &mut Cx<'_>) {
        self.end_view();
        self.role = Role::Outside;
        self.replace_table(Table::default(), true, cx.now());

        for ticket in self.requests.clear().chain(self.renewals.clear()) {
            answer(ticket, Answer::Refused(Refusal::Outside), cx);
        }
    }

    /// Takes the place of an earlier instance in this view. [`Self::on_load`] adds the changes that it has saved.
    pub(crate) fn restore(&mut self, value: &Value, cx: &mut Cx<'_>) {
        self.leave_view(cx);
        let Some(me) = value.view.position(self.me) else { return };

        let members = Members { view: value.view.clone(), me };
        let table = Table::decode(table_of(value)).unwrap_or_default();

        // The own disk may be an old copy (L13). Suppose A is restored from a backup that predates
        // a take, and proposes the next view. Its table would replace B's, and free a lock whose
        // holder still runs. So A asks the others first.
        let needs_others = !self.omits(Mutation::TrustsOwnDisk);
        let missing = if needs_others { members.all() & !(1 << me) } else { 0 };
        self.role = Role::Restarted(Restarted { members, table, missing });
    }

    /// Returns the table for the next view, if this node is wedged or has restarted.
    pub(crate) fn attachment(&self) -> Option<Attachment> {
        let (table, missing) = self.final_table()?;
        Some(Attachment {
            table: table.encode(),
            cautious_table: table.encode_cautiously(),
            missing,
        })
    }

    /// Asks the members at these positions for their tables, or only one of them (L13).
    pub(crate) fn ask_for_tables(&self, positions: u64, only: Option<NodeId>, cx: &mut Cx<'_>) {
        let Role::Restarted(Restarted { members, .. }) = &self.role else { return };

        let is_asked =
            |position: usize| only.is_none_or(|id| members.view.members[position].id == id);
        members.send(select(positions, is_asked), Body::AskTable, cx);
    }

    /// Returns whether the node has a data directory.
    pub(crate) fn has_disk(&self) -> bool {
        self.disk.is_some()
    }

    pub(crate) fn awaits_disk(&self) -> bool {
        self.disk.as_ref().is_some_and(Disk::is_busy)
    }

    pub(super) fn on_load(&mut self, saved: Saved) {
        self.disk.get_or_insert_with(Disk::default);

        if let Role::Restarted(restarted) = &mut self.role
            && restarted.members.view.number == saved.view
        {
            restarted.table = Table::of(saved.holds.into_values());
            self.notices.push_back(Notice::FinalTable);
        }
    }

    pub(super) fn on_ask_table(&self, from: usize, members: &Members, cx: &mut Cx<'_>) {
        if let Some((table, missing)) = self.final_table() {
            let body = Body::Table { table: table.encode(), is_complete: missing == 0 };
            members.send(1 << from, body, cx);
        }
    }

    /// Adds the table of another member. That of a running member is complete, and replaces the own one (L13).
    pub(super) fn on_table(&mut self, from: usize, table: &[u8], is_complete: bool) {
        let Role::Restarted(restarted) = &mut self.role else { return };
        if !contains(restarted.missing, from) {
            return;
        }
        let Some(table) = Table::decode(table) else { return };

        if is_complete {
            restarted.table = table;
            restarted.missing = 0;
        } else {
            restarted.table.merge(table);
            restarted.missing &= !(1 << from);
        }
        self.notices.push_back(Notice::FinalTable);
    }

    /// Returns the table with which the view ends here, and the positions whose tables it lacks.
    fn final_table(&self) -> Option<(&Table, u64)> {
        match &self.role {
            Role::Member { is_wedged: true, .. } => Some((&self.table, 0)),
            Role::Restarted(restarted) => Some((&restarted.table, restarted.missing)),
            Role::Member { .. } | Role::Outside => None,
        }
    }

    fn end_view(&mut self) {
        self.is_stalled = false;
        self.requests.end_view();
        self.renewals.interrupt();
        self.timer_exchange = None;

        if let Some(disk) = &mut self.disk {
            disk.end_view();
        }
    }

    /// Replaces the table. A newcomer has missed renewals, so it starts full timers; a survivor keeps its own (L10).
    fn replace_table(&mut self, table: Table, joins: bool, now: Time) {
        let before = mem::replace(&mut self.table, table);

        let returning: Vec<HoldId> = self.returns.keys().copied().collect();
        for id in returning {
            if !self.table.is_held(id) {
                self.revoke_return(id);
            }
        }

        let added = self.table.holds().filter(|hold| !before.contains(hold.id));
        self.notices.extend(added.cloned().map(Notice::Added));
        for hold in before.holds().filter(|hold| !self.table.contains(hold.id)) {
            self.expiry.remove(hold.id);
            self.notices.push_back(Notice::Ended(hold.clone()));
            if hold.state != State::Closed {
                self.requests.forget_broken(hold.id);
            }
        }

        let ids = self.table.holds().map(|hold| hold.id);
        let is_unwatched =
            |id: &HoldId| joins || !before.contains(*id) || self.expiry.is_estimate(*id);
        let unwatched: Vec<HoldId> = ids.filter(is_unwatched).collect();
        for id in unwatched {
            // Suppose the holder renews just before C joins. The table has no times, so C has to
            // assume that a whole ttl is left. With a shorter timer, C would close the hold before
            // the holder's deadline.
            if joins && self.omits(Mutation::NewcomerExpires) {
                self.expiry.set(id, now);
            } else {
                self.estimate_timer(id, now);
            }
        }
    }

    /// Closes the holds that the view before has not ended. A survivor has missed no renewal, so its reasons to close
    /// a hold still apply.
    fn continue_closing(&mut self, joins: bool) {
        let mut closing = mem::take(&mut self.requests.closing);
        if joins {
            closing.clear();
        }

        let closed = self.table.holds().filter(|hold| hold.state == State::Closed);
        closing.extend(closed.map(|hold| hold.id));
        for id in closing {
            self.close(id);
        }
    }
}
