//! `unique-ids`: combines a fencing token, which no other node has, with a counter. After a node
//! has held the lock once, it creates ids without communication, even while it is disconnected.

use super::{App, Caller, Context, Reply, Request, enqueue, not_supported};
use roundelay::{
    LockName,
    core::{
        stack::{Command, Event},
        tokenring::{self, Access, Wait},
    },
};
use std::collections::VecDeque;

/// Only one request waits at a time.
const TICKET: u64 = 1;

#[derive(Default)]
pub(super) struct Ids {
    /// The fence of this node, after its first grant.
    fence: Option<u64>,
    /// The number of ids created with this fence.
    count: u64,
    /// Whether this node has requested the lock.
    requested: bool,
    waiting: VecDeque<(Caller, ())>,
}

impl Ids {
    /// Answers the waiting clients if there is a fence.
    fn answer_waiting(&mut self, cx: &mut Context<'_>) {
        let Some(fence) = self.fence else { return };
        for (caller, ()) in self.waiting.drain(..) {
            self.count += 1;
            cx.answer(caller, Reply::GenerateOk { id: format!("{fence}-{}", self.count) });
        }
    }
}

fn lock() -> LockName {
    LockName::new("ids").expect("the name is valid")
}

impl App for Ids {
    fn on_request(&mut self, caller: Caller, request: Request, cx: &mut Context<'_>) {
        match request {
            Request::Generate => enqueue(&mut self.waiting, caller, (), cx),
            _ => cx.answer(caller, not_supported()),
        }
        self.answer_waiting(cx);
    }

    fn on_event(&mut self, event: Event, cx: &mut Context<'_>) -> anyhow::Result<()> {
        use tokenring::Command::{Lock, Unlock};
        match event {
            Event::View { .. } if self.fence.is_none() && !self.requested => {
                self.requested = true;
                let (access, wait) = (Access::Exclusive, Wait::Queue);
                let command = Lock { lock: lock(), ticket: TICKET, access, wait };
                cx.command(Command::Lock(command));
            }
            Event::Lock(tokenring::Event::Granted { ticket, fence, .. }) => {
                // Other nodes need the lock, too. No other grant will ever have this fence.
                self.fence = Some(fence);
                cx.command(Command::Lock(Unlock { lock: lock(), ticket }));
                self.answer_waiting(cx);
            }
            // Try again in the next view.
            Event::Lock(tokenring::Event::Refused { .. }) => self.requested = false,
            _ => {}
        }
        Ok(())
    }
}
