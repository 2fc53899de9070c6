//! Handles requests about jobs, and about the state of locks.

use super::Driver;
use crate::{request::Query, storage::jobs::JobFile};
use roundelay_core::{
    NodeId, holders,
    jobs::{self, Jobs},
    node::Command,
};
use std::{collections::HashMap, path::Path};
use tokio::sync::{mpsc, oneshot};

/// The callers that wait, by their tickets. An answer that cannot be sent says that its caller has given up.
#[derive(Debug)]
pub(super) struct Queries {
    jobs: HashMap<u64, oneshot::Sender<jobs::Answer>>,
    holders: HashMap<u64, mpsc::Sender<(NodeId, holders::Clients)>>,
    file: Option<JobFile>,
}

impl Queries {
    pub(super) fn new(data_dir: Option<&Path>) -> Self {
        Self { jobs: HashMap::new(), holders: HashMap::new(), file: data_dir.map(JobFile::new) }
    }

    pub(super) fn on_holders(&self, member: NodeId, clients: holders::Clients) {
        if let Some(replies) = self.holders.get(&clients.ticket) {
            let _ = replies.try_send((member, clients));
        }
    }
}

impl Driver {
    /// Passes the saved records of jobs to the core.
    pub(super) fn restore_jobs(&mut self) {
        let records = self.queries.file.as_ref().map(JobFile::load).unwrap_or_default();
        if !records.is_empty() {
            self.command(Command::Jobs(jobs::Command::Restore(records)));
        }
    }

    pub(super) fn on_query(&mut self, query: Query) {
        match query {
            Query::Job { ticket, command, reply } => {
                self.queries.jobs.insert(ticket, reply);
                self.command(Command::Jobs(*command));
            }
            Query::Holders { question, replies } => {
                self.queries.holders.insert(question.ticket, replies);
                self.command(Command::Holders(*question));
            }
            Query::End { ticket } => {
                self.queries.holders.remove(&ticket);
                if self.queries.jobs.remove(&ticket).is_some() {
                    self.command(Command::Jobs(jobs::Command::Cancel(ticket)));
                }
            }
            Query::Jobs { reply } => drop(reply.send(records(self.node.jobs()))),
            Query::Locks { from, limit, reply } => {
                let locks = self.node.lock().map(|lock| lock.lock_statuses(from.as_ref(), limit));
                drop(reply.send(locks.unwrap_or_default()));
            }
        }
    }

    pub(super) fn on_jobs(&mut self, event: jobs::Event) {
        match event {
            jobs::Event::Answered { ticket, answer } => {
                self.queries.jobs.remove(&ticket).map(|reply| reply.send(answer));
            }
            jobs::Event::Changed => {
                if let Some(file) = &mut self.queries.file {
                    file.save(records(self.node.jobs()));
                }
            }
        }
    }
}

fn records(jobs: Option<&Jobs>) -> Vec<jobs::Record> {
    jobs.into_iter().flat_map(Jobs::records).cloned().collect()
}
