//! Bounds: a node never keeps more than its settings allow, and its buffers are empty in the end.

use crate::{Step, SystemUnderTest, goal::EMPTIED, invariant::Violation, scenario::Scenario};
use roundelay_core::{
    gossip,
    id::NodeId,
    multicast::{self, Command},
    protocol::Input,
    stack::{self, Config, Status},
    tokenring::{LockStatus, Mode},
    view::View,
};
use std::collections::BTreeMap;

/// The memory that a retained rumor needs beside its payload.
const RUMOR_COST: usize = 64;
/// A node's buffers are measured after this number of steps. That costs more than a step.
const MEASURE_EVERY: u64 = 64;

/// Measures the buffers of nodes after each request to send a message, and at regular intervals.
#[derive(Default)]
pub(crate) struct Meter {
    /// The number of steps since a node was measured.
    unmeasured: u64,
    allowances: BTreeMap<NodeId, Allowance>,
}

impl Meter {
    pub(crate) fn measure<P: SystemUnderTest>(
        &mut self,
        scenario: &Scenario,
        step: &Step<'_, P>,
    ) -> Result<(), Violation> {
        // A crash cuts off the last events of its step, which may begin a view.
        if step.ended.is_some() {
            return Ok(());
        }

        let (node, time, machine) = (step.node, step.time, step.machine.node());
        if step.events().any(|event| matches!(event, stack::Event::View { .. })) {
            let unread = machine.order().map_or(0, |order| order.status().unread_bytes);
            let members = machine.view().map_or(usize::MAX, View::len);
            let members = self.allowances.get(&node).map_or(members, |it| it.members.min(members));
            self.allowances.insert(node, Allowance { unread, members });
        }
        self.unmeasured += 1;
        let sends = matches!(
            step.input,
            Input::Command(
                stack::Command::Order(Command::Send { .. }) | stack::Command::SendAll(_)
            )
        );
        if self.unmeasured < MEASURE_EVERY && !sends {
            return Ok(());
        }
        self.unmeasured = 0;
        let allowance = self.allowances.get(&node).unwrap_or(&Allowance { unread: 0, members: 1 });
        check(&scenario.node(node).config, &machine.status(), *allowance).map_err(|what| {
            Violation { invariant: "limits", source: EMPTIED.source, time, node, what }
        })
    }
}

/// How far the views of a node raise its limits.
#[derive(Clone, Copy, Debug)]
struct Allowance {
    /// The bytes that the application had not read when the view began. They may exceed the limit,
    /// because the cut of a view is always delivered.
    unread: usize,
    /// The size of the node's smallest view. Messages that it sent then had a larger share.
    members: usize,
}

/// Checks a node's buffers against its settings.
fn check(config: &Config, status: &Status, allowance: Allowance) -> Result<(), String> {
    let order = config.group.as_ref().and_then(|group| group.order.as_ref());
    // A node that restarted with its log has all messages of the view in it.
    let mute = status.change.as_ref().is_some_and(|change| change.mute);
    if let Some((config, status)) = order.zip(status.order.as_ref()).filter(|_| !mute) {
        check_order(config, status, allowance)?;
    }
    let gossip = config.gossip.as_ref().zip(status.gossip.as_ref());
    gossip.map_or(Ok(()), |(config, status)| check_gossip(config, status))
}

/// Lists what a node still keeps after all work is done.
pub(crate) fn leftovers(
    scenario: &Scenario,
    node: NodeId,
    status: &Status,
    had_restarts: bool,
) -> Vec<String> {
    let mut left = Vec::new();
    let name = scenario.name(node);
    if let Some(lock) = status.lock.as_ref().filter(|_| scenario.forgets_locks()) {
        let circulates =
            |lock: &LockStatus| scenario.mode == Mode::Circulate && lock.lock.is_default();
        for lock in lock.locks.iter().filter(|lock| !circulates(lock)) {
            left.push(format!("{name} still stores the lock {}", lock.lock));
        }
    }
    if let Some(order) = status.order.as_ref().filter(|_| scenario.order_can_start()) {
        if order.unstable_bytes > 0 || !order.queue.is_empty() {
            let (bytes, queue) = (order.unstable_bytes, order.queue.len());
            left.push(format!(
                "{name} still stores {bytes} unacknowledged bytes and {queue} queued messages"
            ));
        }
        if order.ignored > 0 && !had_restarts {
            left.push(format!("{name} ignored {} messages of the multicast", order.ignored));
        }
    }
    if let Some(gossip) = &status.gossip {
        if gossip.missing > 0 && scenario.gossip_retains() {
            left.push(format!("{name} is missing {} rumors", gossip.missing));
        }
        // A message to an earlier instance may reach the next one, which must ignore it.
        if gossip.ignored > 0 && !had_restarts {
            left.push(format!("{name} ignored {} messages of the gossip", gossip.ignored));
        }
    }
    left
}

fn at_most(kept: usize, limit: usize, what: &str) -> Result<(), String> {
    if kept <= limit { Ok(()) } else { Err(format!("{kept} {what} exceed the limit of {limit}")) }
}

fn check_order(
    config: &multicast::Config,
    status: &multicast::Status,
    allowance: Allowance,
) -> Result<(), String> {
    if status.clocks.is_empty() {
        return Ok(()); // There is no view yet.
    }
    let message = config.message_bytes_max;
    // A message that is larger than a member's share is sent alone.
    let share = (config.unstable_bytes_max / status.clocks.len()).max(message);
    let unread = config.unread_bytes_max + message + multicast::DELIVERY_OVERHEAD;
    let largest = (config.unstable_bytes_max / allowance.members.max(1)).max(message);
    at_most(status.unstable_bytes, largest, "unstable bytes")?;
    at_most(status.unread_bytes, unread.max(allowance.unread), "unread bytes")?;
    for (sender, _) in &status.clocks {
        let of_sender = status.queue.iter().filter(|waiting| waiting.sender == *sender);
        let bytes = of_sender.map(|waiting| waiting.payload.len()).sum();
        // The acknowledged messages, and those that the sender's window allows in addition.
        at_most(bytes, 2 * share + message, "queued bytes")?;
    }
    Ok(())
}

fn check_gossip(config: &gossip::Config, status: &gossip::Status) -> Result<(), String> {
    // Own rumors may use up to a half, retained ones a quarter and incomplete ones a half. The last
    // one of each kind may exceed that.
    let chunks = config.rumor_bytes_max.div_ceil(config.piece_bytes) + 1;
    let bytes = config.retention_bytes * 5 / 4 + 3 * chunks * (config.piece_bytes + RUMOR_COST);
    at_most(status.retained_bytes, bytes, "retained bytes")?;
    at_most(status.origins, config.origins_max, "origins")
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use roundelay_core::{multicast::Waiting, stack::Stack};

    fn scenario() -> Scenario {
        let has_both =
            |s: &Scenario| s.order_can_start() && s.protocols.gossip && s.gossip_retains();
        let small = |config: &Config| {
            let order = config.group.as_ref().and_then(|group| group.order.as_ref());
            order.is_some_and(|order| order.unstable_bytes_max < 1 << 25)
        };
        let mut all = (0..999).map(Scenario::new);
        all.find(|s| has_both(s) && small(&s.nodes[0].config)).unwrap()
    }

    /// Returns whether a changed status is within the limits, and its number of leftovers.
    fn judge(change: impl Fn(&mut multicast::Status, &mut gossip::Status)) -> (bool, usize) {
        let scenario = scenario();
        let config = &scenario.nodes[0].config;
        let mut status = Stack::new(config.clone()).status();
        let (order, gossip) = (status.order.as_mut().unwrap(), status.gossip.as_mut().unwrap());
        order.clocks = scenario.ids().map(|node| (node, 0)).collect();
        change(order, gossip);
        let allowance = Allowance { unread: 0, members: scenario.nodes.len() };
        let left = leftovers(&scenario, config.name.id(), &status, false);
        (check(config, &status, allowance).is_ok(), left.len())
    }

    #[test]
    fn exceeded_limits_are_detected() {
        assert_eq!(judge(|_, _| ()), (true, 0));
        let large = Bytes::from(vec![0; 1 << 20]);
        let sender = scenario().nodes[0].id();
        let waiting = Waiting { time: 1, sender, sequence: 1, payload: large };
        assert_eq!(judge(|order, _| order.unstable_bytes = 1 << 26), (false, 1));
        assert_eq!(judge(|order, _| order.unread_bytes = 1 << 26), (false, 0));
        assert_eq!(judge(|order, _| order.queue = vec![waiting.clone()]), (false, 1));
        assert_eq!(judge(|_, gossip| gossip.retained_bytes = 1 << 26), (false, 0));
        assert_eq!(judge(|_, gossip| gossip.origins = 1 << 20), (false, 0));
    }

    #[test]
    fn leftovers_are_detected() {
        assert_eq!(judge(|order, _| order.unstable_bytes = 1), (true, 1));
        assert_eq!(judge(|order, _| order.ignored = 1), (true, 1));
        assert_eq!(judge(|_, gossip| gossip.missing = 1), (true, 1));
        assert_eq!(judge(|_, gossip| gossip.ignored = 1), (true, 1));
    }
}
