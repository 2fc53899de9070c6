//! The network: a list of rules that judge each message.
//!
//! The network guarantees neither order nor delivery: the protocols have to provide that.

mod bandwidth;
mod rules;

use crate::{dice::Dice, fault::Tally};
pub use bandwidth::Bandwidth;
use core::time::Duration;
use roundelay_core::id::NodeId;
pub(crate) use rules::{Bursts, Cut, Jam, Packet, Partition, Path, Rule, Shape, Slowness, Verdict};
use std::collections::BTreeMap;

/// The rules of a network, and the faults that they have caused.
pub(crate) struct Network<M> {
    /// The shortest and the longest delay of a message without faults.
    pub(crate) latency: (Duration, Duration),
    /// Each rule with the name of its random stream.
    rules: Vec<(u64, Rule<M>)>,
    /// Sees the copies that the rules have left, the fastest first.
    pub(crate) filter: Option<Box<Filter<M>>>,
    dice: Dice,
    /// Each link has its own random stream, and each message gets a part of it.
    links: BTreeMap<(NodeId, NodeId), Dice>,
    pub(crate) tally: Tally,
}

/// Decides whether a copy of a message with this delay arrives.
type Filter<M> = dyn FnMut(&Packet<'_, M>, Duration) -> bool;

impl<M> Network<M> {
    /// Creates a network that delivers every message once and without delay.
    pub(crate) fn new(dice: Dice) -> Self {
        let (latency, tally) = Default::default();
        Self { latency, rules: Vec::new(), filter: None, dice, links: BTreeMap::new(), tally }
    }

    /// Adds rules, which last until the network heals.
    pub(crate) fn add(&mut self, rules: impl IntoIterator<Item = Rule<M>>) {
        for rule in rules {
            // The name counts only rules of the same kind, so it does not change when a rule of
            // another kind is removed.
            let number = self.rules.iter().filter(|(_, other)| other.fault == rule.fault).count();
            let kind = rule.fault.map_or(0, |fault| fault as u64 + 1);
            self.rules.push((kind << 32 | number as u64, rule));
        }
    }

    /// Removes all rules. The latency stays.
    pub(crate) fn heal(&mut self) {
        self.rules.clear();
    }

    /// Fills `delays` with the delay of each copy of the message that will arrive.
    pub(crate) fn judge(&mut self, packet: &Packet<'_, M>, delays: &mut Vec<Duration>) {
        let (from, to) = (packet.from, packet.to);
        let link = self.links.entry((from, to));
        let link = link.or_insert_with(|| self.dice.named(from.raw()).named(to.raw()));
        let message = link.split();
        delays.clear();
        delays.push(message.named(0).span(self.latency.0, self.latency.1));
        for (name, rule) in self.rules.iter_mut().filter(|(_, it)| it.span.contains(&packet.sent)) {
            let mut dice = message.named(*name);
            // Going backwards, a rule judges no copy twice.
            for copy in (0..delays.len()).rev() {
                match (rule.judge)(packet, &mut dice) {
                    Verdict::Pass => continue,
                    Verdict::DeliverAfter(delay) => delays[copy] += delay,
                    Verdict::HoldUntil(time) => {
                        delays[copy] = delays[copy].max(time.since(packet.sent));
                    }
                    Verdict::Drop => _ = delays.swap_remove(copy),
                    Verdict::Duplicate => delays.push(delays[copy]),
                }
                if let Some(fault) = rule.fault {
                    self.tally.count(fault);
                }
            }
        }

        if let Some(filter) = &mut self.filter {
            delays.sort_unstable();
            delays.retain(|delay| filter(packet, *delay));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Fault,
        dice::ms,
        sim::tests::{at, id},
    };

    fn network(rules: impl IntoIterator<Item = Rule<()>>) -> Network<()> {
        let mut network = Network::new(Dice::new(1));
        network.add(rules);
        network
    }

    /// Returns the delays of the copies that arrive.
    fn send(network: &mut Network<()>, from: u64, to: u64, millis: u64) -> Vec<Duration> {
        let mut delays = Vec::new();
        let packet = Packet { from: id(from), to: id(to), sent: at(millis), message: &() };
        network.judge(&packet, &mut delays);
        delays
    }

    /// Returns for each message whether it arrives once and at once.
    fn passes<const N: usize>(rule: Rule<()>, messages: [(u64, u64, u64); N]) -> [bool; N] {
        let mut network = network([rule]);
        messages.map(|(from, to, millis)| send(&mut network, from, to, millis) == [ms(0)])
    }

    #[test]
    fn rules_add_up_until_healed() {
        let delay = Rule::new(None, |_, _| Verdict::DeliverAfter(ms(3)));
        let mut network = network([Rule::duplication(1000), delay]);
        network.latency = (ms(2), ms(2));
        assert_eq!(send(&mut network, 1, 2, 0), [ms(5), ms(5)]);
        network.heal();
        assert_eq!(send(&mut network, 1, 2, 0), [ms(2)]);
        assert_eq!(network.tally.of(Fault::Duplication), 1);
    }

    #[test]
    fn each_copy_is_lost_and_counted_alone() {
        let mut network = network([Rule::duplication(1000), Rule::loss(500)]);
        let copies: Vec<usize> = (0..100).map(|_| send(&mut network, 1, 2, 0).len()).collect();
        assert!((0..=2).all(|count| copies.contains(&count)));
        assert_eq!(copies.iter().max(), Some(&2));
        assert_eq!(network.tally.of(Fault::Duplication), 100);
        assert_eq!(network.tally.of(Fault::Loss) as usize + copies.iter().sum::<usize>(), 200);
    }

    #[test]
    fn cut_has_a_direction_and_an_end() {
        let cut = Rule::cut(Cut { from: id(1), to: id(2), since: at(10), until: at(20) });
        let messages = [(1, 2, 9), (1, 2, 10), (2, 1, 10), (1, 2, 19), (1, 2, 20)];
        assert_eq!(passes(cut, messages), [true, false, true, false, true]);
    }

    #[test]
    fn islands_are_separated() {
        let shape = Shape::Islands(vec![vec![id(1), id(2)], vec![id(3), id(4)]]);
        for (from, to) in [(1, 2), (3, 4), (2, 3), (4, 1), (5, 1), (1, 5)] {
            let rule =
                Rule::partition(Partition { shape: shape.clone(), since: at(10), until: at(20) });
            let is_same = [(1, 2), (3, 4)].contains(&(from, to));
            assert_eq!(passes(rule, [9, 15, 20].map(|at| (from, to, at))), [true, is_same, true]);
        }
    }

    #[test]
    fn circle_connects_only_neighbors() {
        let nodes = [3, 1, 4, 5, 2].map(id);
        let shape = Shape::Circle(nodes.into());
        for (at, node) in nodes.iter().enumerate() {
            let separated = [1, 2, 3, 4].map(|far| shape.separates(nodes[(at + far) % 5], *node));
            assert_eq!(separated, [false, true, true, false]);
        }
    }

    #[test]
    fn losses_come_in_bursts() {
        let mut network = network([Rule::bursts(Bursts { begin: 20, end: 100, loss: 1000 })]);
        // The messages on another link do not end a burst.
        let mut is_lost = || [2, 3].map(|to| send(&mut network, 1, to, 0).is_empty())[0];
        let lost: Vec<bool> = (0..20_000).map(|_| is_lost()).collect();
        // The link is bad for a share of begin/(begin + end), and each time for 1/end messages.
        let all = lost.iter().filter(|lost| **lost).count();
        let bursts = lost.windows(2).filter(|pair| !pair[0] && pair[1]).count();
        assert!((2_700..4_000).contains(&all), "{all} lost");
        assert!((8..13).contains(&(all / bursts)), "{all} lost in {bursts} bursts");
    }

    #[test]
    fn bad_link_may_pass_some_messages() {
        let rule = Rule::bursts(Bursts { begin: 1000, end: 0, loss: 500 });
        let passed = passes(rule, [(1, 2, 0); 100]);
        assert!(passed.contains(&true) && passed.contains(&false));
    }

    #[test]
    fn slowness_has_a_direction_and_an_end() {
        let (path, min, max) = (Path { from: None, to: Some(id(2)) }, ms(5), ms(7));
        let slow = || Rule::slowness(Slowness { path, min, max, since: at(10), until: at(20) });
        for from in [1, 3] {
            assert!((min..=max).contains(&send(&mut network([slow()]), from, 2, 15)[0]));
        }
        assert_eq!(passes(slow(), [(2, 1, 15), (1, 2, 20)]), [true; 2]);
    }

    #[test]
    fn jam_releases_everything_at_its_end() {
        let path = Path { from: Some(id(1)), to: Some(id(2)) };
        let jam = |shuffled| Rule::jam(Jam { path, shuffled, since: at(10), until: at(20) });
        assert_eq!(passes(jam(false), [(1, 2, 9), (1, 2, 20), (2, 1, 15), (1, 3, 15)]), [true; 4]);
        let arrivals = |shuffled, latency| {
            let mut network = network([jam(shuffled)]);
            network.latency = (latency, latency);
            [10, 12, 14, 16, 18, 19].map(|sent| at(sent) + send(&mut network, 1, 2, sent)[0])
        };
        assert_eq!(arrivals(false, ms(5)), [20, 20, 20, 21, 23, 24].map(at));
        let shuffled = arrivals(true, ms(0));
        assert!(shuffled.iter().all(|time| (at(20)..=at(20) + rules::AT_ONCE).contains(time)));
        assert!(!shuffled.is_sorted());
    }
}
