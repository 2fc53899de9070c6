//! Kept order: a loss keeps the messages that a survivor has provably delivered, and no others.

use super::{Checked, Facts, Instance, Invariant, Seen, one_order::new_position};
use roundelay_core::{
    multicast::{Event, Line},
    protocol::Input,
    stack,
    view::Saved,
};
use std::collections::{BTreeMap, BTreeSet};

/// A member with a log saves its position with each heartbeat, and never a later one. The next instance returns to
/// that position, or to the end of a decided cut. After a loss, the gap begins behind the last position of every member,
/// unless the new view ends before they have compared them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct KeptOrder {
    instances: BTreeMap<Instance, Positions>,
    /// The last position that a member has brought to each view that began with a loss.
    kept: BTreeMap<u64, u64>,
    /// The views that have begun to end.
    ending: BTreeSet<u64>,
    /// The check at the end of the current step.
    due: Option<Due>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Positions {
    /// The last position that was delivered or reported as missed.
    reached: u64,
    /// The last position in the log, if there is one.
    logged: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Due {
    /// The instance has started, and has to be within these positions.
    Restored { least: u64, most: u64 },
    /// The member was at this position before its heartbeat.
    Saved(u64),
    /// The member has reported that the loss before this view begins at `from`.
    Gap { view: u64, from: u64 },
}

impl Invariant for KeptOrder {
    const NAME: &str = "kept_order";
    const SOURCE: &str = "docs/internals/multicast.md: after a loss (T12)";
    const PAPER: &str = "Ongaro and Ousterhout 2014: a stored entry is not yet a committed one";
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        let view = || facts.views.of(who).filter(|_| !facts.is_elsewhere);

        match seen {
            Seen::Input(Input::Start(Some(saved))) => self.due = bounds(saved),
            Seen::Input(Input::Timer(stack::Timer::Detector(_))) => {
                self.due = view().map(|_| Due::Saved(self.of(who).reached));
            }
            Seen::Appended(entry) => return self.on_append(who, &entry.line),
            Seen::Saved(record) if record.promised.is_some() || record.stopped.is_some() => {
                self.ending.insert(record.installed.view.number);
            }
            Seen::Emitted(&stack::Event::View { loss: true, position, .. }) => {
                if let Some(view) = view() {
                    let members = view.members.iter().map(Instance::of);
                    self.on_loss(view.number, position, &members.collect::<Vec<_>>());
                }
            }
            Seen::Emitted(stack::Event::View { view, .. }) if view.number == 1 => {
                self.instances.remove(&who);
            }
            Seen::Emitted(&stack::Event::Order(Event::Missed { from, to }))
                if facts.views.base(who) == Some(to) =>
            {
                self.due = view().map(|view| Due::Gap { view: view.number, from });
            }
            Seen::End(end) => {
                let due = self.due.take().filter(|_| !end.crashed);
                return due.map_or(Ok(()), |due| self.check_due(who, due));
            }
            _ => {}
        }

        if let Some(position) = new_position(seen) {
            self.instances.entry(who).or_default().reached = position;
        }
        Ok(())
    }
}

impl KeptOrder {
    fn of(&self, who: Instance) -> Positions {
        self.instances.get(&who).copied().unwrap_or_default()
    }

    fn on_append(&mut self, who: Instance, line: &Line) -> Checked {
        let Some(position) = logged_position(line) else { return Ok(()) };
        let Positions { reached, logged } = self.instances.entry(who).or_default();

        let is_true = position == *reached || !matches!(line, Line::Mark { .. });
        ensure!(is_true, "marks position {position} as delivered, but is at {reached}");
        *logged = Some(position);
        Ok(())
    }

    fn on_loss(&mut self, view: u64, base: u64, members: &[Instance]) {
        let last = members.iter().map(|it| self.of(*it).reached).max();

        if let Some(last) = last.filter(|last| *last < base) {
            self.kept.entry(view).or_insert(last);
        }
    }

    fn check_due(&self, who: Instance, due: Due) -> Checked {
        let Positions { reached, logged } = self.of(who);
        match due {
            Due::Restored { least, most } => {
                ensure!(reached >= least, "returns to position {reached}, but has saved {least}");
                ensure!(
                    reached <= most,
                    "returns to position {reached}, but can prove only {most}"
                );
            }
            Due::Saved(position) => {
                let is_saved = logged.is_none_or(|logged| logged >= position);
                ensure!(is_saved, "has not saved position {position} with its heartbeat");
            }
            Due::Gap { view, from } => {
                let kept = self.kept.get(&view).filter(|_| !self.ending.contains(&view));
                let kept = kept.copied().unwrap_or(0);
                ensure!(
                    from > kept,
                    "gives up position {from}, but a survivor has all up to {kept}"
                );
            }
        }
        Ok(())
    }
}

/// Returns the positions that a disk proves, if its log has a view. Any other log may be that of another group.
fn bounds(Saved { record, log }: &Saved) -> Option<Due> {
    log.iter().find_map(|entry| entry.line.view())?;

    let least = log.iter().rev().find_map(|entry| logged_position(&entry.line))?;
    let cut = &record.installed.order;
    let most = if cut.lost { least } else { least.max(cut.position) };
    Some(Due::Restored { least, most })
}

fn logged_position(line: &Line) -> Option<u64> {
    match line {
        Line::Began { position, .. }
        | Line::Mark { position, .. }
        | Line::Missed { to: position, .. } => Some(*position),
        Line::Learned(delivery) => Some(delivery.position),
        Line::Message { .. } | Line::Unlogged => None,
    }
}
