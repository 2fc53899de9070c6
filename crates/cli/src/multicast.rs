//! `roundelay multicast`: totally ordered messages among the peers of `peers.json`. Browsers and
//! `roundelay chat` can connect to the port of a peer and take part.

mod start;

use crate::{
    args::{self, Multicast},
    classic::{
        Console, Exercise, Listings, Recovery, Wait, Waiting, check_name, describe_change,
        describe_view, force, read_group, report_recovery, split_command, unknown_command,
    },
    input::Command,
    outbox::{HINT, Outbox, Sent},
    report::{ClassicReport, Clock, HeadWait, MemberClock, Queue, Queued},
    screen::line::fit,
};
use roundelay::{
    Builder, Delivered, Deliveries, Delivery, Event, ForceError, Gossip, Group, Guest, Installed,
    Lagged, Node, NodeId, Rumor, Rumors, Trigger, View, core::bootstrap,
};
use roundelay_agent::{AgentState, GUESTS, LocalUsers, Options, accept, order_wait};
use roundelay_program::{
    files::Peers,
    generator::{Generator, Texts},
    node::{Monitor, Program, maybe, member_names, with_data_dir},
    output::{Message, Report, join_with_and},
};
use start::Starter;
use std::{ops::ControlFlow, pin::pin, sync::Arc};
use tokio::sync::mpsc;

const HELP: &str = "\
TEXT                  send TEXT to all peers
/send TEXT            the same, for a TEXT that begins with a slash
/start without p4,p5  start although they are absent; they join when they come
/generate RATE        send RATE random messages per second
/stop                 stop sending random messages
/peers                show the peers and their states
/clock                show the Lamport clocks of this peer and the others
/queue                show the messages that are not delivered yet
/history              show the messages delivered so far
/force p4,p5          recover without a majority; only if they are off for good
/quit                 leave
Each message has its position, which is the same at all peers, and the Lamport time at which it was sent.
view: the list of peers, with a new number whenever one joins, leaves or dies; after /start without or /force, \
the numbers are B1, B2, and so on
The words help, ?, quit and exit work without a slash, too.";

/// The line about a waiting message has this many columns of its text.
const PREVIEW_WIDTH: usize = 16;

const TOO_SLOW: &str = "this peer was too slow, and the others continue without it; it rejoins once \
                        it keeps up, after a longer wait each time";

/// Runs the program until the user ends it.
pub(crate) async fn run(args: Multicast, mut console: Console) -> anyhow::Result<()> {
    let peers = read_group(&args.peers, args.name())?;
    check_name(&peers, args.name(), &args.shared)?;
    if args.name().is_none() {
        console.introduce(&peers).await;
    }
    let name = console.ask_name(&peers, args.name(), "name").await?;
    let rate = if args.generate.is_some() || args.no_generate {
        args.generate
    } else {
        console.ask("generate messages? (y, n, or how many per second)", generate_answer).await?
    };
    let needs_texts = rate.is_some() || args.words.is_some();
    let texts =
        if needs_texts { console.ask_texts(args.words.as_deref()).await? } else { Texts::Plain };

    let has_data_dir = args.data_dir.is_some();
    let exercise = Exercise::of_group("multicast", &peers, has_data_dir);
    let members = peers.list.iter().map(|peer| peer.name.as_str());
    let group = Group::of(members).trigger(Trigger::FirstOfList).lease(args.lease).lock(false);
    let (guests, incoming) = mpsc::channel(GUESTS);
    let configure = |builder: Builder| {
        let mut builder = builder.group(group).durable(args.durable);
        if let Some(after) = args.evict_slow {
            builder = builder.evict_slow(after);
        }
        with_data_dir(builder.gossip(Gossip::all_links()).guests(guests.clone()), args.data_dir)
    };
    let (node, events, rumors, waiting) =
        console.start(exercise, &peers, &name, &args.shared, configure).await?;
    console.hint(HINT).await;
    let deliveries = node.deliveries();
    open_port(&node, guests, &console).await;
    let listed = peers.list.clone();
    let security = args.shared.security.clone();
    let options = Options { listed, security, is_classic: true, ..Options::default() };
    let state = Arc::new(AgentState::new(&node, options, &console.shutdown));
    let serving = tokio::spawn(Arc::clone(&state).serve(incoming));
    let mut order = Order {
        listings: Listings::new(&node, &peers),
        rumors,
        deliveries,
        monitor: Monitor::new(&node, &peers, &console.output)
            .with_group("/force")
            .for_peer(has_data_dir),
        starter: Starter::new(&node, &peers, has_data_dir).await,
        waiting,
        peers,
        outbox: outbox(&node, args.shared.stay, Generator::new(rate, texts)),
        node,
        state: Arc::clone(&state),
        console,
        early: Vec::new(),
        incarnation: 0,
        own_delivered: 0,
        position: 0,
        recovery: None,
    };
    let ended = order.run(events, order.console.shutdown.clone()).await;
    let ended = ended.and_then(|()| order.console.input.check_complete());
    let left = order.leave().await;
    state.close();
    // An error means that the server has panicked, which is reported elsewhere.
    let _ = serving.await;
    left.and(ended)
}

/// The queue of typed and generated texts.
fn outbox(node: &Node, stay: bool, generator: Generator) -> Outbox {
    let node = node.clone();
    Outbox::new("message", stay, generator, move |text| {
        let node = node.clone();
        async move {
            // Until the group starts, texts stay in the outbox, which reports them if we exit.
            node.wait_installed().await;
            Ok(node.multicast().submit(text).await?)
        }
    })
}

/// Opens the loopback port for browsers and chats. The group works even if that port is taken.
async fn open_port(node: &Node, guests: mpsc::Sender<Guest>, console: &Console) {
    let address = node.listen_addr();
    let local = format!("127.0.0.1:{}", address.port());
    if let Err(error) = accept(address, guests).await {
        let text = format!("browsers and `roundelay chat` cannot connect at {local}: {error}");
        return console.output.note(text).await;
    }

    console.hint(&format!("the chat in a browser: http://{local}/")).await;
    if let Some(limitation) = LocalUsers::default().limitation() {
        console.output.note(limitation).await;
    }
}

/// Parses the answer to "generate messages?".
fn generate_answer(text: &str) -> Result<Option<f64>, String> {
    match text.to_ascii_lowercase().as_str() {
        "" | "n" | "no" => Ok(None),
        "y" | "yes" => Ok(Some(1.0)),
        number => args::rate(number).map(Some).map_err(|_| {
            format!("{text:?} is not an answer; type y, n, or a number of messages per second")
        }),
    }
}

struct Order {
    console: Console,
    node: Node,
    /// The state that browsers and other terminals see.
    state: Arc<AgentState>,
    monitor: Monitor,
    peers: Peers,
    starter: Starter,
    waiting: Waiting,
    listings: Listings,
    /// Rumors carry the listings of other nodes.
    rumors: Rumors,
    deliveries: Deliveries,
    outbox: Outbox,
    /// Deliveries that arrived before the first view, and are printed after it.
    early: Vec<Delivered>,
    /// The incarnation of this instance. Messages with a lower one are from earlier instances.
    incarnation: u64,
    /// The number of delivered messages that this instance has sent.
    own_delivered: u64,
    /// The last position that was delivered, or is known to be missed.
    position: u64,
    recovery: Option<Recovery>,
}

enum Step {
    Delivered(Delivered),
    Sent(Sent),
    Rumor(Result<Rumor, Lagged>),
    Recovered(Result<View, ForceError>),
    Refused(bootstrap::StartError),
    /// The line about the current wait is due.
    Waiting,
    Command(Command),
}

impl Program for Order {
    type Step = Step;

    fn monitor(&mut self) -> &mut Monitor {
        &mut self.monitor
    }

    /// Whether all texts have their positions.
    async fn is_done(&mut self) -> bool {
        self.outbox.is_done(&self.console) && self.undelivered() == 0 && self.recovery.is_none()
    }

    async fn next(&mut self) -> Option<Step> {
        let full = self.outbox.is_full();
        Some(tokio::select! {
            delivered = self.deliveries.next() => Step::Delivered(delivered?),
            sent = self.outbox.sent() => Step::Sent(sent),
            Some(rumor) = self.rumors.next() => Step::Rumor(rumor),
            result = maybe(&mut self.recovery) => Step::Recovered(result),
            error = self.starter.refused() => Step::Refused(error),
            () = self.waiting.due.expired() => Step::Waiting,
            command = self.console.input.command("/quit", full) => Step::Command(command),
        })
    }

    async fn on_step(&mut self, step: Step) -> ControlFlow<()> {
        match step {
            Step::Delivered(delivered) => {
                self.forward(&delivered);
                self.on_delivered(delivered).await;
            }
            Step::Sent(sent) => self.outbox.on_sent(sent, &self.console.output).await,
            Step::Rumor(rumor) => self.on_rumor(rumor).await,
            Step::Recovered(result) => report_recovery(result, &self.console.output).await,
            Step::Refused(error) => self.on_refused(&error).await,
            Step::Waiting => {
                let wait = self.wait().await;
                self.waiting.show(wait, &self.console).await;
            }
            Step::Command(command) => {
                if let Some(line) = self.outbox.on_command(command, &self.console).await? {
                    self.on_command(&line).await;
                }
                self.console.flush().await;
            }
        }
        ControlFlow::Continue(())
    }

    async fn on_event(&mut self, event: Event) {
        match event {
            Event::Out { left: false, slow: true } => self.monitor.show_outside(TOO_SLOW).await,
            Event::NotSent(error) => {
                self.outbox.accepted = self.outbox.accepted.saturating_sub(1);
                let text = format!("one of your messages was not delivered: {error}");
                self.console.output.error(text).await;
            }
            Event::Founding(bootstrap::Event::Refused(error)) => self.on_refused(&error).await,
            event => self.monitor.show_event(event).await,
        }
    }

    /// Reports absent peers.
    async fn on_absence(&mut self) {
        self.listings.publish();
        let absent = self.node.status().await.founding.map(|bootstrap| bootstrap.absent);
        if let Some(absent) = absent.filter(|absent| !absent.is_empty()) {
            self.monitor.show_waiting(&absent).await;
        }
    }
}

impl Order {
    /// A lower bound on the typed or generated messages that have no position yet: messages from
    /// browsers and chats count as delivered, too. Too high a number would keep us from exiting.
    fn undelivered(&self) -> u64 {
        self.outbox.accepted.saturating_sub(self.own_delivered)
    }

    fn is_own(&self, delivery: &Delivery) -> bool {
        delivery.sender == self.node.name().id() && delivery.incarnation >= self.incarnation
    }

    async fn wait(&self) -> Option<Wait> {
        let status = self.node.brief_status().await;
        if let Some(wait) = Wait::of_group(&status, &self.monitor, self.starter.without.command()) {
            return Some(wait);
        }
        if self.monitor.view.is_none() {
            let first = self.peers.list[0].name.to_string();
            return Wait::for_peers(vec![first], " to reach all peers and start the group");
        }

        let wait = order_wait(&self.node, &status.order?)?;
        let Some(next) = wait.messages.first() else {
            return Wait::for_peers(wait.members, " to pass on earlier messages");
        };

        let sender = self.console.output.label(&next.sender);
        let text = fit(&String::from_utf8_lossy(&next.payload), PREVIEW_WIDTH);
        let of_all = if wait.count > 1 { format!(" of {}", wait.count) } else { String::new() };
        let rest = format!("; next{of_all} is {sender}: {} (time {})", text.trim_end(), next.time);
        Wait::for_peers(wait.members, &rest)
    }

    fn describe_start(&self, view: &View) -> String {
        let listed = self.peers.list.iter().map(|peer| &peer.name);
        let absent = listed.filter(|name| view.position(name.id()).is_none());

        let output = &self.console.output;
        let absent = join_with_and(output.labels(absent));
        if absent.is_empty() {
            return format!(
                "all peers are connected: {}",
                output.labels(member_names(view)).join(", ")
            );
        }
        format!("started without {absent}; {}", describe_view(view, output))
    }

    async fn on_refused(&self, error: &bootstrap::StartError) {
        if let Some(reason) = refusal(error) {
            self.console.output.error(format!("cannot start the group: {reason}")).await;
        }
    }

    async fn on_command(&mut self, line: &str) {
        match split_command(line) {
            ("/peers", "") => self.console.show_peers(self.monitor.book.lines(|_| None)).await,
            ("/clock", "") => self.on_clock().await,
            ("/queue", "") => {
                self.on_queue().await;
                self.monitor.explain_wait().await;
            }
            ("/history", "") => self.on_history().await,
            ("/force", names) => match force(&self.node, &self.console.whole_names(names)) {
                Ok(recovery) => self.recovery = Some(recovery),
                Err(reason) => self.console.output.error(reason).await,
            },
            ("/start", _) if self.monitor.view.is_some() || self.monitor.is_outside => {
                self.console
                    .output
                    .error("the group has already started; absent peers join when they come")
                    .await;
            }
            ("/start", words) => {
                let answer = self.starter.on_command(words, &self.console).await;
                self.console.output.answer(answer).await;
            }
            ("/help", "") => {
                let local = format!("127.0.0.1:{}", self.node.listen_addr().port());
                let chats = format!(
                    "The chat in a browser: http://{local}/\nOn a full screen: roundelay chat --agent {local}"
                );
                self.console.output.line(format!("{HELP}\n{chats}")).await;
            }
            _ => self.console.output.error(unknown_command(line, HELP)).await,
        }
    }

    /// Until the group has started, handles the commands and the files of other peers.
    async fn on_rumor(&mut self, rumor: Result<Rumor, Lagged>) {
        let (None, Ok(rumor)) = (&self.monitor.view, rumor) else { return };

        if !self.monitor.is_outside {
            self.starter.on_rumor(&rumor);
        }
        if let Some(text) = self.listings.compare(&rumor) {
            let text = format!("{text}. The group starts only if all files are the same");
            self.console.output.line(text).await;
        }
    }

    /// Passes a delivery on to browsers and chats.
    fn forward(&self, delivered: &Delivered) {
        let copy = match delivered {
            Delivered::View(installed) => {
                self.state.note_view(installed);
                Delivered::View(Arc::clone(installed))
            }
            Delivered::Message(delivery) => Delivered::Message(delivery.clone()),
            Delivered::Missed { from, to } => Delivered::Missed { from: *from, to: *to },
            Delivered::Restored { .. } | Delivered::Snapshot(_) => return,
        };
        self.state.note_delivered([(
            copy,
            self.deliveries.origin().cloned(),
            self.deliveries.id(),
        )]);
    }

    async fn on_delivered(&mut self, delivered: Delivered) {
        match delivered {
            Delivered::View(installed) => self.on_view(&installed).await,
            // The first view is shown first.
            delivered if self.monitor.view.is_none() => self.early.push(delivered),
            // A chat has sent this message again, because it has missed the answer.
            Delivered::Message(copy) if self.state.is_repetition(copy.position) => {
                self.position = copy.position;
            }
            Delivered::Message(delivery) => self.on_message(&delivery).await,
            Delivered::Missed { from, to } => {
                self.position = to;
                self.console.output.report(Report::Missed { from, to }).await;
            }
            // This program uses no snapshots.
            Delivered::Restored { .. } | Delivered::Snapshot(_) => {}
        }
    }

    async fn on_message(&mut self, delivery: &Delivery) {
        self.own_delivered += u64::from(self.is_own(delivery));
        self.position = delivery.position;
        let message = self.message(delivery);
        self.console.show_message(message).await;
    }

    async fn on_view(&mut self, installed: &Installed) {
        let Installed { view, joins, loss, position: _ } = installed;
        let shown = match describe_change(&self.monitor, view) {
            Some(change) => change,
            None if *joins => {
                format!("joined the group; {}", describe_view(view, &self.console.output))
            }
            None => self.describe_start(view),
        };
        let before = self.monitor.show_view(view, shown).await;
        if before.is_none() {
            let own = view.position(self.node.name().id());
            self.incarnation = own.map_or(0, |own| view.members[own].incarnation);
            for delivered in std::mem::take(&mut self.early) {
                Box::pin(self.on_delivered(delivered)).await;
            }
        }

        if *loss {
            // The new view begins far beyond all earlier positions (V5), which stay valid.
            self.console.output.report(Report::Loss { after: self.position }).await;
        }
    }

    fn message(&self, delivery: &Delivery) -> Message {
        let &Delivery { position, time, sender, sequence, .. } = delivery;
        let text = String::from_utf8_lossy(&delivery.payload).into_owned();
        Message { position, time, sender: self.monitor.name(sender), sequence, text }
    }

    async fn on_clock(&self) {
        let status = self.node.status().await.order.unwrap_or_default();
        let member = |&(id, time)| MemberClock { name: self.monitor.label(id), time };
        let members = status.clocks.iter().map(member).collect();
        let clock = Clock { time: status.clock, position: status.position, members };
        self.console.output.report(ClassicReport::Clock(clock)).await;
    }

    async fn on_queue(&self) {
        let own = self.outbox.waiting();
        if own > 0 && self.monitor.view.is_none() {
            let until =
                if self.monitor.is_outside { "this peer to join" } else { "the group to start" };
            let text = format!("{own} of your messages are waiting for {until}");
            return self.console.output.line(text).await;
        }
        let status = self.node.status().await.order.unwrap_or_default();
        let name = |id: &NodeId| self.monitor.label(*id);
        let messages = status.queue.iter().map(|waiting| Queued {
            time: waiting.time,
            sender: name(&waiting.sender),
            sequence: waiting.sequence,
            text: String::from_utf8_lossy(&waiting.payload).into_owned(),
        });
        let now = self.node.now();
        let waiting_for = status.waiting_for.map(|(id, _)| name(&id));
        let waited_ms =
            status.waiting_for.map(|(_, since)| now.since(since).as_secs_f64() * 1000.0);
        let head = status.head.as_ref().map(|head| HeadWait {
            waited_ms: now.since(head.since).as_secs_f64() * 1000.0,
            clocks: head.clocks.iter().map(name).collect(),
            receipts: head.receipts.iter().map(name).collect(),
        });
        let messages = messages.collect();
        let queue = Queue { waiting_for, waited_ms, head, messages };
        self.console.output.verbatim().report(ClassicReport::Queue(queue)).await;
    }

    async fn on_history(&self) {
        let mut history = self.node.history().await;
        history.retain(|delivery| !self.state.is_repetition(delivery.position));

        let short = |it: Message| Message { sender: self.console.output.label(&it.sender), ..it };
        let messages = history.iter().map(|delivery| short(self.message(delivery))).collect();
        self.console.output.verbatim().report(ClassicReport::History { messages }).await;
    }

    /// Sends what has been typed, and leaves.
    async fn leave(mut self) -> anyhow::Result<()> {
        self.console.output.hurry();
        if self.monitor.view.is_some() {
            self.outbox.flush(&self.console.output).await;
        }
        self.outbox.report_unsent(&self.console.output).await;
        let context = self.console.context();
        let mut leave = pin!(context.leave(&self.node));
        let left = loop {
            tokio::select! {
                biased;
                Some(next) = self.deliveries.next() => {
                    let is_own = next.message().is_some_and(|it| self.is_own(&it));
                    self.own_delivered += u64::from(is_own);
                }
                left = &mut leave => break left,
            }
        };
        let lost = self.undelivered();
        if lost > 0 {
            let message = format!(
                "{lost} of your messages were not delivered before this peer left, and may be lost"
            );
            self.console.output.error(message).await;
        }
        left
    }
}

/// Explains why the group did not start, with a remedy.
fn refusal(error: &bootstrap::StartError) -> Option<&'static str> {
    use bootstrap::StartError as Error;
    match error {
        Error::OtherList => Some(
            "the peers have different peers.json files; list the same names in the same order on \
             every peer, then restart them",
        ),
        Error::SharedSuccessor(..) | Error::LeftOut(_) => {
            Some("a peer uses a different order than the file; restart all peers")
        }
        // The next event shows whether this peer takes part.
        Error::AlreadyStarted(_) | Error::GaveWay(_) | Error::Starting | Error::NoGroup => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generate_answers_are_parsed() {
        for text in ["", "n", "No"] {
            assert_eq!(generate_answer(text), Ok(None));
        }
        assert_eq!(generate_answer("Y"), Ok(Some(1.0)));
        assert_eq!(generate_answer("2.5"), Ok(Some(2.5)));
        for text in ["maybe", "-1", "0"] {
            assert!(generate_answer(text).is_err());
        }
    }
}
