//! `roundelay gossip`: rumors among the nodes of `machines.txt`, or in a network that is joined.

mod census;
mod setup;

use crate::{
    args::Gossip,
    classic::{Console, Exercise, Listings, Wait, Waiting, find, split_command, unknown_command},
    input::Command,
    outbox::{HINT, Outbox, Sent},
    report::{ClassicReport, RumorStatus},
};
use census::Census;
use roundelay::{
    Builder, Event, Lagged, MemberState, Name, Node, NodeId, Rumors, Topic,
    core::gossip::is_internal,
};
use roundelay_client::address::Address;
use roundelay_program::{
    files::Peers,
    generator::{Generator, Texts},
    node::{Monitor, Program, Timer},
    output::{PeerState, Rumor, counted},
};
use setup::{Setup, Topology};
use std::{collections::VecDeque, ops::ControlFlow, time::Duration};
use tokio::time::{sleep, timeout};

const HELP: &str = "\
TEXT              send TEXT to all peers as a rumor
/send TEXT        the same, for a TEXT that begins with a slash
/generate RATE    send RATE random rumors per second
/stop             stop sending random rumors
/register NAME    add a neighbor; NAME HOST:PORT if the file does not list it
/peers            show the neighbors and their states
/nodes            count the peers that rumors reach
/rumors           show the last rumors
/status           show how many rumors were sent, received and missed
/quit             leave
The words help, ?, quit and exit work without a slash, too.";

/// The original program sends one of its words every 30 seconds.
const CLASSIC_RATE: f64 = 1.0 / 30.0;
/// How many rumors `/rumors` shows.
const RUMORS_MAX: usize = 100;
/// How often an exiting program checks whether a neighbor has confirmed its last rumors.
const CONFIRM_INTERVAL: Duration = Duration::from_millis(100);
/// How long neighbors may take to confirm the last rumors.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(500);

/// Runs the program until the user ends it.
pub(crate) async fn run(args: Gossip, mut console: Console) -> anyhow::Result<()> {
    let Setup { peers, name, gossip, topology } = setup::ask(&args, &mut console).await?;
    let texts = console.ask_texts(args.words.as_deref()).await?;
    let configure = |builder: Builder| builder.gossip(gossip);
    let (node, events, rumors, waiting) =
        console.start(Exercise::new("gossip"), &peers, &name, &args.shared, configure).await?;
    console.hint(HINT).await;
    let publisher = node.clone();
    let shutdown = console.shutdown.clone();

    let has_agreed_to_words = args.words.is_none() && matches!(texts, Texts::Listed(_));
    let rate = args.generate.or(has_agreed_to_words.then_some(CLASSIC_RATE));
    if rate != args.generate {
        console.hint("sending a random text about every 30 seconds; /stop ends that").await;
    }

    let generator = Generator::new(rate, texts);
    let outbox = Outbox::new("rumor", args.shared.stay, generator, move |text| {
        let publisher = publisher.clone();
        async move { Ok(publisher.publish(Topic::default(), text).await.map(drop)?) }
    });
    let mut program = Gossiper {
        monitor: Monitor::new(&node, &peers, &console.output).for_peer(false),
        waiting,
        listings: Listings::new(&node, &peers),
        peers,
        topology,
        outbox,
        rumors,
        census: Census::new(node.clone()),
        node,
        console,
        own_printed: 0,
        had_neighbor: false,
        received: 0,
        recent: VecDeque::new(),
        confirm: Timer::default(),
    };
    let ended = program.run(events, shutdown).await;
    let ended = ended.and_then(|()| program.console.input.check_complete());
    program.leave().await.and(ended)
}

struct Gossiper {
    console: Console,
    node: Node,
    monitor: Monitor,
    waiting: Waiting,
    peers: Peers,
    listings: Listings,
    topology: Topology,
    outbox: Outbox,
    census: Census,
    rumors: Rumors,
    /// The number of rumors from this node that have been printed.
    own_printed: u64,
    /// Whether a neighbor has been connected since this node published its last rumor.
    had_neighbor: bool,
    received: u64,
    recent: VecDeque<Rumor>,
    /// Runs after the end of the input, until the next check for confirmations.
    confirm: Timer,
}

enum Step {
    Rumor(Result<roundelay::Rumor, Lagged>),
    Sent(Sent),
    /// The nodes that have answered `/nodes`.
    Counted(Vec<String>),
    /// It is time to check again whether the program is done.
    Confirm,
    /// The line about the current wait is due.
    Waiting,
    Command(Command),
}

impl Program for Gossiper {
    type Step = Step;

    fn monitor(&mut self) -> &mut Monitor {
        &mut self.monitor
    }

    /// Whether all texts have been sent, and a neighbor has them.
    async fn is_done(&mut self) -> bool {
        let waits = self.own_printed < self.outbox.accepted || self.confirm.is_running();
        if waits || !self.outbox.is_done(&self.console) {
            return false;
        }
        if self.unconfirmed().await == 0 {
            return true;
        }
        self.confirm = Timer::after(CONFIRM_INTERVAL);
        false
    }

    async fn next(&mut self) -> Option<Step> {
        let full = self.outbox.is_full();
        Some(tokio::select! {
            rumor = self.rumors.next() => Step::Rumor(rumor?),
            sent = self.outbox.sent() => Step::Sent(sent),
            names = self.census.result() => Step::Counted(names),
            () = self.confirm.expired() => Step::Confirm,
            () = self.waiting.due.expired() => Step::Waiting,
            command = self.console.input.command("/quit", full) => Step::Command(command),
        })
    }

    async fn on_step(&mut self, step: Step) -> ControlFlow<()> {
        match step {
            Step::Rumor(rumor) => self.on_rumor(rumor).await,
            Step::Sent(sent) => {
                if sent.is_ok() {
                    self.had_neighbor = self.monitor.book.is_any_up();
                }
                self.outbox.on_sent(sent, &self.console.output).await;
            }
            Step::Counted(names) => {
                let output = &self.console.output;
                let count = counted(names.len(), "peer");
                output.line(format!("{count} answered: {}", output.labels(names).join(", "))).await;
            }
            Step::Confirm => {}
            Step::Waiting => {
                let wait = self.wait();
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
            Event::Member { name, address, state } => {
                self.console.names.known().learn([name.as_str()]);
                let id = self.monitor.book.learn(&name, address);
                self.monitor.book.note(id, &name, state.into(), &self.console.output).await;
                if state != MemberState::Alive {
                    self.monitor.book.forget(id);
                }
            }
            // In a joined network, the members are the peers, not the nodes with a link.
            Event::Peer { .. } if matches!(self.topology, Topology::Network { .. }) => {}
            event => self.monitor.show_event(event).await,
        }
        self.had_neighbor |= self.monitor.book.is_any_up();
    }

    /// Reports absent neighbors.
    async fn on_absence(&mut self) {
        let Topology::Neighbors(neighbors) = &self.topology else { return };
        // The listing takes a sequence number, and scripts rely on the numbers of their rumors.
        if self.console.output.is_human() {
            self.listings.publish();
        }
        let absent = self.absent(neighbors);
        if !absent.is_empty() {
            self.monitor.show_waiting(&absent).await;
        }
    }
}

impl Gossiper {
    fn absent(&self, neighbors: &[NodeId]) -> Vec<NodeId> {
        neighbors.iter().copied().filter(|id| !self.monitor.book.is_up(*id)).collect()
    }

    fn wait(&self) -> Option<Wait> {
        let is_alone = !self.monitor.book.is_any_up();
        let rest = if is_alone {
            "; your texts reach nobody yet"
        } else {
            "; the other neighbors get your texts"
        };

        match &self.topology {
            Topology::Neighbors(neighbors) => {
                Wait::for_ids(&self.absent(neighbors), &self.monitor, rest)
            }
            Topology::Network { first: false, contact } if is_alone => {
                Wait::for_peers(vec![contact.clone()], rest)
            }
            Topology::Network { .. } => None,
        }
    }

    /// The number of our rumors that have probably reached no other node. 0 if there are no others.
    async fn unconfirmed(&self) -> usize {
        let alone = match &self.topology {
            Topology::Neighbors(neighbors) => neighbors.is_empty(),
            Topology::Network { first, .. } => *first && !self.monitor.book.is_any_up(),
        };
        // A neighbor that has since left probably received them, but can no longer confirm it.
        let gone = self.had_neighbor && !self.monitor.book.is_any_up();
        if self.outbox.accepted == 0 || alone || gone {
            return 0;
        }
        // The node also counts listings and `/nodes` messages, which are not the user's.
        self.node.unconfirmed().await.min(self.outbox.accepted as usize)
    }

    async fn on_command(&mut self, line: &str) {
        match split_command(line) {
            ("/register", node) => {
                let answer = self.register(node).await;
                self.console.output.answer(answer).await;
            }
            ("/peers", "") => self.on_peers().await,
            ("/nodes", "") => self.census.ask(),
            ("/rumors", "") => {
                let short = |it: &Rumor| Rumor {
                    origin: self.console.output.label(&it.origin),
                    ..it.clone()
                };
                let rumors = self.recent.iter().map(short).collect();
                self.console.output.verbatim().report(ClassicReport::Rumors { rumors }).await;
            }
            ("/status", "") => self.on_status().await,
            ("/help", "") => self.console.output.line(HELP).await,
            _ => self.console.output.error(unknown_command(line, HELP)).await,
        }
    }

    /// Handles `/register` and returns the answer.
    async fn register(&mut self, node: &str) -> Result<String, String> {
        let Topology::Neighbors(neighbors) = &mut self.topology else {
            let remedy = "start the new peer with --join, too";
            return Err(format!("with --join, peers find their neighbors themselves; {remedy}"));
        };
        let node = self.console.names.known().whole(node.trim()).to_owned();
        let (peer, address) = parse_neighbor(&node, self.node.name().as_str(), &self.peers)?;
        if neighbors.contains(&peer.id()) {
            return Err(format!("{peer} is already a neighbor"));
        }
        neighbors.push(self.monitor.book.learn(peer.as_str(), address.to_string()));
        let answer = format!("{peer} ({address}) is a neighbor now");
        self.node.add_neighbor(peer, address.to_string()).await;
        self.monitor.expect_peer();
        Ok(answer)
    }

    async fn on_rumor(&mut self, rumor: Result<roundelay::Rumor, Lagged>) {
        let rumor = match rumor {
            Ok(rumor) => rumor,
            Err(Lagged(count)) => {
                let message = format!("{count} rumors are not shown: they came too fast");
                return self.console.output.error(message).await;
            }
        };
        if Listings::is_listing(&rumor) {
            if let Some(text) = self.listings.compare(&rumor) {
                self.console.output.line(text).await;
            }
            return;
        }
        if self.census.on_rumor(&rumor) || is_internal(&rumor.topic) {
            return;
        }
        let rumor = Rumor::from(rumor);
        if rumor.hops == 0 {
            self.own_printed += 1;
        } else {
            self.received += 1;
        }
        if self.recent.len() == RUMORS_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(rumor.clone());
        self.console.show_rumor(rumor).await;
    }

    async fn on_peers(&self) {
        let linked = self.node.status().await.gossip.unwrap_or_default().neighbors;
        let pushed =
            |id| linked.iter().find(|(neighbor, _)| *neighbor == id).map(|(_, pushed)| *pushed);
        let mut peers = self.monitor.book.lines(pushed);
        if let Topology::Neighbors(named) = &self.topology {
            // Other nodes of the file are neighbors only if they have named this one.
            let named: Vec<String> = named.iter().map(|id| self.monitor.name(*id)).collect();
            peers.retain(|peer| peer.state != PeerState::Down || named.contains(&peer.name));
        }
        self.console.show_peers(peers).await;
    }

    async fn on_status(&self) {
        let status = self.node.status().await.gossip.unwrap_or_default();
        let usage = self.node.gossip_usage().await;
        let name = |(id, _): &(NodeId, bool)| self.monitor.label(*id);
        let report = RumorStatus {
            neighbors: status.neighbors.iter().map(name).collect(),
            waiting: self.outbox.waiting(),
            said: self.outbox.accepted,
            heard: self.received,
            duplicates: usage.duplicates,
            repaired: usage.repaired,
            missing: status.missing,
            retained: usage.retained,
            retained_bytes: usage.retained_bytes,
        };
        self.console.output.report(ClassicReport::RumorStatus(report)).await;
    }

    /// Sends what has been typed, and leaves.
    async fn leave(mut self) -> anyhow::Result<()> {
        self.console.output.hurry();
        let accepted = self.outbox.accepted;
        self.outbox.flush(&self.console.output).await;
        if self.outbox.accepted > accepted {
            self.had_neighbor = self.monitor.book.is_any_up();
        }
        self.outbox.report_unsent(&self.console.output).await;
        // Connected neighbors answer within this time.
        let _ = timeout(CONFIRM_TIMEOUT, async {
            while self.monitor.book.is_any_up() && self.unconfirmed().await > 0 {
                sleep(CONFIRM_INTERVAL).await;
            }
        })
        .await;
        let lost = self.unconfirmed().await;
        if lost > 0 {
            let message =
                format!("no other peer has confirmed {lost} of your rumors; they may be lost");
            self.console.output.error(message).await;
        }
        self.console.context().leave(&self.node).await
    }
}

/// Parses the node that `/register` names: `NAME`, `NAME HOST:PORT` or `NAME HOST PORT`.
fn parse_neighbor(text: &str, own: &str, peers: &Peers) -> Result<(Name, Address), String> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let [name, address @ ..] = &*words else {
        return Err("/register needs a name: /register NAME, or /register NAME HOST:PORT".into());
    };
    if *name == own {
        return Err(format!("{name} is this peer itself; name a different one"));
    }
    let name = Name::new(name).map_err(|error| format!("{name:?} is not a name: {error}"))?;
    let address = match address {
        [] => {
            let remedy = |reason| format!("{reason}; add its address: /register {name} HOST:PORT");
            find(peers, name.as_str()).map_err(remedy)?.address.clone()
        }
        [address] => Address::parse(address)?,
        [host, port] => Address::parse(&format!("{host}:{port}"))?,
        _ => return Err(format!("write /register {name} HOST:PORT")),
    };
    Ok((name, address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_neighbors_need_an_address() {
        let peers = Peers::parse("a h 1\nb h 2").unwrap();
        let read = |text| {
            parse_neighbor(text, "a", &peers).map(|(name, address)| format!("{name} {address}"))
        };
        assert_eq!(read(" b "), Ok("b h:2".into()));
        for text in ["d h:3", "d h 3"] {
            assert_eq!(read(text), Ok("d h:3".into()));
        }
        for (text, reason) in [
            ("", "/register NAME"),
            ("a", "itself"),
            ("d", "add its address: /register d HOST:PORT"),
            ("d h:x", "not a port"),
            ("d h 1 2", "write /register d HOST:PORT"),
        ] {
            assert!(read(text).unwrap_err().contains(reason), "{text}");
        }
    }
}
