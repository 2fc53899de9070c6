//! `roundelay tokenring`: a lock for the peers of `machines.txt`.

mod announcements;
mod setup;

use crate::{
    args::Tokenring,
    classic::{
        Console, Listing, Recovery, Wait, Waiting,
        absent::{Absent, StartWithout},
        describe_change, force, report_recovery, split_command, unknown_command, view_name,
    },
    input::Command,
    report::{
        ClassicReport, LockReport, RingStatus, circle, fencing_token, got_lock, lost_lock,
        released_lock,
    },
};
use announcements::{Announcements, FileDifference, LockState};
use futures_util::future::{BoxFuture, FutureExt};
use roundelay::{
    Event, ForceError, Guard, LockError, LockName, Loss, Name, Node, View,
    core::{
        bootstrap::{self, StartError},
        tokenring,
    },
};
use roundelay_program::{
    node::{Monitor, Program, maybe},
    output::{PeerState, Printable, join_with_and},
};
use setup::Setup;
use std::{
    collections::BTreeSet,
    ops::ControlFlow,
    time::{Duration, Instant},
};
use tokio::time::timeout;

const HELP: &str = "\
start                create the ring and its token; once, at any one peer
start without p4,p5  the same, if p4 and p5 are absent; they join when they come
lock                 wait for the token and keep it: you have the lock
unlock               release the lock, or stop waiting for it
status               show where the token is and who wants the lock
ring                 show the peers in ring order
force p4,p5          recover without a majority; only if p4, p5 are off for good
help                 show this text
quit                 leave the ring
view: the list of peers, with a new number whenever one joins, leaves or dies; after start without or force, \
the numbers are B1, B2, and so on
fencing token: the number of a grant; it always grows, so a server can refuse a peer that had the lock before";

const HINT: &str = "type start at one peer when all are ready, then lock; help lists the commands";

/// How long an exiting program waits for the release of its lock.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(300);

/// Runs the program until the user ends it.
pub(crate) async fn run(args: Tokenring, mut console: Console) -> anyhow::Result<()> {
    let setup = Setup::ask(&args, &mut console).await?;
    let (node, events, rumors, waiting) = setup.start(&args, &mut console).await?;
    let has_data_dir = args.data_dir.is_some();
    console.hint(HINT).await;
    let mut ring = Ring {
        monitor: Monitor::new(&node, &setup.peers, &console.output)
            .with_group("force")
            .for_peer(has_data_dir),
        without: StartWithout::new("start without", &node, &setup.peers, has_data_dir).await,
        waiting,
        announcements: Announcements::new(&node, rumors, Listing::of(&setup.peers)),
        differences: BTreeSet::new(),
        setup,
        node,
        console,
        absent: Absent::default(),
        starting: None,
        recovery: None,
        lock: Lock::Free,
        fence: (0, String::new()),
        ended: false,
        args,
    };
    let ended = ring.run(events, ring.console.shutdown.clone()).await;
    let ended = ended.and_then(|()| ring.console.input.check_complete());
    ring.leave().await.and(ended)
}

struct Ring {
    console: Console,
    node: Node,
    monitor: Monitor,
    announcements: Announcements,
    /// The file differences that were reported. Each is reported once, however many nodes have it.
    differences: BTreeSet<String>,
    setup: Setup,
    args: Tokenring,
    absent: Absent,
    without: StartWithout,
    waiting: Waiting,
    starting: Option<BoxFuture<'static, Result<View, StartError>>>,
    recovery: Option<Recovery>,
    lock: Lock,
    /// The last fence that this node was granted, and its description for users.
    fence: (u64, String),
    /// Whether the program exits after the remaining commands.
    ended: bool,
}

/// The state of the lock at this node.
enum Lock {
    Free,
    Waiting { grant: BoxFuture<'static, Result<Guard, LockError>>, since: Instant },
    Held(Guard),
}

enum Step {
    OtherFile(FileDifference),
    Started(Result<View, StartError>),
    Recovered(Result<View, ForceError>),
    /// `start` has waited long enough for absent nodes.
    Absent,
    /// The line about the current wait is due.
    Waiting,
    Granted(Result<Guard, LockError>, Instant),
    Lost,
    Command(Command),
}

impl Program for Ring {
    type Step = Step;

    fn monitor(&mut self) -> &mut Monitor {
        &mut self.monitor
    }

    async fn is_done(&mut self) -> bool {
        self.ended && !self.is_pending() && !self.console.input.has_commands()
    }

    async fn next(&mut self) -> Option<Step> {
        let pending = self.is_pending();
        // Grants are shown after the view that they belong to.
        let started = self.monitor.view.is_some() && !self.monitor.is_outside;
        Some(tokio::select! {
            biased;
            difference = self.announcements.next() => Step::OtherFile(difference?),
            result = maybe(&mut self.starting) => Step::Started(result),
            result = maybe(&mut self.recovery) => Step::Recovered(result),
            () = self.absent.due.expired() => Step::Absent,
            step = self.lock.changed(started) => step,
            () = self.waiting.due.expired() => Step::Waiting,
            command = self.console.input.command("quit", pending) => Step::Command(command),
        })
    }

    async fn on_step(&mut self, step: Step) -> ControlFlow<()> {
        self.check_lock().await;
        let output = &self.console.output;
        match step {
            Step::OtherFile((sender, what)) => {
                if self.monitor.view.is_none() && self.differences.insert(what.clone()) {
                    output.line(format!("{sender} has a different file: {what}")).await;
                }
            }
            // The view event reports the start, and `check_lock` has reported the loss.
            Step::Started(Ok(_)) | Step::Lost => {}
            Step::Started(Err(StartError::AlreadyStarted(by))) if self.monitor.is_outside => {
                output.error(format!("the ring was already started, by {by}")).await;
                self.monitor.explain_wait().await;
            }
            Step::Started(Err(error)) => output.error(refusal(&error)).await,
            Step::Recovered(result) => report_recovery(result, output).await,
            Step::Absent => self.on_absent().await,
            Step::Waiting => {
                let wait = self.wait().await;
                self.waiting.show(wait, &self.console).await;
            }
            Step::Granted(grant, since) => self.on_grant(grant, since).await,
            Step::Command(Command::Line(line)) => {
                self.on_command(line.trim()).await;
                self.console.flush().await;
            }
            Step::Command(Command::Invalid(reason)) => {
                output.error(format!("command ignored: {reason}")).await;
            }
            Step::Command(Command::End) if self.args.shared.stay => {}
            Step::Command(Command::End) if self.console.input.is_script() => self.ended = true,
            // At a terminal, Ctrl-D means quit.
            Step::Command(Command::End | Command::Quit { .. }) => return ControlFlow::Break(()),
        }
        ControlFlow::Continue(())
    }

    async fn on_event(&mut self, event: Event) {
        self.check_lock().await;
        match event {
            Event::Peer { peer, name, state } => {
                let state = PeerState::from(state);
                if state == PeerState::Left
                    || (state == PeerState::Down && self.monitor.view.is_none())
                {
                    self.announcements.forget(&name);
                }
                self.monitor.book.note(peer, &name, state, &self.console.output).await;
            }
            Event::Founding(bootstrap::Event::WaitingFor(names)) => self.on_waiting(names).await,
            Event::Lock(tokenring::Event::Token { view, hop, from }) => {
                let from = self.monitor.label(from);
                self.console.output.report(ClassicReport::Token { view, hop, from }).await;
            }
            Event::Lock(tokenring::Event::WaitingFor(peer)) => {
                self.monitor.show_waiting(&[peer]).await;
            }
            Event::Lock(tokenring::Event::Regenerated { .. }) => self.on_regenerated().await,
            Event::View(installed) => self.on_view(&installed.view).await,
            event => self.monitor.show_event(event).await,
        }
    }
}

impl Ring {
    /// Whether a command is pending that a script waits for.
    fn is_pending(&self) -> bool {
        self.starting.is_some()
            || self.recovery.is_some()
            || matches!(self.lock, Lock::Waiting { .. })
    }

    async fn wait(&self) -> Option<Wait> {
        let status = self.node.brief_status().await;
        if let Some(wait) = Wait::of_group(&status, &self.monitor, self.without.command()) {
            return Some(wait);
        }
        if self.monitor.view.is_none() {
            if self.starting.is_none() {
                return Some(Wait::for_event("any one peer to type start"));
            }
            return Some(Wait::for_event("all peers to agree to the start"));
        }
        if let Some(silent) = status.lock.and_then(|lock| lock.waiting_for) {
            return Wait::for_ids(&[silent], &self.monitor, " to respond");
        }

        let Lock::Waiting { .. } = self.lock else { return None };
        let mut holders = self.announcements.nodes_in(LockState::Holds);
        holders.retain(|name| *name != self.setup.name);
        Wait::for_peers(holders, " to release the lock")
            .or_else(|| Some(Wait::for_event("the token to reach this peer")))
    }

    async fn on_command(&mut self, line: &str) {
        if self.monitor.view.is_none()
            && let Some(absent) = self.absent.answer(line)
        {
            return self.on_answer(absent).await;
        }
        let output = &self.console.output;
        match split_command(line) {
            ("", _) => {}
            ("start", "") if self.starting.is_some() => {
                output.error(refusal(&StartError::Starting)).await;
            }
            ("start", "") => {
                let node = self.node.clone();
                self.starting = Some(async move { node.start_group().await }.boxed());
            }
            ("start", rest) if let Some(names) = rest.strip_prefix("without") => {
                match self.without.parse(names, &self.console).await {
                    Ok(names) => self.start_without(names),
                    Err(reason) => output.error(reason).await,
                }
            }
            ("lock", "") => self.on_lock().await,
            ("unlock", "") => self.on_unlock().await,
            ("status", "") => self.on_status().await,
            ("ring", "") => self.on_ring().await,
            ("force", names) => match force(&self.node, &self.console.whole_names(names)) {
                Ok(recovery) => self.recovery = Some(recovery),
                Err(reason) => output.error(reason).await,
            },
            ("help" | "?" | "/help", "") => output.line(HELP).await,
            _ => output.error(unknown_command(line, HELP)).await,
        }
    }

    /// Asks whether to start without the absent nodes.
    async fn on_absent(&mut self) {
        if self.starting.is_some() && self.monitor.view.is_none() {
            let may_start = self.args.data_dir.is_none();
            let label = |name: &str| self.console.output.label(name);
            let question = self.absent.question(&self.setup.peers, may_start, label);
            self.console.hint(&question).await;
        }
    }

    async fn on_answer(&mut self, absent: Vec<Name>) {
        let output = &self.console.output;
        if absent.is_empty() {
            output.note("still waiting for them; the ring starts when they are there").await;
        } else {
            let names = join_with_and(output.labels(&absent));
            output.note(format!("starting without {names}…")).await;
            self.start_without(absent);
        }
    }

    fn start_without(&mut self, absent: Vec<Name>) {
        let node = self.node.clone();
        self.starting = Some(async move { node.start_without(absent).await }.boxed());
    }

    async fn on_lock(&mut self) {
        let output = &self.console.output;
        match &self.lock {
            Lock::Held(guard) => {
                let fence = self.shown_fence(guard.fence());
                let text = format!("you already have the lock ({fence}); unlock releases it");
                output.error(text).await;
            }
            Lock::Waiting { .. } => {
                output.error("you are already waiting for the lock; unlock stops waiting").await;
            }
            Lock::Free => {
                if self.monitor.view.is_some() {
                    output.note("you are waiting for the token; unlock stops waiting").await;
                } else if !self.monitor.is_outside {
                    output.note("waiting for the ring to start; type start at any one peer…").await;
                }
                self.monitor.explain_wait().await;
                self.announcements.announce(LockState::Waits);
                let grant = self.node.lock(LockName::default_lock()).boxed();
                self.lock = Lock::Waiting { grant, since: Instant::now() };
            }
        }
    }

    async fn on_grant(&mut self, grant: Result<Guard, LockError>, since: Instant) {
        self.lock = match grant {
            Ok(guard) => {
                let fence = guard.fence();
                let view = self.node.view().or_else(|| self.monitor.view.clone());
                self.fence = (fence, describe_fence(view.as_ref(), fence));
                let lock = guard.lock().to_string();
                let waited_ms = since.elapsed().as_secs_f64() * 1e3;
                let text = got_lock(&self.shown_fence(fence), waited_ms);
                self.show(LockReport::Acquired { lock, fence, waited_ms }, text).await;
                self.announcements.announce(LockState::Holds);
                Lock::Held(guard)
            }
            Err(error) => {
                self.console.output.error(format!("cannot get the lock: {error}")).await;
                self.announcements.announce(LockState::Idle);
                Lock::Free
            }
        };
    }

    /// Reports a lost lock. Runs first in each step, so that a resumed process reports it at once.
    async fn check_lock(&mut self) {
        if let Lock::Held(guard) = &self.lock
            && !guard.is_valid()
        {
            let loss = guard.lost().now_or_never().unwrap_or(Loss::LeaseEnded);
            let lock = guard.lock().to_string();
            let fence = guard.fence();
            // The guard is dropped after the report.
            let _held = std::mem::replace(&mut self.lock, Lock::Free);
            self.announcements.announce(LockState::Idle);
            let text = lost_lock(&self.shown_fence(fence), describe_loss(loss));
            self.show(LockReport::Lost { lock, fence, reason: loss.to_string() }, text).await;
        }
    }

    async fn on_unlock(&mut self) {
        if !matches!(self.lock, Lock::Free) {
            self.announcements.announce(LockState::Idle);
        }
        let output = &self.console.output;
        match std::mem::replace(&mut self.lock, Lock::Free) {
            Lock::Held(guard) => self.release(guard).await,
            // Dropping the future withdraws the request.
            Lock::Waiting { .. } => output.note("stopped waiting for the lock").await,
            Lock::Free => output.error("you do not have the lock; type lock to request it").await,
        }
    }

    /// Describes a fence for users.
    fn shown_fence(&self, fence: u64) -> String {
        if self.fence.0 == fence { self.fence.1.clone() } else { fencing_token(fence) }
    }

    /// Prints a report as JSON, or this text for people.
    async fn show(&self, report: impl Printable, text: String) {
        let output = &self.console.output;
        if output.is_human() { output.note(text).await } else { output.report(report).await }
    }

    /// Prints the release before performing it, so that no node prints the next grant earlier.
    async fn release(&self, guard: Guard) {
        let lock = guard.lock().to_string();
        let fence = guard.fence();
        self.show(LockReport::Released { lock, fence }, released_lock(&self.shown_fence(fence)))
            .await;
        self.console.output.flush().await;
        guard.release().await;
    }

    /// Reports a regenerated token. Scripts see it as hop 0, even with `--mode rest`.
    async fn on_regenerated(&self) {
        let output = &self.console.output;
        if output.is_human() {
            let text = "the token was lost and has been replaced; the lock is available once the old \
                        grant has expired";
            return output.note(text).await;
        }
        let view = self.monitor.view.as_ref().map_or(0, |view| view.number);
        let from = self.node.name().to_string();
        output.report(ClassicReport::Token { view, hop: 0, from }).await;
    }

    async fn on_waiting(&mut self, names: Vec<Name>) {
        if names != self.absent.names {
            self.monitor.show_waiting(&names.iter().map(Name::id).collect::<Vec<_>>()).await;
        }
        self.absent.update(names);
    }

    async fn on_view(&mut self, view: &View) {
        let change = describe_change(&self.monitor, view);
        let ring = self.console.output.labels(ring_order(view));
        let shown = change.unwrap_or_else(|| format!("the ring is {}", circle(&ring)));
        if let Some(before) = self.monitor.show_view(view, shown).await {
            let gone = before.members.iter().filter(|member| view.position(member.id).is_none());
            gone.for_each(|member| self.announcements.forget(member.name.as_str()));
        } else if view.lease != self.args.lease {
            let text = format!(
                "this ring uses --lease {:?}, from the peer that started it; this peer's --lease {:?} has no effect",
                view.lease, self.args.lease
            );
            self.console.output.line(text).await;
        }
    }

    async fn on_status(&self) {
        let status = self.node.status().await;
        let quorum = status.change.is_none_or(|change| change.quorum);
        let status = status.lock.unwrap_or_default();
        let default = LockName::default_lock();
        let lock = status.locks.iter().find(|lock| lock.lock == default);
        let name = |id| self.monitor.label(id);
        let report = RingStatus {
            started: self.monitor.view.is_some() || self.monitor.is_outside,
            view: self.node.view().map(|view| view.number),
            quorum,
            token: lock.is_some_and(|lock| lock.token),
            fence: match &self.lock {
                Lock::Held(guard) => Some(guard.fence()),
                _ => None,
            },
            waiting: matches!(self.lock, Lock::Waiting { .. }),
            hop: lock.map_or(0, |lock| lock.hops),
            wanted_by: lock.iter().flat_map(|lock| &lock.wanted_by).copied().map(name).collect(),
            passed_to: lock.and_then(|lock| lock.passed_to).map(name),
            waiting_for: status.waiting_for.map(name),
        };
        // The state of the whole ring comes before that of this node.
        if self.monitor.view.is_some() {
            self.console.hint(&self.announcements.describe_lock(&self.console.output)).await;
        }
        let text = report.describe(|fence| self.shown_fence(fence));
        self.show(ClassicReport::RingStatus(report), text).await;
        self.monitor.explain_wait().await;
    }

    async fn on_ring(&self) {
        let started = self.monitor.view.is_some();
        let members = self.monitor.view.as_ref().map_or_else(|| self.setup.members(), ring_order);

        let output = &self.console.output;
        let members = output.labels(members);
        let next = output.label(&self.setup.next);
        output.report(ClassicReport::Ring { members, started, next }).await;
    }

    /// Releases the lock and leaves the ring.
    async fn leave(mut self) -> anyhow::Result<()> {
        self.console.output.hurry();
        (self.starting, self.recovery) = (None, None);
        if let Lock::Held(guard) = std::mem::replace(&mut self.lock, Lock::Free)
            && timeout(RELEASE_TIMEOUT, self.release(guard)).await.is_err()
        {
            tracing::warn!(target: "roundelay::tokenring", "left before the lock was released");
        }
        self.console.context().leave(&self.node).await
    }
}

impl Lock {
    /// Waits for the grant, or for the loss of a lock that is held.
    async fn changed(&mut self, started: bool) -> Step {
        match self {
            Self::Waiting { grant, since } if started => Step::Granted(grant.await, *since),
            Self::Held(guard) => {
                guard.lost().await;
                Step::Lost
            }
            Self::Free | Self::Waiting { .. } => std::future::pending().await,
        }
    }
}

/// The names of a view's members in ring order.
fn ring_order(view: &View) -> Vec<String> {
    view.ring.iter().map(|position| view.members[usize::from(*position)].name.to_string()).collect()
}

/// Describes a fence. After view 1 it is a long number, so its view and grant number are added.
fn describe_fence(view: Option<&View>, fence: u64) -> String {
    match view.map(|view| (view.number, tokenring::grant_number(view, fence))) {
        Some((view @ 2.., Some(number))) => {
            format!("{}, no. {number}: fencing token {fence}", view_name(view))
        }
        _ => fencing_token(fence),
    }
}

/// Tells the user of a peer why the lock is lost.
fn describe_loss(loss: Loss) -> &'static str {
    match loss {
        Loss::LeaseEnded => {
            "the lease expired, because this peer could not reach a majority of the group"
        }
        Loss::Excluded => "the group removed this peer",
        Loss::Elsewhere => "the lock moved to another peer when the group changed",
        Loss::Stopped => "this peer has stopped",
    }
}

/// Explains why `start` was refused, with a remedy.
fn refusal(error: &StartError) -> String {
    match error {
        StartError::Starting => "the ring is already starting; wait for it".into(),
        StartError::AlreadyStarted(by) => {
            format!("the ring was already started, by {by}; nothing to do")
        }
        StartError::GaveWay(to) => format!(
            "{to} started the ring at the same time; its start counts, and there is nothing to do here. \
             If it waits for absent peers, type start without at {to}"
        ),
        StartError::OtherList => {
            "cannot start the ring: the peers have different machines.txt files; \
             list the same names in the same order at every peer, then restart them"
                .into()
        }
        StartError::SharedSuccessor(first, second, next) => format!(
            "cannot start the ring: {first} and {second} both have {next} as their next peer; \
             restart one of them with a different --next"
        ),
        StartError::LeftOut(names) => {
            let names: Vec<&str> = names.iter().map(Name::as_str).collect();
            format!(
                "cannot start the ring: it would leave out {}; restart peers with a different \
                 --next, so that one ring connects all of them",
                names.join(", ")
            )
        }
        StartError::NoGroup => "cannot start the ring: this peer has stopped".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_have_cause_and_remedy() {
        let name = |text| Name::new(text).unwrap();
        let [a, b, c] = ["p1", "p2", "p3"].map(name);
        let shared = refusal(&StartError::SharedSuccessor(a.clone(), b.clone(), c));
        assert!(shared.contains("p1 and p2 both have p3") && shared.contains("--next"));
        let left_out = refusal(&StartError::LeftOut(vec![a, b.clone()]));
        assert!(left_out.contains("leave out p1, p2"));
        assert!(refusal(&StartError::AlreadyStarted(b)).contains("already started, by p2"));
    }
}
