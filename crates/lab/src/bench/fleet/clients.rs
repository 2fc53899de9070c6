//! The clients that use a fleet while its machines are replaced. A call may fail at any time, and
//! the client then goes on at another agent.

use super::{
    calls::{self, RETRY_PAUSE, eventually},
    ledger::{Grant, JOB_PERIOD, Ledger, READERS, Run},
};
use crate::bench::mix;
use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use futures_util::future::join_all;
use roundelay_client::{
    api::v1::{self, listen_request::Start, lock_event::Kind},
    boot,
    connection::Client,
};
use std::{
    cell::{Cell, RefCell},
    time::Duration,
};
use tokio::time::{sleep, timeout};
use tonic::Streaming;

/// How long the clients of the lock keep it. The last one keeps it until it is a hold.
const WORK: [Duration; 3] =
    [Duration::from_millis(5), Duration::from_millis(20), Duration::from_millis(150)];
const JOB_CALLERS: usize = 3;
const TOPIC: &str = "bench";
/// The pause after a message, for each agent that receives it. All agents share the processors of one machine.
const PAUSE_PER_RECEIVER: Duration = Duration::from_millis(3);
/// The pause between two calls of a client, for each agent. Busy processors give a member no more time than an observer.
const PAUSE_PER_AGENT: Duration = Duration::from_millis(2);

/// All clients. They run on one thread.
pub(super) struct Clients {
    /// The addresses of the running agents.
    agents: RefCell<Vec<String>>,
    /// The addresses of the agents that end next.
    ending: RefCell<Vec<String>>,
    /// Counts the calls. It selects agents, and numbers the messages.
    calls: Cell<u64>,
    /// The number of readers that have begun to listen.
    listening: Cell<usize>,
    ledger: RefCell<Ledger>,
}

/// The agents that a client chooses from.
#[derive(Clone, Copy)]
enum Choice {
    Any,
    /// An agent that ends next, if there is one, so that the client loses it.
    Ending,
    /// An agent that stays. A rumor may be lost together with the agent that has just accepted it.
    Staying,
    /// The agent that has run longest. It has all messages, and is replaced soon.
    Oldest,
}

impl Clients {
    pub(super) fn new(agents: Vec<String>) -> Self {
        Self {
            agents: agents.into(),
            ending: RefCell::default(),
            calls: Cell::new(0),
            listening: Cell::new(0),
            ledger: RefCell::default(),
        }
    }

    pub(super) fn set_agents(&self, addresses: Vec<String>) {
        self.ending.borrow_mut().retain(|ending| addresses.contains(ending));
        self.agents.replace(addresses);
    }

    pub(super) fn set_ending(&self, addresses: Vec<String>) {
        self.ending.replace(addresses);
    }

    pub(super) fn into_ledger(self) -> Ledger {
        self.ledger.into_inner()
    }

    /// Runs all clients for ever.
    pub(super) async fn run(&self) {
        let holders = WORK.into_iter().zip([Choice::Any, Choice::Ending, Choice::Any]).map(
            |(work, choice)| self.repeat(choice, async move |calls| self.lock(calls, work).await),
        );
        let callers = (0..JOB_CALLERS).map(|_| self.repeat(Choice::Any, |it| self.call_job(it)));

        let subscribers = (0..READERS).map(async |reader| {
            let mut cursor = None;
            self.repeat(Choice::Oldest, async |it| self.listen(it, reader, &mut cursor).await)
                .await;
        });
        let readers = (0..READERS).map(async |reader| {
            let mut next = 1;
            self.repeat(Choice::Oldest, async |it| self.read(it, reader, &mut next).await).await;
        });

        tokio::join!(
            join_all(holders),
            join_all(callers),
            join_all(subscribers),
            join_all(readers),
            self.repeat(Choice::Staying, |calls| self.publish(calls)),
            self.repeat(Choice::Any, |calls| self.send(calls)),
        );
    }

    /// Waits until every kind of client has succeeded again, and all readers have caught up.
    pub(super) async fn wait_for_progress(&self) -> anyhow::Result<()> {
        let before = self.ledger.borrow().counts();
        let counts = eventually("the clients", async || {
            let now = self.ledger.borrow().counts();
            ensure!(now.grants > before.grants, "the lock is not granted");
            ensure!(now.runs > before.runs, "the job does not run");
            ensure!(now.rumors > before.rumors, "no rumor is accepted");
            ensure!(now.ordered > before.ordered, "no message is ordered");
            Ok(now)
        })
        .await?;

        let is_complete = async || match self.ledger.borrow().missing(counts) {
            Some(missing) => bail!(missing),
            None => Ok(()),
        };
        eventually("the readers", is_complete).await
    }

    async fn repeat(
        &self,
        choice: Choice,
        mut client: impl AsyncFnMut(Client) -> anyhow::Result<()>,
    ) {
        loop {
            if let Ok(calls) = calls::connect(&self.choose(choice)).await {
                // Agents end at any time. The ledger and the check for progress find real faults.
                let _ = Box::pin(client(calls)).await;
            }

            let agents = self.agents.borrow().len() as u32;
            sleep(RETRY_PAUSE.max(PAUSE_PER_AGENT * agents)).await;
        }
    }

    fn choose(&self, choice: Choice) -> String {
        let agents = self.agents.borrow();
        let ending = self.ending.borrow();
        let candidates: Vec<&String> = match choice {
            Choice::Ending if !ending.is_empty() => ending.iter().collect(),
            Choice::Any | Choice::Ending => agents.iter().collect(),
            Choice::Staying => agents.iter().filter(|agent| !ending.contains(agent)).collect(),
            Choice::Oldest => agents.iter().take(READERS).collect(),
        };

        let draw = mix(0, self.next_number()) >> 32;
        candidates[draw as usize % candidates.len()].clone()
    }

    fn next_number(&self) -> u64 {
        self.calls.replace(self.calls.get() + 1)
    }

    async fn lock(&self, mut calls: Client, work: Duration) -> anyhow::Result<()> {
        let request = v1::LockRequest { lock: "bench".into(), hold: true, ..Default::default() };
        let (granted, mut events) =
            calls::acquire(&mut calls, request).await?.context("the lock was skipped")?;

        let from = boot::nanos(boot::now());
        let mut deadline = granted.deadline_ns;
        let _ = timeout(work, follow_deadline(&mut events, &mut deadline)).await;
        let until = deadline.min(boot::nanos(boot::now()));

        // A client that gets its grant after the deadline does no work.
        if from < until {
            self.ledger.borrow_mut().grants.push(Grant { fence: granted.fence, from, until });
        }
        calls.unlock(v1::UnlockRequest { ticket: granted.ticket, ..<_>::default() }).await?;
        Ok(())
    }

    async fn call_job(&self, mut calls: Client) -> anyhow::Result<()> {
        let (request, called_ms) = calls::job_request("job", JOB_PERIOD);
        let Some((granted, _call)) = calls::acquire(&mut calls, request).await? else {
            return Ok(());
        };

        let success =
            v1::UnlockRequest { ticket: granted.ticket, exit_code: Some(0), ..<_>::default() };
        let is_recorded = calls.unlock(success).await.is_ok();
        self.ledger.borrow_mut().runs.push(Run { fence: granted.fence, called_ms, is_recorded });
        Ok(())
    }

    async fn publish(&self, mut calls: Client) -> anyhow::Result<()> {
        ensure!(self.listening.get() == READERS, "a subscriber would miss the rumor");

        let number = self.next_number();
        let payload = encode(number);
        calls
            .publish(v1::PublishRequest { topic: TOPIC.into(), payload, ..<_>::default() })
            .await?;
        self.ledger.borrow_mut().published.push(number);

        self.pause_for_receivers().await;
        Ok(())
    }

    async fn send(&self, mut calls: Client) -> anyhow::Result<()> {
        let number = self.next_number();
        let request = v1::SendRequest { payload: encode(number), ..<_>::default() };

        let position = calls.send(request).await?.into_inner().position;
        self.ledger.borrow_mut().sent.push((position, number));

        self.pause_for_receivers().await;
        Ok(())
    }

    async fn pause_for_receivers(&self) {
        let receivers = self.agents.borrow().len() as u32;
        sleep(PAUSE_PER_RECEIVER * receivers).await;
    }

    /// Continues after a cursor, as `roundelay subscribe --name` does.
    async fn listen(
        &self,
        mut calls: Client,
        reader: usize,
        cursor: &mut Option<Bytes>,
    ) -> anyhow::Result<()> {
        let start = cursor.clone().map(Start::Cursor);
        let request = v1::ListenRequest { start, ..Default::default() };
        let mut events = calls.listen(request).await?.into_inner();

        while let Some(event) = events.message().await? {
            let mut ledger = self.ledger.borrow_mut();
            for v1::Gap { origin, count, .. } in event.gaps {
                ledger.note_fault(format!("a subscriber has missed {count} rumors of {origin}"));
            }
            for rumor in event.rumors.iter().filter(|rumor| rumor.topic == TOPIC) {
                ledger.note_rumor(reader, decode(&rumor.payload));
            }

            if cursor.replace(event.cursor).is_none() {
                self.listening.set(self.listening.get() + 1);
            }
        }
        Ok(())
    }

    /// Continues at a position, as `roundelay deliveries --name` does.
    async fn read(&self, mut calls: Client, reader: usize, next: &mut u64) -> anyhow::Result<()> {
        let request = v1::DeliveriesRequest { from: *next, blocks: false };
        let mut deliveries = calls.deliveries(request).await?.into_inner();

        while let Some(delivery) = deliveries.message().await? {
            let mut ledger = self.ledger.borrow_mut();
            match delivery.kind {
                Some(v1::delivery::Kind::Message(message)) => {
                    ledger.note_delivery(reader, message.position, decode(&message.payload));
                    *next = message.position + 1;
                }
                other => ledger.note_fault(format!("a reader has missed messages: {other:?}")),
            }
        }
        Ok(())
    }
}

/// Keeps the deadline of a lock up to date. Returns when the lock is lost, or its call has ended.
async fn follow_deadline(events: &mut Streaming<v1::LockEvent>, deadline: &mut u64) {
    while let Ok(Some(event)) = events.message().await {
        match event.kind {
            Some(Kind::Renewed(renewed)) => *deadline = renewed.deadline_ns,
            Some(Kind::Lost(lost)) => return *deadline = lost.deadline_ns.min(*deadline),
            _ => {}
        }
    }
}

fn encode(number: u64) -> Bytes {
    number.to_string().into()
}

/// A damaged message gets a number that no client has sent, and so counts as missing.
fn decode(payload: &[u8]) -> u64 {
    String::from_utf8_lossy(payload).parse().unwrap_or(u64::MAX)
}
