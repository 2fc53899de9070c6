//! Keeps versions without witnesses away from the records with which they could split the group (W6).
//!
//! Suppose A, the first member of a view with a witness, restarts with such a version and is cut off. It would apply the
//! tie rule and decide alone, while B and the witness decide, too. The same can happen after a mere promise: the next view
//! may have a witness and list A, and A can learn of it after its restart.

use super::state::{Cx, Local};
use crate::{
    roles::{Absent, can_witness},
    view::{Ballot, MEMBERS_MAX, Record, Value, is_successor},
};

/// A promise to this position is *closed*: the next view is known, and does not list the node. Earlier versions take it
/// for an ordinary promise. Only the largest view has a member at this position, and its successor gets no witness.
const NOBODY: u16 = MEMBERS_MAX as u16 - 1;

/// Returns whether a version without witnesses must not start with this record.
#[doc(hidden)]
pub fn depends_on_witness(record: &Record) -> bool {
    let is_closed = record.promised.is_some_and(|ballot| ballot.by == NOBODY);
    let may_get_witness =
        record.promised.is_some() && record.lives.iter().copied().any(can_witness);

    !is_closed && (may_get_witness || Absent::of(&record.installed).has_witness)
}

impl Local {
    /// Closes the saved promise after this value has left the node out, so that an earlier version can use the record.
    pub(super) fn close_promise(&mut self, value: &Value, cx: &mut Cx<'_>) {
        let Some(saved) = self.saved.as_mut().filter(|saved| depends_on_witness(saved)) else {
            return;
        };
        let Some(promised) = saved.promised else { return };

        // A view between the saved one and this one might list the node.
        let is_next = is_successor(saved.installed.view.number, value.view.number);
        // An earlier version may end the saved view alone. That does no harm if it has to repeat the decided value (V3.1).
        let repeats_value = saved.accepted.as_ref().is_some_and(|(_, accepted)| accepted == value);
        let is_harmless = repeats_value || !Absent::of(&saved.installed).has_witness;

        if is_next && is_harmless && value.view.position(self.id).is_none() {
            saved.promised = Some(Ballot { by: NOBODY, ..promised });
            cx.save(Record::clone(saved));
        }
    }
}
