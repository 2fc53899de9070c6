//! Builds all parts of a running agent, and gives each part the others that it uses.

use crate::{
    admission::{Access, Admission},
    archive::Archive,
    events,
    group::GroupState,
    http::{
        self, FrontEnd, chat::Outbox, dashboard::update::Story, feed::Source, metrics::Metrics,
    },
    locks::{
        acquire::Acquirer, drain::Drain, fencing::Fencing, grants::Grants, hold_file::HoldFile,
        holds::MemberHolds, sessions::LockSessions, table::LockTable,
    },
    message_log::{GroupOfLog, Labeled, MessageLog},
    messages::Messages,
    options::Options,
    os::Boot,
    picture::{Picture, parts::Parts},
    server::{
        Server, discovery,
        router::{Services, Stage},
        service::{Calls, Service},
    },
    status::{StatusSource, examine::Examiner, roster::Roster},
    values::Values,
};
use bytes::Bytes;
use futures_util::{FutureExt as _, future::BoxFuture};
use roundelay::{
    Delivered, Deliveries, Guest, Installed, Node, PublishError, Rumors, SendError, Topic,
};
use roundelay_program::Shutdown;
use std::{fmt, sync::Arc};
use tokio::sync::{mpsc, watch};

/// The most deliveries that are stored before the events of the node get their turn.
const DELIVERIES_PER_STEP: usize = 256;
/// A step also ends at this size, so that it displaces no message that the archive still has to write.
const BYTES_PER_STEP: usize = 8 << 20;

/// A node that serves clients: an agent, or a peer of `roundelay multicast`.
pub struct AgentState {
    pub(crate) group: Arc<GroupState>,
    pub(crate) calls: Arc<Calls>,
    feed: Arc<Source>,
    options: Options,
}

impl fmt::Debug for AgentState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AgentState").field("options", &self.options).finish_non_exhaustive()
    }
}

impl AgentState {
    /// Serves the clients of `node`. They can request `shutdown`.
    pub fn new(node: &Node, options: Options, shutdown: &Shutdown) -> Self {
        Self::with_rumors(node, options, shutdown, node.subscribe_all())
    }

    /// Takes a subscription from before the start of the node, so that clients miss no rumor.
    pub(crate) fn with_rumors(
        node: &Node,
        options: Options,
        shutdown: &Shutdown,
        rumors: Rumors,
    ) -> Self {
        let log = Arc::<MessageLog>::default();
        let group = Arc::new(GroupState::new(node.clone(), &options, log.clone()));
        let archive = Arc::new(Archive::new(node.clone(), group.clone(), log.clone(), &options));

        let grants = Arc::new(Grants::new());
        let hold_file = HoldFile::open(options.data_dir.as_deref(), Boot::current());
        let drain = Arc::new(Drain::new(
            grants.clone(),
            hold_file.holds.clone(),
            group.clone(),
            archive.clone(),
            shutdown.clone(),
        ));
        let table = Arc::new(LockTable {
            node: node.clone(),
            group: group.clone(),
            grants: grants.clone(),
            drain: drain.clone(),
            waiters: <_>::default(),
        });
        let holds = Arc::new(MemberHolds {
            node: node.clone(),
            group: group.clone(),
            grants: grants.clone(),
        });
        let fencing =
            Arc::new(Fencing { table: table.clone(), endings: hold_file.endings.clone() });
        let acquirer = Acquirer::new(table.clone(), holds.clone(), hold_file);

        let messages =
            Arc::new(Messages::new(node.clone(), group.clone(), log.clone(), rumors, &options));
        let status = Arc::new(StatusSource {
            node: node.clone(),
            roster: Roster::new(node.clone(), &options.listed, options.list.clone()),
            group: group.clone(),
            drain: drain.clone(),
            holds: holds.clone(),
            log: log.clone(),
            archive: archive.clone(),
            shutdown: shutdown.clone(),
            joins: options.joins.clone(),
            peers: if options.is_classic { options.listed.clone() } else { Vec::new() },
        });
        let feed = Arc::new(Source::new(node.clone(), log.clone(), status.clone(), &options));

        let calls = Calls {
            node: node.clone(),
            group: group.clone(),
            sessions: LockSessions::new(acquirer, grants.clone(), drain.clone()),
            examiner: examiner(node, &group, &messages, &options),
            doctor: <_>::default(),
            left: Shutdown::new(),
            grants,
            values: Values {
                node: node.clone(),
                group: group.clone(),
                messages: messages.clone(),
                fencing,
            },
            drain,
            holds,
            table,
            messages,
            log,
            archive,
            status,
        };
        Self { group, calls: Arc::new(calls), feed, options }
    }

    /// Serves clients until [`AgentState::close`].
    pub fn serve(self: Arc<Self>, guests: mpsc::Receiver<Guest>) -> BoxFuture<'static, ()> {
        // Without the box, each calling crate would compile the server again.
        Box::pin(async move {
            let admission = Admission::new(&self.options.security, Access::default());
            self.serve_with(Server::start(admission, guests, None)).await;
        })
    }

    /// Takes over a server that may have clients already.
    pub(crate) async fn serve_with(self: Arc<Self>, server: Server) {
        let picture = self.picture();
        let pages = http::routes(self.front_end(server.admission.clone(), picture.parts.clone()));
        let calls = self.calls.clone();
        let tools = discovery::routes(self.calls.status.clone());
        server.enter(Stage::Running(Services { calls: calls.clone(), pages, tools }));
        let filling = tokio::spawn(async move { calls.messages.rumors.fill().await });
        let calls = self.calls.clone();
        let upkeep = tokio::spawn(async move {
            tokio::join!(
                calls.sessions.run(),
                calls.drain.exit_when_done(),
                calls.status.roster.run(),
                calls.messages.earlier_ids.run(),
                calls.archive.run(),
                calls.group.follow_node(),
                calls.group.watch_clock(),
                events::record(&calls.node, &calls.group.events),
                picture.run()
            );
        });

        self.calls.left.requested().await;
        server.close().await;
        self.calls.sessions.save().await;
        filling.abort();
        upkeep.abort();
    }

    /// The service for the calls that the agent makes to itself.
    fn own_service(&self) -> Service {
        Service { calls: self.calls.clone(), admission: None, closed_by_agent: Arc::default() }
    }

    fn picture(&self) -> Picture<Service> {
        let Calls { messages, log, .. } = &*self.calls;

        Picture {
            agent: self.own_service(),
            messages: messages.clone(),
            log: log.clone(),
            events: self.group.events.clone(),
            parts: Arc::default(),
            labels: <_>::default(),
            history: <_>::default(),
            is_classic: self.options.is_classic,
        }
    }

    fn front_end(&self, admission: Arc<Admission>, picture: Arc<Parts>) -> FrontEnd {
        let Calls { node, grants, table, drain, log, messages, status, left, .. } = &*self.calls;
        let service = self.own_service();
        let metrics = Metrics {
            node: node.clone(),
            status: status.clone(),
            grants: grants.clone(),
            table: table.clone(),
            drain: drain.clone(),
            log: log.clone(),
            feed: self.feed.clone(),
            admission,
            facts: Box::new(move || service.clone().facts_for_metrics().boxed()),
            doctor: <_>::default(),
            data_dir: self.options.data_dir.clone(),
        };

        FrontEnd {
            status: status.clone(),
            metrics,
            picture,
            feed: self.feed.clone(),
            messages: messages.clone(),
            outbox: Outbox::new(status.clone(), messages.clone(), left.clone()),
            left: left.clone(),
        }
    }

    /// Notes that a view has begun.
    pub fn note_view(&self, installed: &Installed) {
        self.group.note_view(installed);
        self.calls.status.roster.note_view();
    }

    /// Stores a delivery for clients, and those that are ready after it.
    pub(crate) fn note_ready(&self, first: Delivered, deliveries: &mut Deliveries) -> Vec<u64> {
        let size = |delivered: &Delivered| match delivered {
            Delivered::Message(message) => message.payload.len(),
            _ => 0,
        };

        let mut bytes = size(&first);
        let mut batch = vec![(first, deliveries.origin().cloned(), deliveries.id())];
        while batch.len() < DELIVERIES_PER_STEP
            && bytes < BYTES_PER_STEP
            && let Some(Some(next)) = deliveries.next().now_or_never()
        {
            bytes += size(&next);
            batch.push((next, deliveries.origin().cloned(), deliveries.id()));
        }
        self.note_delivered(batch)
    }

    /// Stores deliveries for clients, each with its [origin](Deliveries::origin) and its id. Wherever messages may be lost,
    /// returns the position before them.
    pub fn note_delivered(&self, batch: impl IntoIterator<Item = Labeled>) -> Vec<u64> {
        let Calls { log, node, .. } = &*self.calls;
        // A promoted agent may catch up with a new group, although it has observed the former one.
        if log.group().is_some()
            && let Some(plan) = node.plan()
        {
            log.enter_group(GroupOfLog::of_plan(&plan));
        }

        log.add_all(batch)
    }

    /// Whether a stored delivery is the second copy of a message that its sender has repeated.
    pub fn is_repetition(&self, position: u64) -> bool {
        self.calls.log.is_repetition(position)
    }

    /// Refuses further messages of clients, before the node leaves its group.
    pub fn close_messages(&self) {
        self.calls.messages.close();
    }

    /// Ends all connections, after the node has left its group.
    pub fn close(&self) {
        self.calls.log.close();
        self.calls.left.request();
    }

    /// Sends an ordered message as a client would, without waiting for its position.
    pub async fn submit(&self, payload: Bytes) -> Result<(), SendError> {
        self.calls.messages.submit(payload).await
    }

    /// Publishes a rumor on the default topic as a client would.
    pub async fn publish(&self, payload: Bytes) -> Result<(), PublishError> {
        self.calls.messages.publish(Topic::default(), payload).await.map(drop)
    }

    /// How many rumors and ordered messages clients have sent.
    pub fn message_counts(&self) -> (u64, u64) {
        self.calls.messages.counts()
    }

    /// Shows this story on the dashboard from now on.
    pub fn show_story(&self, story: Story) {
        self.feed.story.send_replace(Some(story));
    }

    /// Reports the current chapter whenever the user presses Next.
    pub fn chapters_read(&self) -> watch::Receiver<usize> {
        self.feed.chapter_read.subscribe()
    }

    /// Gives up the group that this agent has created alone, if no client has used it.
    pub(crate) fn give_up(&self) -> bool {
        let Calls { messages, grants, log, .. } = &*self.calls;
        messages.give_up(|| grants.count() == 0 && log.last() == 0)
    }
}

fn examiner(
    node: &Node,
    group: &Arc<GroupState>,
    messages: &Arc<Messages>,
    options: &Options,
) -> Examiner {
    Examiner {
        disk_turn: Arc::default(),
        node: node.clone(),
        group: group.clone(),
        data_dir: options.data_dir.clone(),
        messages: messages.clone(),
        keys: options.security.keys.clone(),
        lease_ms: options.lease_ms,
    }
}
