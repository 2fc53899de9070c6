//! The rules of a network. Each one treats messages in one way.

use crate::{dice::Dice, fault::Fault};
use core::{ops::Range, time::Duration};
use roundelay_core::{id::NodeId, time::Time};
use std::collections::BTreeMap;

/// A shuffled jam delivers its messages within this time.
pub(super) const AT_ONCE: Duration = Duration::from_micros(1);

/// TCP repeats a lost packet after this time.
const FIRST_REPETITION: Duration = Duration::from_millis(200);
/// A stall ends after this many repetitions at the latest, which take 12.6 s.
const REPETITIONS_MAX: usize = 6;

/// The verdict of a rule on one copy of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The rule does not apply; ask the next one.
    Pass,
    /// Delay the message by this duration, and ask the next rule.
    DeliverAfter(Duration),
    /// Do not deliver the message before this time, and ask the next rule.
    HoldUntil(Time),
    /// Lose the message.
    Drop,
    /// Deliver the message twice; the next rules judge each copy separately.
    Duplicate,
}

/// A message that is being sent.
pub(crate) struct Packet<'a, M> {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) sent: Time,
    pub(crate) message: &'a M,
}

/// A rule that decides what happens to messages.
pub(crate) struct Rule<M> {
    /// The fault to count when the rule does not pass a message.
    pub(super) fault: Option<Fault>,
    /// The rule applies only to messages that are sent in this period.
    pub(super) span: Range<Time>,
    pub(super) judge: Box<Judge<M>>,
}

/// Judges one copy of a message.
type Judge<M> = dyn FnMut(&Packet<'_, M>, &mut Dice) -> Verdict;

impl<M> Rule<M> {
    pub(crate) fn new(
        fault: Option<Fault>,
        judge: impl FnMut(&Packet<'_, M>, &mut Dice) -> Verdict + 'static,
    ) -> Self {
        Self { fault, span: Time::ZERO..Time::MAX, judge: Box::new(judge) }
    }

    pub(crate) fn during(self, span: Range<Time>) -> Self {
        Self { span, ..self }
    }

    /// Loses this many of a thousand messages.
    pub(crate) fn loss(per_mille: u32) -> Self {
        Self::new(Some(Fault::Loss), move |_, dice| drop_if(dice.chance(per_mille)))
    }

    /// Loses messages in bursts. Each link is either good or bad, and stays so for some messages.
    /// This is the model of Gilbert ("Capacity of a burst-noise channel", 1960) and Elliott (1963).
    /// [`loss`](Self::loss) covers the losses on good links.
    pub(crate) fn bursts(Bursts { begin, end, loss }: Bursts) -> Self {
        let mut bad_links = BTreeMap::new();
        Self::new(Some(Fault::Burst), move |packet, dice| {
            let is_bad = bad_links.entry((packet.from, packet.to)).or_insert(false);
            *is_bad = if *is_bad { !dice.chance(end) } else { dice.chance(begin) };
            drop_if(*is_bad && dice.chance(loss))
        })
    }

    /// Duplicates this many of a thousand messages.
    pub(crate) fn duplication(per_mille: u32) -> Self {
        Self::new(Some(Fault::Duplication), move |_, dice| {
            if dice.chance(per_mille) { Verdict::Duplicate } else { Verdict::Pass }
        })
    }

    /// Delays this many of a thousand messages by up to `max`, so that many others overtake them.
    pub(crate) fn straggling((per_mille, max): (u32, Duration)) -> Self {
        Self::new(Some(Fault::Straggling), move |_, dice| {
            if dice.chance(per_mille) {
                Verdict::DeliverAfter(dice.up_to(max))
            } else {
                Verdict::Pass
            }
        })
    }

    /// Loses this many of a thousand packets from and to a machine. As with TCP, its connection then stalls until a
    /// repetition gets through, and each further repetition waits twice as long.
    pub(crate) fn stalls(machine: NodeId, per_mille: u32) -> Self {
        let mut stalled_until = BTreeMap::new();
        Self::new(Some(Fault::Jam), move |packet, dice| {
            if packet.from != machine && packet.to != machine {
                return Verdict::Pass;
            }

            let until = stalled_until.entry((packet.from, packet.to)).or_insert(Time::ZERO);
            if *until <= packet.sent {
                let losses = (0..REPETITIONS_MAX).take_while(|_| dice.chance(per_mille)).count();
                *until = packet.sent + FIRST_REPETITION * ((1 << losses) - 1);
            }
            if *until > packet.sent { Verdict::HoldUntil(*until) } else { Verdict::Pass }
        })
    }

    pub(crate) fn cut(Cut { from, to, since, until }: Cut) -> Self {
        let path = Path { from: Some(from), to: Some(to) };
        Self::on_path(Fault::Cut, path, |_| Verdict::Drop).during(since..until)
    }

    pub(crate) fn partition(Partition { shape, since, until }: Partition) -> Self {
        let fault = if matches!(shape, Shape::Islands(_)) { Fault::Islands } else { Fault::Circle };
        Self::new(Some(fault), move |packet, _| drop_if(shape.separates(packet.from, packet.to)))
            .during(since..until)
    }

    pub(crate) fn slowness(Slowness { path, min, max, since, until }: Slowness) -> Self {
        let delay = move |dice: &mut Dice| Verdict::DeliverAfter(dice.span(min, max));
        Self::on_path(Fault::Slowness, path, delay).during(since..until)
    }

    pub(crate) fn jam(Jam { path, shuffled, since, until }: Jam) -> Self {
        let hold = move |dice: &mut Dice| {
            Verdict::HoldUntil(if shuffled { until + dice.up_to(AT_ONCE) } else { until })
        };
        Self::on_path(Fault::Jam, path, hold).during(since..until)
    }

    /// Judges the messages on a path, and passes all others.
    pub(crate) fn on_path(
        fault: Fault,
        path: Path,
        mut judge: impl FnMut(&mut Dice) -> Verdict + 'static,
    ) -> Self {
        Self::new(Some(fault), move |packet, dice| {
            let is_on_path = path.from.is_none_or(|from| from == packet.from)
                && path.to.is_none_or(|to| to == packet.to);
            if is_on_path { judge(dice) } else { Verdict::Pass }
        })
    }
}

fn drop_if(is_lost: bool) -> Verdict {
    if is_lost { Verdict::Drop } else { Verdict::Pass }
}

/// The parameters of burst losses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bursts {
    /// The probability per thousand that a message turns a good link bad.
    pub(crate) begin: u32,
    /// The probability per thousand that a message turns a bad link good.
    pub(crate) end: u32,
    /// The number of lost messages per thousand on a bad link.
    pub(crate) loss: u32,
}

/// Interrupts a link in one direction for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cut {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) since: Time,
    pub(crate) until: Time,
}

/// Splits the network for a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    pub(crate) shape: Shape,
    pub(crate) since: Time,
    pub(crate) until: Time,
}

/// Which nodes still reach each other in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// Nodes on the same island reach each other. A node on no island reaches none.
    Islands(Vec<Vec<NodeId>>),
    /// Nodes reach their neighbours in a circle. Each node is reachable from some nodes and from no
    /// majority, so no side can continue.
    Circle(Vec<NodeId>),
}

impl Shape {
    /// Whether messages between these nodes are lost.
    pub(crate) fn separates(&self, from: NodeId, to: NodeId) -> bool {
        match self {
            Self::Islands(islands) => {
                !islands.iter().any(|island| island.contains(&from) && island.contains(&to))
            }
            Self::Circle(circle) => {
                let place = |node| circle.iter().position(|other| *other == node);
                let (Some(a), Some(b)) = (place(from), place(to)) else { return true };
                let apart = a.abs_diff(b);
                apart != 1 && apart != circle.len() - 1
            }
        }
    }
}

/// The links that a rule concerns. `None` stands for all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Path {
    pub(crate) from: Option<NodeId>,
    pub(crate) to: Option<NodeId>,
}

/// Delays all messages on a path by `min` to `max` for a while, like a slow link or a slow node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Slowness {
    pub(crate) path: Path,
    pub(crate) min: Duration,
    pub(crate) max: Duration,
    pub(crate) since: Time,
    pub(crate) until: Time,
}

/// Holds back all messages on a path for a while, and then delivers them at once. That is what a
/// stalled connection with buffers does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Jam {
    pub(crate) path: Path,
    /// Whether the messages arrive in another order.
    pub(crate) shuffled: bool,
    pub(crate) since: Time,
    pub(crate) until: Time,
}
