//! The event loop of `agent`, `tokenring`, `gossip` and `multicast`.

use super::monitor::Monitor;
use crate::Shutdown;
use anyhow::Context as _;
use roundelay::{Event, Events};
use std::ops::ControlFlow;

const STOPPED: &str =
    "the network thread stopped unexpectedly; this is a bug in roundelay. Restart the program";

/// A program that runs a node. The event loop calls one handler at a time.
#[expect(async_fn_in_trait, reason = "programs run on one thread, so no future needs `Send`")]
pub trait Program {
    /// Anything that the program waits for besides the events of its node, such as a command.
    type Step;

    /// The monitor of the node. The event loop runs its timers.
    fn monitor(&mut self) -> &mut Monitor;

    /// Whether the program should exit. The loop asks before each wait.
    async fn is_done(&mut self) -> bool;

    /// Waits for the next step, or returns `None` if the node has stopped. Must be cancel safe.
    async fn next(&mut self) -> Option<Self::Step>;

    /// Handles a step. `Break` ends the program.
    async fn on_step(&mut self, step: Self::Step) -> ControlFlow<()>;

    /// Handles an event of the node, or passes it to [`Monitor::show_event`].
    async fn on_event(&mut self, event: Event);

    /// Reports absent peers, when [`Monitor::absence_timer`] expires.
    async fn on_absence(&mut self) {}

    /// Runs the program until it is done or `shutdown` is requested. Fails if the node stops first.
    async fn run(&mut self, events: Events, shutdown: Shutdown) -> anyhow::Result<()> {
        // The request also interrupts a handler, which may be waiting for a reader of the output.
        tokio::select! {
            () = shutdown.requested() => Ok(()),
            ended = dispatch(self, events) => ended,
        }
    }
}

async fn dispatch(program: &mut (impl Program + ?Sized), mut events: Events) -> anyhow::Result<()> {
    while !program.is_done().await {
        // The timers are copied, because `next` borrows the whole program.
        let monitor = program.monitor();
        let mut first_view = monitor.first_view.clone();
        let mut absence = monitor.absence_timer.clone();
        let mut advice = monitor.advice_timer.clone();
        let mut fleet = monitor.fleet_timer();
        let role_change = monitor.role_change();

        tokio::select! {
            // Events come first, so that a token is shown before the grant that it causes.
            biased;
            event = events.next() => {
                let event = event.context(STOPPED)?;
                program.monitor().note_event(&event).await;
                program.on_event(event).await;
            }
            () = role_change => program.monitor().on_role_change().await,
            () = fleet.expired() => program.monitor().check_fleet().await,
            () = absence.expired() => {
                program.monitor().absence_timer.stop();
                program.on_absence().await;
            }
            () = first_view.expired() => program.monitor().on_no_view().await,
            () = advice.expired() => {
                program.monitor().advice_timer.stop();
                program.monitor().advise().await;
            }
            step = program.next() => {
                if program.on_step(step.context(STOPPED)?).await.is_break() {
                    break;
                }
            }
        }
    }
    Ok(())
}
