//! `roundelay tokenring`: a lock for the peers of `machines.txt`.

mod absent;
mod announcements;
mod place;

use crate::{
    args::Tokenring,
    failure::Usage,
    files::Peers,
    input::{Command, Input},
    output::{Output, PeerState, Report, RingStatus},
    program::{
        Forced, Listing, PeerBook, Stage, ask_name, check_name, force, introduce,
        join_refused_text, look, maybe, member_names, no_command, on_forced, other_group_text,
        outside_text, quorum_report,
    },
};
use absent::Absent;
use announcements::{Announcements, News, Use, difference};
use futures_util::future::{BoxFuture, FutureExt};
use place::Place;
use roundelay::{
    Event, Events, ForceError, Guard, Installed, LockError, LockName, Loss, Name, Node, View,
    core::{bootstrap, tokenring},
};
use std::{
    collections::BTreeSet,
    ops::ControlFlow,
    time::{Duration, Instant},
};
use tokio::time::timeout;

const HELP: &str = "\
start        create the ring and its token; once, at any one node
             (start without p4,p5: although they are absent; only if they are not running)
lock         wait for the token and keep it: you have the lock
unlock       release the lock, or stop waiting for it
status       show where the token is and who wants the lock
ring         show the members in ring order
force p4,p5  recover without a majority; only if p4 and p5 are switched off for good
help         show this text
quit         leave the ring
view: the list of members, with a new number whenever a node joins, leaves or dies
fence: the number of a grant; it always grows, so a server can refuse a node that had the lock before";

const HINT: &str = "type start at one node when all are ready, then lock; help lists the commands";

/// How long the release of the own lock may delay leaving.
const RELEASE: Duration = Duration::from_millis(300);

/// Runs the program until the user ends it.
pub(crate) async fn run(mut args: Tokenring, mut stage: Stage) -> anyhow::Result<()> {
    args.name = args.name.or(args.node.take());
    let peers = Peers::read(&args.machines, args.name.as_deref())?;
    peers.check_group()?;
    check_name(&peers, args.name.as_deref(), &args.shared)?;
    if let Some(next) = &args.next {
        peers.named(next)?;
    }
    let (name, next) = (args.name.clone(), args.next.clone());
    let Some((name, next)) =
        stage.ask(async |input, output| questions(name, next, &peers, input, output).await).await?
    else {
        return Ok(());
    };
    let members = peers.list().iter().map(|peer| peer.name.to_string()).collect();
    let place = Place { peers, name, members, next };
    let (node, events, rumors) = place.start(&args, &stage).await?;
    if args.data_dir.is_none() {
        node.allow_absent().await;
    }
    stage.hint(HINT).await;
    let mut ring = Ring {
        book: PeerBook::new(&place.peers, &place.name).holding(),
        others: Announcements::new(&node, rumors, &Listing::of(&place.peers)),
        file: Listing::of(&place.peers),
        differences: BTreeSet::new(),
        place,
        node,
        stage,
        look: Some(look(false)),
        view: None,
        outside: false,
        shown_waiting: Vec::new(),
        absent: Absent::default(),
        starting: None,
        forcing: None,
        lock: Lock::Free,
        fence: (0, String::new()),
        ended: false,
        args,
    };
    ring.play(events).await;
    ring.leave().await
}

/// Asks for the names that no flag gave.
async fn questions(
    name: Option<String>,
    next: Option<String>,
    peers: &Peers,
    input: &mut Input,
    output: &Output,
) -> Result<Option<(String, String)>, Usage> {
    if name.is_none() || next.is_none() {
        introduce(peers, input, output).await;
    }
    let Some(name) = ask_name(peers, name, "peer name", input, output).await? else {
        return Ok(None);
    };
    if next.is_some() {
        // If the flags describe an impossible ring, the start reports it.
        return Ok(next.map(|next| (name, next)));
    }
    let check = |text: &str| next_answer(text, &name, peers);
    let next = input.answer("next peer name", output, check).await?;
    Ok(next.map(|next| (name, next)))
}

/// Checks the name of the next node, which must be another one if there are others.
fn next_answer(text: &str, own: &str, peers: &Peers) -> Result<String, String> {
    let next = peers.named(text).map_err(|Usage(reason)| reason)?;
    if text == own && peers.list().len() > 1 {
        return Err(format!(
            "{text} is this node itself; name the node that gets the token after it"
        ));
    }
    Ok(next.name.to_string())
}

/// The running program.
struct Ring {
    stage: Stage,
    node: Node,
    book: PeerBook,
    /// Announcements of the other nodes.
    others: Announcements,
    file: Listing,
    /// The differences between files that were reported, without the name of the node.
    differences: BTreeSet<String>,
    place: Place,
    args: Tokenring,
    /// Ends the wait for a first view, after which peers are shown without one.
    look: Option<BoxFuture<'static, bool>>,
    /// The last view that was shown.
    view: Option<View>,
    /// Whether the ring continues without this node.
    outside: bool,
    /// The nodes that the last "waiting for" named.
    shown_waiting: Vec<roundelay::NodeId>,
    absent: Absent,
    starting: Option<BoxFuture<'static, Result<View, bootstrap::StartError>>>,
    forcing: Option<Forced>,
    lock: Lock,
    /// The last fence of this node, and how people read it.
    fence: (u64, String),
    /// Whether the input has ended.
    ended: bool,
}

/// The state of the lock at this node.
enum Lock {
    Free,
    Waiting { grant: BoxFuture<'static, Result<Guard, LockError>>, since: Instant },
    Held(Guard),
}

/// What happened in a step.
enum Happened {
    Lost,
    Looked {
        joins: bool,
    },
    Event(Option<Event>),
    Announced(Option<News>),
    Started(Result<View, bootstrap::StartError>),
    Forced(Result<View, ForceError>),
    /// The start has waited for absent nodes for a while.
    Absent,
    Granted(Result<Guard, LockError>, Instant),
    Command(Command),
}

impl Ring {
    /// Handles events, commands and answers until the user ends the program.
    async fn play(&mut self, mut events: Events) {
        let shutdown = self.stage.shutdown.clone();
        tokio::select! {
            () = shutdown.requested() => {}
            () = async { while self.step(&mut events).await.is_continue() {} } => {}
        }
    }

    async fn step(&mut self, events: &mut Events) -> ControlFlow<()> {
        let pending = self.is_pending();
        if self.ended && !self.args.shared.stay && !pending && !self.stage.input.has_commands() {
            return ControlFlow::Break(());
        }
        // Grants are shown after the view that they belong to.
        let started = self.view.is_some() && !self.outside;
        let happened = tokio::select! {
            // The token is shown before the grant that it brings.
            biased;
            event = events.next() => Happened::Event(event),
            joins = maybe(&mut self.look) => Happened::Looked { joins },
            news = self.others.next() => Happened::Announced(news),
            result = maybe(&mut self.starting) => Happened::Started(result),
            result = maybe(&mut self.forcing) => Happened::Forced(result),
            () = self.absent.wait() => Happened::Absent,
            happened = self.lock.changed(started) => happened,
            command = self.stage.input.command("quit", pending) => Happened::Command(command),
        };
        // After a pause of this process, the loss of the lock is shown first.
        if let Lock::Held(guard) = &self.lock
            && !guard.is_valid()
        {
            let why = guard.lost().now_or_never().unwrap_or(Loss::LeaseEnded);
            self.on_lost(why).await;
        }
        match happened {
            // It has been reported above.
            Happened::Lost => {}
            Happened::Looked { joins } => {
                self.look = None;
                self.book.release(joins, &self.stage.output).await;
            }
            Happened::Event(Some(event)) => self.on_event(event).await,
            Happened::Event(None) | Happened::Announced(None) => return self.stopped(),
            Happened::Announced(Some(news)) => self.on_file(&news).await,
            Happened::Started(result) => self.on_started(result).await,
            Happened::Absent => self.on_absent().await,
            Happened::Forced(result) => {
                self.forcing = None;
                on_forced(result, &self.stage.output).await;
            }
            Happened::Granted(grant, since) => self.on_grant((grant, since)).await,
            Happened::Command(command) => {
                let flow = self.on_command(command).await;
                self.stage.answered().await;
                return flow;
            }
        }
        ControlFlow::Continue(())
    }

    /// Whether a command is pending that a script waits for.
    fn is_pending(&self) -> bool {
        self.starting.is_some()
            || self.forcing.is_some()
            || matches!(self.lock, Lock::Waiting { .. })
    }

    /// The node has stopped unexpectedly.
    fn stopped(&mut self) -> ControlFlow<()> {
        self.stage.stopped = true;
        ControlFlow::Break(())
    }

    async fn on_command(&mut self, command: Command) -> ControlFlow<()> {
        let line = match command {
            Command::Quit { .. } => return ControlFlow::Break(()),
            Command::End => {
                self.ended = true;
                // At a terminal, Ctrl-D means quit.
                let leave = !self.stage.input.is_script() && !self.args.shared.stay;
                return if leave { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
            }
            Command::Flawed(flaw) => {
                let reason = format!("command ignored: {flaw}");
                self.stage.output.error(reason).await;
                return ControlFlow::Continue(());
            }
            Command::Line(line) => line,
        };
        let line = line.trim();
        if self.view.is_none()
            && let Some(absent) = self.absent.answer(line)
        {
            self.on_answer(absent).await;
            return ControlFlow::Continue(());
        }
        match line.split_once(char::is_whitespace).unwrap_or((line, "")) {
            ("", _) => {}
            ("start", "") => self.on_start().await,
            ("start", names) if names.starts_with("without") => {
                match absent::named(&names["without".len()..], &self.place.name, &self.place.peers)
                {
                    Ok(names) => self.start_without(names),
                    Err(reason) => self.stage.output.error(reason).await,
                }
            }
            ("lock", "") => self.on_lock().await,
            ("unlock", "") => self.on_unlock().await,
            ("status", "") => self.on_status().await,
            ("ring", "") => self.on_ring().await,
            ("force", names) => match force(&self.node, names) {
                Ok(forced) => self.forcing = Some(forced),
                Err(reason) => self.stage.output.error(reason).await,
            },
            ("help" | "?" | "/help", "") => self.stage.output.line(HELP).await,
            _ => self.stage.output.error(no_command(line, HELP)).await,
        }
        ControlFlow::Continue(())
    }

    /// Compares the file of another node with the own one. If several nodes have the same difference, only the first
    /// is reported.
    async fn on_file(&mut self, news: &News) {
        if self.view.is_none()
            && let Some(text) = difference(&self.file, news)
            && let Some((_, what)) = text.split_once(' ')
            && self.differences.insert(what.to_owned())
        {
            self.stage.output.line(text).await;
        }
    }

    async fn on_start(&mut self) {
        if self.starting.is_some() {
            self.stage.output.error(refusal(&bootstrap::StartError::Starting)).await;
        } else {
            let node = self.node.clone();
            self.starting = Some(async move { node.start_group().await }.boxed());
        }
    }

    /// Asks whether to start without the absent nodes.
    async fn on_absent(&mut self) {
        if self.starting.is_some() && self.view.is_none() {
            let may_start = self.args.data_dir.is_none();
            let question = self.absent.question(&self.place.peers, may_start);
            self.stage.hint(&question).await;
        }
    }

    async fn on_answer(&mut self, absent: Vec<Name>) {
        let text = if absent.is_empty() {
            "still waiting for them; the ring starts when they are there"
        } else {
            &format!("starting without {}…", absent::list(&absent))
        };
        self.stage.output.note(text).await;
        if !absent.is_empty() {
            self.start_without(absent);
        }
    }

    fn start_without(&mut self, absent: Vec<Name>) {
        let node = self.node.clone();
        self.starting = Some(async move { node.start_without(absent).await }.boxed());
    }

    async fn on_started(&mut self, result: Result<View, bootstrap::StartError>) {
        self.starting = None;
        // A successful start is reported by its view.
        if let Err(error) = result {
            self.stage.output.error(refusal(&error)).await;
        }
    }

    async fn on_lock(&mut self) {
        let output = &self.stage.output;
        match &self.lock {
            Lock::Held(guard) => {
                let fence = self.shown_fence(guard.fence());
                output
                    .error(format!("you already have the lock ({fence}); unlock releases it"))
                    .await;
            }
            Lock::Waiting { .. } => {
                output.error("you are already waiting for the lock; unlock stops waiting").await;
            }
            Lock::Free => {
                if self.view.is_none() {
                    output.note("waiting for the ring to start; type start at any one node…").await;
                }
                if self.view.is_some() {
                    self.stage.hint(&self.others.lock()).await;
                }
                self.others.say_use(Use::Waits);
                let grant = self.node.lock(LockName::default_lock()).boxed();
                self.lock = Lock::Waiting { grant, since: Instant::now() };
            }
        }
    }

    async fn on_grant(&mut self, (grant, since): (Result<Guard, LockError>, Instant)) {
        self.lock = match grant {
            Ok(guard) => {
                let fence = guard.fence();
                let view = self.node.view().or_else(|| self.view.clone());
                self.fence = (fence, describe_fence(view.as_ref(), fence));
                let acquired = Report::Acquired {
                    lock: guard.lock().to_string(),
                    fence,
                    waited_ms: since.elapsed().as_secs_f64() * 1000.0,
                };
                self.report_fence(acquired, fence).await;
                self.others.say_use(Use::Holds);
                Lock::Held(guard)
            }
            Err(error) => {
                self.stage.output.error(format!("cannot get the lock: {error}")).await;
                self.others.say_use(Use::Nothing);
                Lock::Free
            }
        };
    }

    /// The lock is lost.
    async fn on_lost(&mut self, why: Loss) {
        self.others.say_use(Use::Nothing);
        if let Lock::Held(guard) = std::mem::replace(&mut self.lock, Lock::Free) {
            let (lock, fence) = (guard.lock().to_string(), guard.fence());
            let lost = Report::Lost { lock, fence, reason: why.to_string() };
            self.report_fence(lost, fence).await;
        }
    }

    async fn on_unlock(&mut self) {
        if !matches!(self.lock, Lock::Free) {
            self.others.say_use(Use::Nothing);
        }
        match std::mem::replace(&mut self.lock, Lock::Free) {
            Lock::Held(guard) => self.release(guard).await,
            // Dropping the wait withdraws the request.
            Lock::Waiting { .. } => self.stage.output.note("stopped waiting for the lock").await,
            Lock::Free => {
                self.stage.output.error("you do not have the lock; type lock to request it").await;
            }
        }
    }

    /// A fence as people read it.
    fn shown_fence(&self, fence: u64) -> String {
        if self.fence.0 == fence { self.fence.1.clone() } else { format!("fence {fence}") }
    }

    async fn report_fence(&self, report: Report, fence: u64) {
        self.stage.output.report_fence(report, fence, &self.shown_fence(fence)).await;
    }

    /// Reports the release before the lock is released, so that nobody reads of the next grant first.
    async fn release(&self, guard: Guard) {
        let (lock, fence) = (guard.lock().to_string(), guard.fence());
        self.report_fence(Report::Released { lock, fence }, fence).await;
        self.stage.output.flush().await;
        guard.release().await;
    }

    async fn on_event(&mut self, event: Event) {
        match event {
            Event::Peer { peer, name, state } => {
                let state = PeerState::from(state);
                if state == PeerState::Left || (state == PeerState::Down && self.view.is_none()) {
                    self.others.forget(&name);
                }
                self.book.note(peer, &name, state, &self.stage.output).await;
            }
            Event::Founding(event) => self.on_bootstrap(event).await,
            Event::Lock(tokenring::Event::Token { view, hop, from }) => {
                let from = self.book.name(from, &self.node);
                self.stage.output.report(Report::Token { view, hop, from }).await;
            }
            Event::Lock(tokenring::Event::WaitingFor(peer)) => {
                self.stage.output.report(self.book.waiting(&[peer])).await;
            }
            Event::Lock(tokenring::Event::Regenerated { .. }) => self.on_regenerated().await,
            Event::View(installed) => self.on_view(&installed).await,
            Event::Out { left: false, .. } => {
                self.stage.output.note(outside_text(self.view.is_some())).await;
                self.outside = true;
                if self.look.is_some() {
                    self.look = Some(look(true));
                }
            }
            Event::JoinRefused(reason) => {
                let text = join_refused_text(reason, &self.node, &self.book);
                self.stage.output.error(text).await;
            }
            Event::Quorum { regained } => {
                let report = quorum_report(&self.node, &self.book, regained, "force").await;
                self.stage.output.report(report).await;
            }
            Event::Link(text) => self.stage.output.line(text).await,
            Event::RecordingEnded(why) => self.stage.output.error(why).await,
            Event::Missed(count) => {
                self.stage
                    .output
                    .error(format!("{count} events are not shown: they came too fast"))
                    .await;
            }
            _ => {}
        }
    }

    /// The token was lost and has been replaced. For scripts, its hops begin at 0, also with `--mode rest`.
    async fn on_regenerated(&self) {
        let output = &self.stage.output;
        if output.is_human() {
            let text = "the token was lost and has been replaced; the lock is available once the old \
                        lease has expired";
            return output.note(text).await;
        }
        let view = self.view.as_ref().map_or(0, |view| view.number);
        let from = self.node.name().to_string();
        output.report(Report::Token { view, hop: 0, from }).await;
    }

    async fn on_bootstrap(&mut self, event: bootstrap::Event) {
        if let bootstrap::Event::OtherGroup { peer, its, own, kin } = event {
            let peer = self.book.name(peer, &self.node);
            return self.stage.output.error(other_group_text(&peer, its, own, kin)).await;
        }
        // The answer to the own start arrives in `starting`.
        let bootstrap::Event::WaitingFor(names) = event else {
            return;
        };
        let ids: Vec<_> = names.iter().map(Name::id).collect();
        if ids != self.shown_waiting {
            self.stage.output.report(self.book.waiting(&ids)).await;
            self.shown_waiting = ids;
        }
        self.absent.note(names);
    }

    async fn on_view(&mut self, installed: &Installed) {
        let view = &installed.view;
        let shown = match &self.view {
            None => format!("the ring is {}", circle(&order(view))),
            Some(before) => self.book.describe_change(before, view),
        };
        let (number, members) = (view.number, member_names(view));
        self.stage.output.report(Report::View { number, members, shown }).await;
        if let Some(before) = &self.view {
            let gone = before.members.iter().filter(|member| view.position(member.id).is_none());
            gone.for_each(|member| self.others.forget(member.name.as_str()));
        }
        if self.view.is_none() && view.lease != self.args.lease {
            let text = format!(
                "this ring uses a lease of {:?}, from the node that started it; this node's --lease {:?} has no effect",
                view.lease, self.args.lease
            );
            self.stage.output.line(text).await;
        }
        self.outside = false;
        self.view = Some(view.clone());
        self.look = None;
        self.book.release(false, &self.stage.output).await;
    }

    async fn on_status(&self) {
        let status = self.node.status().await;
        let quorum = status.change.is_none_or(|change| change.quorum);
        let status = status.lock.unwrap_or_default();
        let default = LockName::default_lock();
        let lock = status.locks.iter().find(|lock| lock.lock == default);
        let name = |id| self.book.name(id, &self.node);
        let report = RingStatus {
            started: self.view.is_some() || self.outside,
            view: self.node.view().map(|view| view.number),
            quorum,
            token: lock.is_some_and(|lock| lock.token),
            fence: match &self.lock {
                Lock::Held(guard) => Some(guard.fence()),
                _ => None,
            },
            waiting: matches!(self.lock, Lock::Waiting { .. }),
            hop: lock.map_or(0, |lock| lock.hops),
            wanted_by: lock
                .map(|lock| lock.wanted_by.iter().copied().map(name).collect())
                .unwrap_or_default(),
            passed_to: lock.and_then(|lock| lock.passed_to).map(name),
            waiting_for: status.waiting_for.map(name),
        };
        // First what is the same at every node.
        if self.view.is_some() {
            self.stage.hint(&self.others.lock()).await;
        }
        self.report_fence(Report::RingStatus(report), self.fence.0).await;
    }

    async fn on_ring(&self) {
        let started = self.view.is_some();
        let members = match &self.view {
            None => self.place.members.clone(),
            Some(view) => order(view),
        };
        let next = self.place.next.clone();
        self.stage.output.report(Report::Ring { members, started, next }).await;
    }

    /// Releases the lock and leaves the ring.
    async fn leave(mut self) -> anyhow::Result<()> {
        self.stage.output.hurry();
        (self.starting, self.forcing) = (None, None);
        if let Lock::Held(guard) = std::mem::replace(&mut self.lock, Lock::Free)
            && timeout(RELEASE, self.release(guard)).await.is_err()
        {
            tracing::warn!("left before the lock was released");
        }
        self.stage.leave(&self.node).await
    }
}

impl Lock {
    /// Waits for the grant, or for the loss of a lock that is held.
    async fn changed(&mut self, started: bool) -> Happened {
        match self {
            Self::Waiting { grant, since } if started => Happened::Granted(grant.await, *since),
            Self::Held(guard) => {
                guard.lost().await;
                Happened::Lost
            }
            Self::Free | Self::Waiting { .. } => std::future::pending().await,
        }
    }
}

/// The names of a view, in the order in which the token moves.
fn order(view: &View) -> Vec<String> {
    view.ring.iter().map(|position| view.members[usize::from(*position)].name.to_string()).collect()
}

/// A fence for people, beside the number for programs. In view 1, that number is short.
fn describe_fence(view: Option<&View>, fence: u64) -> String {
    match view.map(|view| (view.number, tokenring::grant_number(view, fence))) {
        Some((view @ 2.., Some(number))) => format!("view {view}, no. {number}: fence {fence}"),
        _ => format!("fence {fence}"),
    }
}

fn circle(names: &[String]) -> String {
    let first = names.first().map_or("", String::as_str);
    format!("{} → {first}", names.join(" → "))
}

/// Why a start was refused, and what to do.
fn refusal(error: &bootstrap::StartError) -> String {
    use bootstrap::StartError;
    match error {
        StartError::Starting => "the ring is already starting; wait for it".into(),
        StartError::AlreadyStarted(by) => {
            format!("the ring was already started, by {by}; nothing to do")
        }
        StartError::GaveWay(to) => {
            format!(
                "{to} started the ring at the same time; its start counts, and there is nothing to do"
            )
        }
        StartError::OtherList => {
            "cannot start the ring: the nodes have different machines.txt files; \
             list the same names in the same order at every node, then restart them"
                .into()
        }
        StartError::SharedSuccessor(first, second, next) => format!(
            "cannot start the ring: {first} and {second} both have {next} as their next node; \
             restart one of them with a different --next"
        ),
        StartError::LeftOut(names) => {
            let names: Vec<&str> = names.iter().map(Name::as_str).collect();
            format!(
                "cannot start the ring: it would leave out {}; restart nodes with a different \
                 --next, so that one ring connects all of them",
                names.join(", ")
            )
        }
        StartError::NoGroup => "cannot start the ring: this node has stopped".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_have_cause_and_remedy() {
        use bootstrap::StartError;
        let name = |text| Name::new(text).unwrap();
        let [a, b, c] = ["p1", "p2", "p3"].map(name);
        let shared = refusal(&StartError::SharedSuccessor(a.clone(), b.clone(), c));
        assert!(shared.contains("p1 and p2 both have p3") && shared.contains("--next"));
        let left_out = refusal(&StartError::LeftOut(vec![a, b.clone()]));
        assert!(left_out.contains("leave out p1, p2"));
        assert!(refusal(&StartError::AlreadyStarted(b)).contains("already started, by p2"));
    }

    #[test]
    fn ring_returns_to_its_start() {
        assert_eq!(circle(&["a".into(), "b".into()]), "a → b → a");
    }
}
