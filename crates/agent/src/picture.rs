//! The state of the group as the dashboard shows it. The page derives nothing from it.
//!
//! Each part comes from the calls that the commands use, so both tell the same. The parts are read independently, and
//! only while a page is open. A silent member therefore delays only the parts that need its answer.

pub(crate) mod findings;
mod health;
mod history;
pub mod job_text;
mod jobs;
pub(crate) mod labels;
mod locks;
mod machines;
pub(crate) mod messages;
pub(crate) mod parts;

use crate::{event_log::EventLog, message_log::MessageLog, messages::Messages};
use futures_util::future::try_join_all;
use history::History;
use labels::Labels;
use parts::{Name, Parts, Reading};
use roundelay::host::clock::wall_ms;
use roundelay_client::api::v1::{self, agent_server::Agent};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Mutex, watch},
    time::sleep,
};
use tonic::{Request, Status};

/// The pause between readings. It grows with the number of items, so that their cost stays a small share of a core.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_PER_ITEM: Duration = Duration::from_micros(500);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The picture of the ring follows a lock of a small group more closely.
const LOCKS_PAUSE_MIN: Duration = Duration::from_millis(200);
const LOCKS_PAUSE_PER_MACHINE: Duration = Duration::from_millis(10);

/// Reads the parts of the picture from `agent`.
pub(crate) struct Picture<A> {
    pub(crate) agent: A,
    pub(crate) messages: Arc<Messages>,
    pub(crate) log: Arc<MessageLog>,
    pub(crate) events: Arc<EventLog>,
    pub(crate) parts: Arc<Parts>,
    pub(crate) labels: watch::Sender<Labels>,
    pub(crate) history: Mutex<History>,
    /// Whether a peer of a classic program serves the page.
    pub(crate) is_classic: bool,
}

impl<A: Agent> Picture<A> {
    /// Keeps the parts current whenever they are watched.
    pub(crate) async fn run(&self) {
        loop {
            self.parts.while_watched(Box::pin(self.refresh())).await;
            self.history.lock().await.interrupt();
        }
    }

    async fn refresh(&self) {
        let machines = watch::Sender::new(0);

        tokio::join!(
            self.repeat(Name::Health, pause_for, || self.health()),
            self.repeat(Name::Machines, pause_for, || self.machines(&machines)),
            self.repeat(
                Name::Locks,
                |locks| pause_for_locks(locks, *machines.borrow()),
                || self.locks()
            ),
            self.repeat(Name::Jobs, pause_for, || self.jobs()),
            self.repeat(Name::Messages, pause_for, || self.messages()),
            self.repeat(Name::Events, pause_for, || async { Ok(self.events()) }),
        );
    }

    async fn repeat<F>(&self, name: Name, pause: impl Fn(usize) -> Duration, read: impl Fn() -> F)
    where
        F: Future<Output = Result<Reading, Status>>,
    {
        loop {
            let mut reading = read().await;
            if let Ok(Reading { doubt: Some(doubt), .. }) = &mut reading {
                *doubt = self.labels.borrow().in_text(doubt);
            }
            let pause = reading.as_ref().map_or(PAUSE_MIN, |reading| pause(reading.items));

            self.parts.set(name, reading.map_err(|error| error.message().into()), pause);
            sleep(pause).await;
        }
    }

    /// An idle observer has to ask its member first. Otherwise it would doubt its answers because of an old status.
    async fn status(&self) -> Result<v1::StatusResponse, Status> {
        Ok(self.agent.status(Request::new(v1::StatusRequest { local: false })).await?.into_inner())
    }

    async fn health(&self) -> Result<Reading, Status> {
        let diagnosis = self.diagnose().await?;
        let status = self.status().await?;
        Ok(Reading::new(&health::describe(diagnosis, &status, &self.labels.borrow()), 0))
    }

    async fn diagnose(&self) -> Result<v1::Diagnosis, Status> {
        if !self.is_classic {
            let request = v1::DiagnoseRequest { brief: true, recent: true };
            return Ok(self.agent.diagnose(Request::new(request)).await?.into_inner());
        }

        let peers = self.members().await?.members;
        let (severity, summary) = crate::health::summarize_peers(&self.status().await?, &peers);
        Ok(v1::Diagnosis { summary, severity: severity.into(), ..<_>::default() })
    }

    /// Reads the machines, and gives the new ones their labels.
    async fn members(&self) -> Result<v1::MembersResponse, Status> {
        let list = self.agent.members(Request::new(v1::MembersRequest {})).await?.into_inner();

        self.labels.send_modify(|labels| {
            labels.update(list.members.iter().map(|node| node.name.as_str()));
        });
        Ok(list)
    }

    async fn machines(&self, count: &watch::Sender<usize>) -> Result<Reading, Status> {
        let list = self.members().await?;
        let items = list.members.len();
        let is_old = list.view == 0 && list.members.iter().any(|node| node.member);
        count.send_replace(items);

        let doubt = is_old.then(|| "no member answers".into());
        Ok(Reading {
            doubt,
            ..Reading::new(&machines::describe(list, &self.labels.borrow()), items)
        })
    }

    async fn locks(&self) -> Result<Reading, Status> {
        let mut history = self.history.lock().await;
        let asked_ms = wall_ms();
        let answer = self.agent.locks(Request::new(v1::LocksRequest::default())).await;
        let during = asked_ms..wall_ms();

        let mut answer = answer.inspect_err(|_| history.interrupt())?.into_inner();
        let status = self.status().await?;
        let total = answer.locks.len();
        locks::keep_most_urgent(&mut answer);

        // A table that may be out of date does not show that its holders still work.
        let doubt = crate::health::doubt(&status);
        match doubt {
            Some(_) => history.add_doubtful(&status.node, &answer.locks),
            None => history.add(status.group, &answer.locks, &during),
        }
        history.watched_ms.take_if(|_| !answer.silent.is_empty());

        let shown = locks::describe(answer, total, &status, &history, &self.labels.borrow());
        Ok(Reading { doubt, ..Reading::new(&shown, total) })
    }

    /// Only the jobs that the page lists are read with their histories.
    async fn jobs(&self) -> Result<Reading, Status> {
        let read = async |name: String| {
            let request = Request::new(v1::JobsRequest { name, call: None });
            self.agent.jobs(request).await.map(|answer| answer.into_inner().jobs)
        };

        let all = read(String::new()).await?;
        let total = all.len();
        let with_history = async |job: v1::JobInfo| {
            let whole =
                if job.name.is_empty() { None } else { read(job.name.clone()).await?.pop() };
            Ok::<_, Status>(whole.unwrap_or(job))
        };
        let shown = try_join_all(jobs::most_urgent(all).into_iter().map(with_history)).await?;

        let items = total + jobs::HISTORY_ITEMS * shown.len();
        Ok(Reading {
            doubt: crate::health::doubt(&self.status().await?),
            ..Reading::new(&jobs::describe(&shown, total, &self.labels.borrow()), items)
        })
    }

    fn events(&self) -> Reading {
        let mut events = self.events.list();
        for event in &mut events {
            event.text = self.labels.borrow().in_text(&event.text);
        }
        Reading::new(&events, 0)
    }

    async fn messages(&self) -> Result<Reading, Status> {
        let subscribers = self.messages.subscribers.list();
        let readiness = self.status().await?.readiness.unwrap_or_default();
        let doubt = readiness.values.map(|doubt| doubt.reason().to_string());
        let rumors = self.messages.rumors.open().await;
        let rumors = rumors.borrow();

        let shown = messages::describe(&rumors, &subscribers, &self.log);
        Ok(Reading {
            doubt,
            ..Reading::new(&shown, messages::SUBSCRIBER_ITEMS * subscribers.len())
        })
    }
}

fn pause_for(items: usize) -> Duration {
    PAUSE_PER_ITEM.saturating_mul(items as u32).clamp(PAUSE_MIN, PAUSE_MAX)
}

fn pause_for_locks(locks: usize, machines: usize) -> Duration {
    let pause = PAUSE_PER_ITEM.saturating_mul(locks as u32)
        + LOCKS_PAUSE_PER_MACHINE.saturating_mul(machines as u32);
    pause.clamp(LOCKS_PAUSE_MIN, PAUSE_MAX)
}
