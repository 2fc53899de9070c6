//! One chain: views follow each other, and each is decided once.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    change::{Body, Message},
    id::{InstanceId, NodeId},
    protocol::Input,
    roles::Absent,
    stack,
    view::{Ballot, EPOCH_VIEWS, Member, Record, Saved, Value, View},
};
use std::collections::{BTreeMap, BTreeSet};

/// For each number, there is one view with the same members, instances, incarnations, ring and base
/// at all nodes. An instance installs views in ascending order, and skips one only when it joins
/// again. Each member was in the previous view with the same incarnation, or was admitted by it.
/// Survivors come first, in their old order, and they alone decide on the next view (V4). After a
/// loss, all members start with new incarnations, and are a quorum of the view before (V5). Each ballot has one
/// value, and an instance never promises a smaller ballot than before (V1, V3).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OneChain {
    views: BTreeMap<u64, Installed>,
    /// The values that were saved as installed.
    values: BTreeMap<u64, Value>,
    /// The last view of each instance.
    current: BTreeMap<Instance, u64>,
    /// The proposals about the end of each view.
    proposed: BTreeMap<(u64, Ballot), Value>,
    /// The installed view and the largest promise that each instance has saved.
    promised: BTreeMap<Instance, (u64, Option<Ballot>)>,
    /// Instances that started with a log, with the data of a last member that stopped gracefully,
    /// or with a record that proves that there were no messages.
    logged: BTreeSet<InstanceId>,
    /// The view on the disk with which an instance started.
    started_in: BTreeMap<InstanceId, u64>,
    /// Whether the group uses the total order. Otherwise, there is nothing to forget.
    has_order: bool,
}

/// An installed view, the last position before it, and whether it began with a loss.
type Installed = (View, u64, bool);

impl Invariant for OneChain {
    const NAME: &str = "one_chain";
    const SOURCE: &str = "crates/core/src/change.rs: one chain of views (V1, V3, V4, V7)";
    const PAPER: &str = "Lamport 2001 (Paxos); Birman and Joseph 1987: one sequence of views";
    const ALLOWS_GAPS: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        match seen {
            Seen::Emitted(stack::Event::View { view, joins, loss, position }) => {
                self.on_view(who, (view.clone(), *position, *loss), *joins, facts)?;
            }
            // The next instance with this disk must keep the promises of the previous one.
            Seen::Input(Input::Start(Some(saved))) => {
                let Saved { record, log } = &**saved;
                let had_no_messages = record.ceiling == 0 && !record.is_blank();
                if !log.is_empty() || record.stopped.is_some() || had_no_messages {
                    self.logged.insert(who.id);
                }
                self.started_in.insert(who.id, record.installed.view.number);
                self.promised.insert(who, (record.installed.view.number, record.promised));
            }
            Seen::Saved(record) => self.on_save(who, record)?,
            // After a power cut, the record alone may show that the node was a member.
            Seen::Appended(_) => _ = self.logged.insert(who.id),
            Seen::Sent(_, stack::Message::Change(message)) => self.on_send(message)?,
            Seen::Sent(_, stack::Message::Order(_)) => self.has_order = true,
            _ => {}
        }
        Ok(())
    }
}

impl OneChain {
    fn on_view(&mut self, who: Instance, this: Installed, joins: bool, facts: &Facts) -> Checked {
        let (ref view, position, loss) = this;
        let number = view.number;
        let first = self.views.entry(number).or_insert_with(|| this.clone());
        ensure!(*first == this, "installs {this:?}, but others installed {first:?}");
        if let Some(value) = self.values.get(&number) {
            agree(value, &this)?;
        }
        self.expect_next(who, view, joins, facts)?;
        expect_ring(view)?;
        match self.views.get(&(number - 1)) {
            Some((before, base, _)) if position < *base => {
                Err(format!("view {number} begins at {position}, {before:?} at {base}"))
            }
            Some((before, ..)) if loss => {
                let absent = self.values.get(&before.number).map_or_default(Absent::of);
                expect_new_incarnations(before, absent.witness().map(|it| it.name.id()), view)
            }
            Some((before, base, _)) => self.expect_succession((before, *base), view, facts),
            None => Ok(()),
        }
    }

    /// Checks whether one view can follow another. A member that restarted with its log counts like
    /// one that never stopped (T9).
    fn expect_succession(
        &self,
        (before, base): (&View, u64),
        view: &View,
        facts: &Facts,
    ) -> Checked {
        let is_new = |member: &Member| member.incarnation == view.number;
        let mut old = 0;
        let mut last = None;
        for member in view.members.iter() {
            let place = before.position(member.id);
            let stays = place.is_some_and(|at| before.members[at] == *member);
            // A member that never saved its view has nothing to remember if no message came
            // before (V6).
            let started_in = self.started_in.get(&member.life);
            let is_unaware = base == 0 && started_in.is_some_and(|it| *it < before.number);
            // An incomplete history may lack the start of a member, which shows what it had saved.
            let is_unknown = facts.has_gaps && started_in.is_none();
            let remembers =
                !self.has_order || is_unknown || is_unaware || self.logged.contains(&member.life);
            let returns = is_new(member) && remembers && place > last;
            if !stays && !returns {
                break;
            }
            ensure!(place > last, "changes the order of the members: {view:?} after {before:?}");
            (old, last) = (old + 1, place);
        }
        let rest_is_new = view.members[old..].iter().all(is_new);
        ensure!(rest_is_new, "adds an unknown member: {view:?} after {before:?}");
        let has_quorum = view.is_quorum((0..old).fold(0, |all, at| all | 1 << at));
        ensure!(has_quorum, "keeps no quorum of the view before: {view:?} after {before:?}");
        Ok(())
    }

    /// Checks whether an instance may install this view now.
    fn expect_next(&mut self, who: Instance, view: &View, joins: bool, facts: &Facts) -> Checked {
        let number = view.number;
        let Some(me) = view.position_of(who.node, who.id) else {
            return Err(format!("installs a view that does not include it: {view:?}"));
        };
        let incarnation = view.members[me].incarnation;
        let last = self.current.insert(who, number);
        let follows = match last {
            _ if joins => last.is_none_or(|last| last < number) && incarnation == number,
            // A node that starts a group alone may begin with a later view (H10).
            None => incarnation == 1 && (number == 1 || view.len() == 1),
            Some(last) => {
                // The winner among two branches may skip whole epochs (V12).
                let skips = facts.has_rivals && number > last && (number - last) % EPOCH_VIEWS == 1;
                (number == last + 1 || skips) && incarnation <= last
            }
        };
        ensure!(follows, "installs view {number} after {last:?}, joins: {joins}, {incarnation}");
        Ok(())
    }

    fn on_save(&mut self, who: Instance, record: &Record) -> Checked {
        let Record { installed, promised, accepted, .. } = record;
        let number = installed.view.number;
        let first = self.values.entry(number).or_insert_with(|| installed.clone());
        ensure!(first == installed, "installed {installed:?}, but others installed {first:?}");
        if let Some(this) = self.views.get(&number) {
            agree(installed, this)?;
        }
        let before = self.promised.insert(who, (number, *promised));
        let now = Some((number, *promised));
        ensure!(before <= now, "goes back from {before:?} to {number}, {promised:?}");
        let Some((ballot, value)) = accepted else { return Ok(()) };
        ensure!(
            Some(*ballot) <= *promised,
            "has accepted in {ballot:?}, and promised {promised:?}"
        );
        self.on_proposed(number, *ballot, value)
    }

    fn on_send(&mut self, message: &Message) -> Checked {
        match &message.body {
            Body::Accept { ballot, value } => self.on_proposed(message.view, *ballot, value),
            Body::Promise { accepted: Some(accepted), .. } => {
                let (ballot, value) = &**accepted;
                self.on_proposed(message.view, *ballot, value)
            }
            Body::Decided { value } => {
                self.views.get(&value.view.number).map_or(Ok(()), |this| agree(value, this))
            }
            _ => Ok(()),
        }
    }

    fn on_proposed(&mut self, view: u64, ballot: Ballot, value: &Value) -> Checked {
        let first = self.proposed.entry((view, ballot)).or_insert_with(|| value.clone());
        ensure!(first == value, "{ballot:?} about view {view} has {value:?} and {first:?}");
        Ok(())
    }
}

/// Checks that a value matches the installed view.
fn agree(value: &Value, this @ (view, position, loss): &Installed) -> Checked {
    let is_same = (&value.view, value.order.position, value.loss) == (view, *position, *loss);
    ensure!(is_same, "{value:?} is decided, but {this:?} is installed");
    Ok(())
}

fn expect_ring(view: &View) -> Checked {
    let mut ring = view.ring.to_vec();
    ring.sort_unstable();
    let closed = ring.into_iter().map(usize::from).eq(0..view.len());
    let ids: BTreeSet<_> = view.members.iter().map(|member| member.id).collect();
    let named = view.members.iter().all(|member| member.name.id() == member.id);
    ensure!(closed && ids.len() == view.len() && named, "installs an invalid view: {view:?}");
    Ok(())
}

/// Checks that a quorum of a view continues in the next one as new members, and nobody else (V5).
fn expect_new_incarnations(before: &View, witness: Option<NodeId>, view: &View) -> Checked {
    let all_new = view.members.iter().all(|member| member.incarnation == view.number);
    ensure!(all_new, "keeps an incarnation after a loss: {view:?} after {before:?}");

    // The witness counts as the third member of its view.
    let place = |id| before.position(id).or((Some(id) == witness).then_some(before.len()));
    let places: Option<Vec<usize>> = view.members.iter().map(|member| place(member.id)).collect();
    let is_quorum = |places: Vec<usize>| {
        places.is_sorted() && before.is_quorum(places.iter().fold(0, |all, at| all | 1 << at))
    };
    ensure!(
        places.is_some_and(is_quorum),
        "is no quorum of the view before its loss: {view:?} after {before:?}"
    );

    // Unless a majority has lost its memory, the absent members could prevent the loss.
    let restarted = view.members.iter().filter(|it| before.position_of(it.id, it.life).is_none());
    let is_certain = view.len() == before.len() || restarted.count() >= before.majority();
    ensure!(
        is_certain,
        "announces a loss that absent members could prevent: {view:?} after {before:?}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn start() -> History<OneChain> {
        History::of(OneChain::default()).in_group(3)
    }

    #[test]
    fn each_number_has_one_view() {
        let next = start().allows(&[(1, installs_next(&[1, 2], &[], 4))]);
        next.allows(&[(2, installs_next(&[1, 2], &[], 4)), (3, is_removed())]);
        next.rejects(&[(2, installs_next(&[2, 3], &[], 4))], "others installed");
        next.rejects(&[(2, installs_next(&[1, 2], &[], 5))], "others installed");
    }

    #[test]
    fn instance_installs_its_next_view() {
        start().rejects(&[(1, installs(3))], "after Some(1)");
        start().rejects(&[(3, installs_next(&[1, 2], &[], 0))], "does not include");
        // A node that was not a member has to join.
        let admitted = start().allows(&[(1, installs_next(&[1, 2, 3], &[4], 4))]);
        admitted.allows(&[(4, joins_next(&[1, 2, 3], &[4], 4))]);
        admitted.rejects(&[(4, installs_next(&[1, 2, 3], &[4], 4))], "after None");
    }

    #[test]
    fn survivors_keep_order_and_quorum() {
        start().rejects(&[(1, installs_next(&[1, 4], &[], 0))], "an unknown member");
        start().rejects(&[(1, installs_next(&[2, 1], &[], 0))], "changes the order");
        start().rejects(&[(1, installs_next(&[1], &[4, 5], 0))], "keeps no quorum");
    }

    #[test]
    fn restarted_member_survives_only_a_view_that_it_never_saved() {
        let restarts_in = |view: View| {
            // The member has acknowledged a message, which it no longer remembers.
            let record = Record { ceiling: 1, ..Record::of(1, [who(1).id].into(), value_of(view)) };
            (1, Line::Input(Input::Start(Some(Saved::from(record).into()))))
        };
        let second =
            start().allows(&[(2, sends_data(1, 1, "lost")), (2, installs_next(&[1, 2], &[], 0))]);
        let returns = || (1, installs_view(view_of(3, &[], &[1]), true, 0));
        second.allows(&[restarts_in(first_view(3)), returns()]);
        second.rejects(&[restarts_in(view_of(2, &[1, 2], &[])), returns()], "keeps no quorum");
    }

    #[test]
    fn member_without_a_recording_may_have_had_a_log() {
        let first = start().allows(&[(2, sends_data(1, 1, "logged"))]);
        let joins = || (4, joins_next(&[], &[1, 4], 1));

        first.rejects(&[joins()], "keeps no quorum");
        first.with_gaps().allows(&[joins()]);
    }

    #[test]
    fn each_ballot_has_one_value() {
        let proposes = |members: &[u64]| {
            let (ballot, value) = (Ballot { round: 1, by: 0 }, value_of(view_of(2, members, &[])));
            (1, sends_change(Body::Accept { ballot, value: value.into() }))
        };
        start().rejects(&[proposes(&[1, 2]), proposes(&[1, 2]), proposes(&[1, 3])], "about view 1");
    }

    #[test]
    fn promises_never_decrease() {
        let promise =
            |round| (1, saves(Record { promised: Some(Ballot { round, by: 0 }), ..record() }));
        start().rejects(&[promise(1), promise(2), promise(1)], "goes back");
    }
}
