//! Applies changes to the table of this member, saves them, and replies.

use super::{
    hold::{Hold, HoldId, State},
    machine::{Cx, Holds, Notice},
    mutation::Mutation,
    types::{Body, Change, Event},
};
use crate::time::Time;

impl Holds {
    /// Handles the changes of the member at `from`, which may be this one.
    pub(super) fn on_changes(
        &mut self,
        from: usize,
        number: u64,
        changes: &[Change],
        cx: &mut Cx<'_>,
    ) {
        // A late copy must not add a hold again that has ended since.
        let applied = self.applied[from];
        if number < applied {
            return;
        }

        let is_repeated = number == applied;
        if !is_repeated {
            self.applied[from] = number;
            for change in changes {
                self.apply(change, cx.now());
            }
            self.save(cx);
        }

        // The reply waits for the disk (L11). Otherwise a take could succeed, all members could
        // lose power before they save it, and the restarted group would grant the lock while the
        // holder still runs. Only an end need not wait: a disk that has missed it still has the
        // hold as closed, which is safe.
        let needs_save = changes.iter().any(|change| !matches!(change, Change::End(_)))
            && !self.omits(Mutation::RepliesBeforeSave);
        let reply = self.confirmation(number, changes);
        match &mut self.disk {
            Some(disk) if needs_save && disk.is_busy() => disk.delay(from, reply, is_repeated),
            _ => self.reply(from, reply, cx),
        }
    }

    /// Sends the replies that have waited for this save (L11).
    pub(super) fn on_saved(&mut self, number: u64, cx: &mut Cx<'_>) {
        let Some(disk) = &mut self.disk else { return };

        for (to, reply) in disk.on_saved(number) {
            self.reply(to, reply, cx);
        }
    }

    /// Closes a hold here at once, so that no renewal succeeds any more, and then at all members (L6).
    pub(super) fn close(&mut self, id: HoldId) {
        if !self.table.contains(id) {
            return;
        }

        // A closed hold still blocks its lock. Suppose C is cut off with the token, and the holder
        // renews through A and B in their next view. C's timer runs out while its lease still runs.
        // If C ended the hold by itself, it would grant the lock. Once all members have closed the
        // hold, no later view can renew it, so it is safe to end.
        if self.omits(Mutation::EndsAtOnce) {
            self.remove(id);
            self.requests.ending.insert(id);
        } else {
            self.advance_state(id, State::Closed);
            self.requests.closing.insert(id);
        }
    }

    /// Passes the changes since the last save to the driver.
    pub(super) fn save(&mut self, cx: &mut Cx<'_>) {
        let Some(view) = self.role.members().map(|members| members.view.number) else { return };
        let Some(disk) = &mut self.disk else { return };

        if let Some(save) = disk.next_save(view, &self.table) {
            cx.emit(Event::Save(save.into()));
        }
    }

    /// Withdraws the wait for a guard in place of this hold, if there is one (L14).
    pub(super) fn revoke_return(&mut self, id: HoldId) {
        // This wait is exempt from the holds of its lock, so it must not outlast its own hold.
        // Suppose that hold has permit 0, and ends while its client waits for the token. Another
        // client gets permit 0 and turns it into a hold. The first client would then get the same
        // permit.
        if let Some((lock, ticket)) = self.returns.remove(&id)
            && !self.omits(Mutation::ReturnsClosed)
        {
            self.notices.push_back(Notice::Revoked { lock, ticket });
        }
    }

    fn apply(&mut self, change: &Change, now: Time) {
        match change {
            Change::Take(hold) => self.add(Hold { state: State::Held, ..Hold::clone(hold) }, now),
            // A break only prevents renewals (L7). Suppose the holder renews, and an operator
            // breaks the hold just afterwards. A holder that hears nothing more works until its
            // deadline. If the break ended the hold, the next holder would start beside it.
            Change::Break { ids, .. } if self.omits(Mutation::BreakEnds) => {
                for id in ids {
                    self.close(*id);
                }
            }
            Change::Break { ids, by } => {
                for id in ids {
                    self.advance_state(*id, State::Broken(by.clone()));
                }
            }
            Change::Close(id) => self.advance_state(*id, State::Closed),
            Change::End(id) => self.remove(*id),
            Change::Switch(_) => {}
        }
    }

    fn confirmation(&self, number: u64, changes: &[Change]) -> Body {
        let refused = changes.iter().filter_map(|change| match change {
            Change::Take(hold) if !self.table.contains(hold.id) => Some(hold.id),
            Change::Break { ids, .. } => ids.iter().copied().find(|id| !self.table.contains(*id)),
            _ => None,
        });

        Body::Changed {
            number,
            refused: refused.collect(),
            has_disk: self.disk.is_some(),
            holds: self.table.len() as u64,
        }
    }

    fn add(&mut self, hold: Hold, now: Time) {
        let id = hold.id;
        if self.table.contains(id) || !self.table.has_room_for(&hold) {
            return;
        }

        self.notices.push_back(Notice::Added(hold.clone()));
        self.table.insert(hold);
        self.restart_timer(id, now);
        self.note_change(id);
    }

    fn advance_state(&mut self, id: HoldId, state: State) {
        if self.table.advance(id, state) {
            self.revoke_return(id);
            self.note_change(id);
        }
    }

    fn remove(&mut self, id: HoldId) {
        let Some(hold) = self.table.remove(id) else { return };

        self.revoke_return(id);
        self.expiry.remove(id);
        self.requests.closing.remove(&id);
        self.notices.push_back(Notice::Ended(hold));
        self.note_change(id);
    }

    fn note_change(&mut self, id: HoldId) {
        if let Some(disk) = &mut self.disk {
            disk.note_change(id);
        }
    }
}
