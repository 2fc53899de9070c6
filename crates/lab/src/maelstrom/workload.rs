//! Implements the workloads of Maelstrom with the protocols of this project.

mod ids;
mod map;
mod rumors;

use super::message::{Caller, Code, Reply, Request};
use crate::args::maelstrom::{Maelstrom, Workload};
use roundelay::{
    Builder, Engine, Gossip, Group, Limits, Node, NodeId, Strategy, Time,
    core::stack::{Command, Event},
};
use std::{collections::VecDeque, time::Duration};

/// Maximum number of requests that wait for a group or for space in the total order.
const WAITING_MAX: usize = 10_000;

/// The expected time of a message and its answer. Maelstrom's networks are slow on purpose, and
/// early repetitions would only add load.
const ROUND_TRIP: Duration = Duration::from_millis(500);

/// The time, the node and the answers for clients, while a workload handles an input.
pub(super) struct Context<'a> {
    pub(super) now: Time,
    pub(super) engine: &'a mut Engine,
    pub(super) answers: &'a mut Vec<(Caller, Reply)>,
}

impl Context<'_> {
    fn command(&mut self, command: Command) {
        self.engine.command(self.now, command);
    }

    fn answer(&mut self, caller: Caller, reply: Reply) {
        self.answers.push((caller, reply));
    }
}

/// A workload on one node.
pub(super) trait App {
    /// Handles a request of a client.
    fn on_request(&mut self, caller: Caller, _: Request, cx: &mut Context<'_>) {
        cx.answer(caller, not_supported());
    }

    /// Handles an event of the node. The node stops after an error.
    fn on_event(&mut self, _: Event, _: &mut Context<'_>) -> anyhow::Result<()> {
        Ok(())
    }

    /// Called at the deadline, and when the total order accepts messages again.
    fn on_batch(&mut self, _: &mut Context<'_>) {}

    /// The deadline for the next call of [`Self::on_batch`].
    fn deadline(&self) -> Option<Time> {
        None
    }
}

/// Configures the node for a workload.
pub(super) fn node(args: Maelstrom, name: &str, names: &[String]) -> Builder {
    let slow = Limits {
        multicast_heartbeat: ROUND_TRIP,
        multicast_repeat: ROUND_TRIP,
        lock_repeat: ROUND_TRIP,
        view_repeat: ROUND_TRIP,
        ..Limits::default()
    };
    let node = Node::builder(name);
    match args.workload {
        Workload::Echo => node,
        Workload::UniqueIds => node.limits(slow).group(Group::of(names).order(false)),
        Workload::LinKv => node.limits(slow).group(Group::of(names).lock(false)).snapshots(true),
        Workload::Broadcast | Workload::GSet => {
            // Links never close here, and gossip does not use the failure detector.
            let heartbeat = Duration::from_hours(1);
            let mut limits = Limits { heartbeat, suspect_min: 2 * heartbeat, ..Limits::default() };
            // A workload that tolerates batching also tolerates late repairs.
            limits.anti_entropy = limits.anti_entropy.max(32 * args.batch);
            node.limits(limits).gossip(Gossip::all_links().strategy(Strategy::Direct))
        }
    }
}

/// Creates the workload for the node of this name.
pub(super) fn app(args: Maelstrom, name: &str, names: &[String]) -> Box<dyn App> {
    match args.workload {
        Workload::Echo => Box::new(Echo),
        Workload::UniqueIds => Box::new(ids::Ids::default()),
        Workload::Broadcast | Workload::GSet => Box::new(rumors::Rumors::new(args, name, names)),
        Workload::LinKv => Box::new(map::Map::new(NodeId::from_name(name))),
    }
}

/// The server answers `echo` in every workload, so nothing remains to do here.
struct Echo;

impl App for Echo {}

fn not_supported() -> Reply {
    Reply::error(Code::NotSupported, "this request belongs to a different workload")
}

/// Queues a request, or refuses it if the queue is full.
fn enqueue<T>(queue: &mut VecDeque<(Caller, T)>, caller: Caller, request: T, cx: &mut Context<'_>) {
    if queue.len() < WAITING_MAX {
        queue.push_back((caller, request));
    } else {
        let text = "too many requests are waiting for the group";
        cx.answer(caller, Reply::error(Code::TemporarilyUnavailable, text));
    }
}
