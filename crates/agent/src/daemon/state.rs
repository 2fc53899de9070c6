//! The state of a running agent: builds all of its parts, and gives each one those that it uses.

use super::{
    acquire::Acquirer,
    admission::Admission,
    discovery,
    drain::Drain,
    examine::Examiner,
    feed::Source,
    grants::Grants,
    group::GroupState,
    group_feed::GroupSource,
    health::Health,
    http::{self, FrontEnd},
    lock_sessions::LockSessions,
    lock_table::LockTable,
    message_log::MessageLog,
    messages::Messages,
    metrics::Metrics,
    observer::Upstream,
    rumor_log::RumorLog,
    server::{self, REMOTE_MAX, Server},
    service::Calls,
    status::StatusSource,
};
use crate::{args::security::Security, dashboard::update::Story, shutdown::Shutdown};
use bytes::Bytes;
use roundelay::{Delivered, Guest, Name, Node, Rumors, SendError, View};
use std::{path::PathBuf, sync::Arc};
use tokio::sync::mpsc;

/// The settings of an [`AgentState`].
#[derive(Debug, Default)]
pub struct Options {
    /// The members that a file lists, with their addresses.
    pub listed: Vec<(Name, String)>,
    pub security: Security,
    pub data_dir: Option<PathBuf>,
    /// Whether it creates a group alone, because it knows of none.
    pub creates_alone: bool,
    /// Whether it cannot know of an earlier instance, whose clients may still run commands.
    pub is_forgetful: bool,
    pub is_observer: bool,
}

/// A node that serves clients: an agent, a peer of `roundelay multicast`, or a node of the demo.
#[derive(Debug)]
pub struct AgentState {
    node: Node,
    options: Options,
    pub(super) group: Arc<GroupState>,
    pub(super) health: Arc<Health>,
    pub(super) upstream: Option<Arc<Upstream>>,
    grants: Arc<Grants>,
    table: Arc<LockTable>,
    sessions: Arc<LockSessions>,
    log: Arc<MessageLog>,
    rumors: Arc<RumorLog>,
    messages: Arc<Messages>,
    feed: Arc<Source>,
    /// The wish to leave the group, and its fulfilment.
    shutdown: Shutdown,
    left: Shutdown,
}

impl AgentState {
    /// Serves the clients of `node`. They can request `shutdown`.
    pub fn new(node: &Node, options: Options, shutdown: &Shutdown) -> Self {
        let Options { creates_alone, is_forgetful, is_observer, .. } = options;
        let keys = &options.security.keys;
        let (node, shutdown) = (node.clone(), shutdown.clone());
        let (grants, log) = (Arc::new(Grants::new()), Arc::new(MessageLog::new()));
        let group = GroupState::new(node.clone(), creates_alone, is_forgetful, is_observer);
        let group = Arc::new(group);
        let upstream = || Upstream::new(node.clone(), Arc::clone(&log), keys.clone());
        let upstream = is_observer.then(upstream).map(Arc::new);
        let drain = Arc::new(Drain::new(Arc::clone(&grants), shutdown.clone()));
        let health = Arc::new(Health {
            drain: Arc::clone(&drain),
            node: node.clone(),
            group: Arc::clone(&group),
            upstream: upstream.clone(),
            shutdown: shutdown.clone(),
        });
        let table = Arc::new(LockTable {
            drain: Arc::clone(&drain),
            node: node.clone(),
            group: Arc::clone(&group),
            grants: Arc::clone(&grants),
            keys: keys.clone(),
        });
        let acquirer = Acquirer {
            node: node.clone(),
            group: Arc::clone(&group),
            table: Arc::clone(&table),
            upstream: upstream.clone(),
        };
        let sessions = Arc::new(LockSessions::new(acquirer, Arc::clone(&grants), drain));
        let messages =
            Messages::new(node.clone(), Arc::clone(&group), upstream.clone(), shutdown.clone());
        let feed = Source::new(node.clone(), Arc::clone(&log), Arc::clone(&group));
        let (messages, feed) = (Arc::new(messages), Arc::new(feed));
        let rumors = Arc::new(RumorLog::new(node.clone(), node.subscribe_all()));
        let left = Shutdown::new();
        Self {
            node,
            options,
            group,
            health,
            upstream,
            grants,
            table,
            sessions,
            log,
            rumors,
            messages,
            feed,
            shutdown,
            left,
        }
    }

    /// Uses a subscription that began before the node started, so that clients get its first rumors, too.
    pub(super) fn with_rumors(self, rumors: Rumors) -> Self {
        Self { rumors: Arc::new(RumorLog::new(self.node.clone(), rumors)), ..self }
    }

    /// Serves clients until [`AgentState::close`].
    pub async fn serve(&self, guests: mpsc::Receiver<Guest>) {
        let admission = Arc::new(Admission::new(self.options.security.insecure, REMOTE_MAX));
        let front = self.front_end(Arc::clone(&admission));
        let server = Server {
            calls: Arc::new(self.calls()),
            pages: http::routes(Arc::new(front)),
            tools: discovery::routes(Arc::clone(&self.health)),
            admission,
            left: self.left.clone(),
        };
        let rumors = Arc::clone(&self.rumors);
        let filling = tokio::spawn(async move { rumors.fill().await });
        server::serve(guests, server).await;
        filling.abort();
    }

    /// What programs call.
    fn calls(&self) -> Calls {
        Calls {
            node: self.node.clone(),
            sessions: Arc::clone(&self.sessions),
            grants: Arc::clone(&self.grants),
            table: Arc::clone(&self.table),
            drain: Arc::clone(&self.health.drain),
            messages: Arc::clone(&self.messages),
            log: Arc::clone(&self.log),
            rumors: Arc::clone(&self.rumors),
            status: StatusSource {
                node: self.node.clone(),
                listed: self.options.listed.iter().map(|(name, _)| name.id()).collect(),
                health: Arc::clone(&self.health),
                log: Arc::clone(&self.log),
            },
            examiner: Examiner {
                node: self.node.clone(),
                group: Arc::clone(&self.group),
                data_dir: self.options.data_dir.clone(),
                keys: self.options.security.keys.clone(),
            },
            upstream: self.upstream.clone(),
            shutdown: self.shutdown.clone(),
            left: self.left.clone(),
        }
    }

    /// What browsers and probes get.
    fn front_end(&self, admission: Arc<Admission>) -> FrontEnd {
        FrontEnd {
            health: Arc::clone(&self.health),
            metrics: Metrics {
                node: self.node.clone(),
                health: Arc::clone(&self.health),
                grants: Arc::clone(&self.grants),
                log: Arc::clone(&self.log),
                feed: Arc::clone(&self.feed),
                admission,
                data_dir: self.options.data_dir.clone(),
            },
            feed: Arc::clone(&self.feed),
            group_feed: Arc::new(GroupSource {
                node: self.node.clone(),
                own: Arc::clone(&self.feed),
                listed: self.options.listed.clone(),
                keys: self.options.security.keys.clone(),
            }),
            messages: Arc::clone(&self.messages),
            left: self.left.clone(),
        }
    }

    /// Notes that a view has begun.
    pub fn note_view(&self, view: &View) {
        self.group.note_view(view);
    }

    /// Stores a delivery for clients. Returns the position after which messages may be lost, if any
    /// are.
    pub fn note_delivered(&self, delivered: Delivered) -> Option<u64> {
        self.log.add(delivered)
    }

    /// Makes all clients end what they hold a lock for. Returns whether they have.
    pub async fn end_locks(&self) -> bool {
        self.sessions.end_all().await
    }

    /// Ends all connections: the node has left its group.
    pub fn close(&self) {
        self.log.end();
        self.left.request();
    }

    /// Sends an ordered message as a client would, without waiting for its position.
    pub async fn submit(&self, payload: Bytes) -> Result<(), SendError> {
        self.messages.submit(payload).await
    }

    /// How many rumors and ordered messages clients have sent.
    pub fn message_counts(&self) -> (u64, u64) {
        self.messages.counts()
    }

    /// Shows this story on the dashboard from now on.
    pub fn tell(&self, story: Story) {
        self.feed.tell(story);
    }

    /// Gives up the group that this agent has created alone, if nobody has used it.
    pub(super) fn give_up(&self) -> bool {
        self.messages.give_up(|| self.grants.count() == 0 && self.log.last() == 0)
    }
}
