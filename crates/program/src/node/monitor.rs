//! Shows the peers, views and problems of a node, in the same way for all programs.

use super::{
    fleet::Fleet,
    peers::{PeerBook, member_names},
    storage,
    timer::Timer,
};
use crate::{
    files::Peers,
    output::{Output, QuorumState, Report},
};
use roundelay::{
    Event, FailedLink, JoinRefusal, Name, Node, NodeId, View,
    core::{
        bootstrap::{self, Kin},
        change,
        view::MEMBERS_MAX,
    },
};
use roundelay_client::api::{
    majority::{Standing, Voters, standing},
    v1,
};
use std::{future::pending, time::Duration};

/// How long peers may be absent before they are reported.
const ABSENCE_NOTICE: Duration = Duration::from_secs(1);
/// How long a new node looks for an existing group before it shows its peers.
const FIRST_VIEW_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the node waits for its first view once it has found a group.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a restarted node waits before it suggests `force`. Its data may be an old copy, and it
/// takes some seconds to learn that the group has moved on.
const ADVICE_DELAY: Duration = Duration::from_secs(10);

/// Why a node that is not a member has to wait, and what to do if that lasts.
const NOT_ADMITTED: &str = "still not in the group: joining needs a majority of its members. If most of \
    them were restarted without their data, go to a machine that kept running: it shows the \
    `force` command to type there";

/// The same for a peer of a classic program.
const PEER_NOT_ADMITTED: &str = "still not in the group: joining needs a majority of its peers. If most of \
    them were restarted, go to a peer that kept running: it shows the `force` command to type there";

/// The lines for a change of the role.
const OBSERVES: &str =
    "this agent is an observer: its clients use a member, until the group needs its vote";
const PROMOTED: &str = "this agent is a member now, because the group needs its vote";

/// Reports the events of a node, and remembers what it has shown.
#[derive(Debug)]
pub struct Monitor {
    /// The peers of the node.
    pub book: PeerBook,
    /// The last view that was shown.
    pub view: Option<View>,
    /// Expires when absent peers should be reported. It stops once the node has found a group.
    pub absence_timer: Timer,
    /// Expires when the peers should be shown, although there is no view yet.
    pub first_view: Timer,
    /// Expires when a restarted node without a quorum should suggest `force`.
    pub(super) advice_timer: Timer,
    /// Whether the group runs without this node.
    pub is_outside: bool,
    /// Whether the node observed when its role was last shown.
    observes: bool,
    /// Set if the node has links to only some of the nodes that it knows.
    fleet: Option<Fleet>,
    node: Node,
    output: Output,
    /// The command of this program for recovery without quorum.
    force: &'static str,
    audience: Audience,
}

/// The kind of program whose user reads the advice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Audience {
    Agent,
    PeerWithDataDir,
    Peer,
}

impl Audience {
    /// What the user calls a participant of the group.
    fn member(self) -> &'static str {
        if self == Self::Agent { "member" } else { "peer" }
    }
}

impl Monitor {
    /// Creates the monitor of a node without a group.
    pub fn new(node: &Node, peers: &Peers, output: &Output) -> Self {
        Self {
            book: PeerBook::new(peers, node.name().as_str()),
            view: None,
            absence_timer: Timer::after(ABSENCE_NOTICE),
            first_view: Timer::default(),
            advice_timer: Timer::default(),
            is_outside: false,
            observes: false,
            fleet: None,
            node: node.clone(),
            output: output.clone(),
            force: "",
            audience: Audience::Agent,
        }
    }

    /// Shows the first view before the peers. `force` is the command for recovery without quorum.
    #[must_use]
    pub fn with_group(self, force: &'static str) -> Self {
        Self {
            book: self.book.holding(),
            first_view: Timer::after(FIRST_VIEW_TIMEOUT),
            force,
            ..self
        }
    }

    /// Gives the advice that applies to a peer of a classic program.
    #[must_use]
    pub fn for_peer(self, has_data_dir: bool) -> Self {
        let audience = if has_data_dir { Audience::PeerWithDataDir } else { Audience::Peer };
        Self { audience, ..self }
    }

    /// Shows the role of the node, and takes the state of observers from gossip. `peers` may create the group.
    #[must_use]
    pub fn in_fleet(self, peers: &Peers) -> Self {
        Self { fleet: Some(Fleet::new(&self.node, peers)), ..self }
    }

    /// Stops showing single peers that come or are absent, because the program reports on the whole fleet.
    pub fn expect_large_fleet(&mut self) {
        self.absence_timer.stop();
        if let Some(fleet) = &mut self.fleet {
            fleet.is_large = true;
        }
    }

    /// Gives a new peer time to connect before it is reported as absent.
    pub fn expect_peer(&mut self) {
        self.absence_timer = Timer::after(ABSENCE_NOTICE);
    }

    /// The name of a node.
    pub fn name(&self, id: NodeId) -> String {
        self.book.name(id, &self.node)
    }

    /// The name of a node, as a message should show it.
    pub fn label(&self, id: NodeId) -> String {
        self.output.label(&self.name(id))
    }

    /// The output on which the events are shown.
    pub fn output(&self) -> &Output {
        &self.output
    }

    /// Shows an event, if it is one that all programs show.
    pub async fn show_event(&mut self, event: Event) {
        let Self { book, fleet, node, output, .. } = self;
        match event {
            Event::Peer { name, state, .. } if let Some(fleet) = fleet => {
                fleet.on_link(&name, state.into(), book, output).await;
            }
            Event::Peer { peer, name, state } => book.note(peer, &name, state.into(), output).await,
            // The line about the role says why.
            Event::Out { .. } if node.observes() => self.forget_view(),
            Event::Out { left: false, .. } if self.view.is_some() => {
                let noun = if self.audience == Audience::Agent { "machine" } else { "peer" };
                let text = format!("the others removed this {noun} from the group; rejoining…");
                self.show_outside(&text).await;
            }
            Event::Out { left: false, .. } => {
                self.show_outside("the group is already running; joining…").await;
                if storage::exclusion(&self.node).await.is_some() {
                    self.on_no_view().await;
                }
            }
            // A volunteer that is refused keeps working as an observer.
            Event::JoinRefused(JoinRefusal::Full) if node.observes() => {}
            Event::JoinRefused(JoinRefusal::Unheard { of, by })
                if of == by && self.audience != Audience::Agent =>
            {
                output.error("the group has not removed the previous process of this peer yet; trying again…").await;
            }
            Event::JoinRefused(reason) => {
                output.error(join_refused_text(reason, node, book, self.audience)).await;
            }
            Event::Quorum { regained } => {
                let change = node.brief_status().await.change.unwrap_or_default();
                self.on_quorum(regained, &change).await;
            }
            Event::Founding(bootstrap::Event::OtherGroup { peer, .. })
                if self.audience == Audience::Peer =>
            {
                let peer = book.name(peer, node);
                let remedy = "if both groups are still there after a minute, stop all peers of one, and start them again";
                output.error(format!("{peer} belongs to a different group; {remedy}")).await;
            }
            Event::Founding(bootstrap::Event::OtherGroup { peer, its, own, kin }) => {
                let peer = book.name(peer, node);
                output.error(other_group_text(&peer, its, own, kin, self.audience)).await;
            }
            Event::Link(text) => output.line(text).await,
            Event::RecordingEnded(why) => output.error(why).await,
            Event::Missed(count) => {
                output.error(format!("{count} events are not shown: they came too fast")).await;
            }
            _ => {}
        }
    }

    /// Shows why the group runs without this node, and allows time for joining it.
    pub async fn show_outside(&mut self, text: &str) {
        self.output.note(text).await;

        self.is_outside = true;
        self.advice_timer.stop();
        self.absence_timer.stop();
        if self.first_view.is_running() {
            self.first_view = Timer::after(JOIN_TIMEOUT);
        }
    }

    /// The difference between the last view and this one, or `None` if it is the first.
    pub fn describe_change(&self, view: &View) -> Option<String> {
        self.view.as_ref().map(|before| self.book.describe_change(before, view, &self.output))
    }

    /// Shows a view, which people read as `shown`, and returns the previous one.
    pub async fn show_view(&mut self, view: &View, shown: String) -> Option<View> {
        let number = view.number;
        let members = member_names(view);
        self.output.report(Report::View { number, members, shown }).await;
        if let Some(sentence) = self.new_tolerance(view) {
            self.output.note(sentence).await;
        }
        if self.view.is_none()
            && self.audience == Audience::Agent
            && let Some(warning) = storage::weakness(&self.node)
        {
            self.output.stderr_line(warning).await;
        }

        self.is_outside = false;
        self.advice_timer.stop();
        self.absence_timer.stop();
        self.first_view.stop();

        self.book.release(&self.output).await;
        self.view.replace(view.clone())
    }

    /// Says which failures the group of an agent survives, if it has shrunk, or if its witness may have changed.
    fn new_tolerance(&self, view: &View) -> Option<String> {
        let before = self.view.as_ref().filter(|_| self.audience == Audience::Agent)?;
        let plan = self.node.plan().filter(|plan| plan.view == view.number)?;
        if view.len() >= before.len() && (before.len(), view.len()) != (2, 2) {
            return None;
        }

        let members = view.members.iter().map(|member| &member.name);
        let witness = plan.absent.witness().map(|voter| &voter.name);
        // A witness that has just left the view may be stopping, so the words must be true either way.
        let Standing { tolerance, .. } = standing_without(&[], members, witness);
        v1::Majority { tolerance, ..<_>::default() }.sentence()
    }

    /// Shows that the node waits for these peers. The classic programs have a line of their own for people.
    pub async fn show_waiting(&self, peers: &[NodeId]) {
        if self.audience == Audience::Agent || !self.output.is_human() {
            self.output.report(self.book.waiting(peers, &self.node)).await;
        }
    }

    /// Shows people why locks and messages wait and what to do, if the group is the cause.
    pub async fn explain_wait(&self) {
        if self.is_outside {
            self.output.note(self.not_admitted()).await;
        } else if self.view.is_some() {
            self.advise().await;
        }
    }

    fn not_admitted(&self) -> &'static str {
        if self.audience == Audience::Agent { NOT_ADMITTED } else { PEER_NOT_ADMITTED }
    }

    /// Shows people what to do if no majority is reachable.
    pub(super) async fn advise(&self) {
        if self.output.is_human()
            && let Some(change) =
                self.node.brief_status().await.change.filter(|change| !change.quorum)
        {
            self.show_quorum(false, &change.unheard).await;
        }
    }

    async fn on_quorum(&mut self, regained: bool, change: &change::Status) {
        if change.mute && !regained {
            self.advice_timer = Timer::after(ADVICE_DELAY);
            // Without names, the report contains no advice.
            self.show_quorum(false, &[]).await;
        } else {
            self.show_quorum(regained, &change.unheard).await;
        }
    }

    /// Shows whether a majority is reachable, and which members are not.
    async fn show_quorum(&self, regained: bool, unreachable: &[NodeId]) {
        let state = if regained { QuorumState::Regained } else { QuorumState::Lost };
        let mut unheard: Vec<String> = unreachable.iter().map(|id| self.name(*id)).collect();

        let mut needs = None;
        if !regained
            && !unheard.is_empty()
            && let Some(last) = self.node.last_view().await
        {
            let members = last.members.iter().map(|(name, _)| name);
            let silent_witness = last.witness.iter().filter(|name| !self.book.is_up(name.id()));
            let absent = unheard.iter().map(String::as_str).chain(silent_witness.map(Name::as_str));

            let absent: Vec<&str> = absent.collect();
            let standing = standing_without(&absent, members, last.witness.as_ref());
            if standing.needs.is_some() {
                (unheard, needs) = (standing.absent, standing.needs);
            }
        }

        let names: Vec<Name> = unheard.iter().filter_map(|name| Name::new(name).ok()).collect();

        let force = if refusing_link(&self.node, &names).is_some() { "" } else { self.force };
        let unheard = self.output.labels(unheard);
        let advises_force = !regained && !unheard.is_empty() && !force.is_empty();
        if advises_force && self.audience == Audience::Peer && self.output.is_human() {
            return self.output.note(lost_peers_text(&unheard, force)).await;
        }

        self.output.report(Report::Quorum { state, unheard, needs, force }).await;
    }

    /// Looks at an event before the program handles it.
    pub(super) async fn note_event(&mut self, event: &Event) {
        if let (Event::Member { name, state, .. }, Some(fleet)) = (event, &mut self.fleet) {
            fleet.on_member(name, *state, &mut self.book, &self.output).await;
        }
    }

    /// Returns a future that waits until the role of the node is not the one that was last shown.
    pub(super) fn role_change(&self) -> impl Future<Output = ()> + use<> {
        let node = self.fleet.as_ref().map(|_| self.node.clone());
        let next = !self.observes;

        async move {
            match node {
                Some(node) => node.wait_role(next).await,
                None => pending().await,
            }
        }
    }

    /// Shows that the node begins to observe, or has become a member.
    pub(super) async fn on_role_change(&mut self) {
        self.observes = !self.observes;
        if !self.observes {
            return self.output.line(PROMOTED).await;
        }

        if self.node.view().is_none() {
            self.forget_view();
        }
        // A node without a group always observes, so that is no news.
        if self.node.brief_status().await.founding.is_some() && !self.show_exclusion().await {
            self.output.line(OBSERVES).await;
        }
    }

    /// Shows that this node stores too little for a place, and returns whether that is so.
    async fn show_exclusion(&self) -> bool {
        let Some(why) = storage::exclusion(&self.node).await else { return false };
        self.output.stderr_line(format!("warning: {why}")).await;
        true
    }

    /// Returns a copy of the timer for [`Monitor::check_fleet`].
    pub(super) fn fleet_timer(&self) -> Timer {
        self.fleet.as_ref().map_or_default(|fleet| fleet.timer.clone())
    }

    /// Shows the observers that are down.
    pub(super) async fn check_fleet(&mut self) {
        if let Some(fleet) = &mut self.fleet {
            fleet.check(&mut self.book, &self.output).await;
        }
    }

    /// Stops waiting for a view, because the node observes.
    fn forget_view(&mut self) {
        self.view = None;
        self.is_outside = false;
        self.book.leave_view();

        self.advice_timer.stop();
        self.absence_timer.stop();
        self.first_view.stop();
    }

    /// Shows the peers, because no view has arrived in time.
    pub(super) async fn on_no_view(&mut self) {
        self.first_view.stop();
        self.book.release(&self.output).await;
        if self.is_outside && !self.show_exclusion().await {
            self.output.line(self.not_admitted()).await;
        }
    }
}

/// The first of these nodes that refuses our connections, as with a wrong key, and so is alive.
pub fn refusing_link(node: &Node, dead: &[Name]) -> Option<FailedLink> {
    let is_dead = |peer: &str| dead.iter().any(|name| name.as_str() == peer);
    let links = node.failed_links().into_iter();
    links.filter(|link| link.is_refused).find(|link| link.peer.as_deref().is_some_and(is_dead))
}

/// Says how the majority stands without these machines. A running witness adds nothing: with its vote, the node would
/// not have lost its majority.
fn standing_without<'a>(
    absent: &[&'a str],
    members: impl Iterator<Item = &'a Name>,
    witness: Option<&'a Name>,
) -> Standing {
    let members: Vec<&str> = members.map(Name::as_str).collect();

    standing(&Voters {
        first: members.first().copied(),
        members,
        witness: witness.map(Name::as_str),
        absent: absent.into(),
        witness_fails: true,
    })
}

/// Why the group refuses this node, and what to do.
fn join_refused_text(
    reason: JoinRefusal,
    node: &Node,
    book: &PeerBook,
    audience: Audience,
) -> String {
    let member = audience.member();

    match reason {
        JoinRefusal::NameTaken => {
            name_taken_text(node.name().as_str(), book.own_address.as_deref(), member)
        }
        JoinRefusal::Unheard { of, by } if of == by => {
            "the group has not removed the previous process of this machine yet; if this lasts, run `roundelay doctor` on a member".into()
        }
        JoinRefusal::Unheard { of, by } => {
            unreachable_text(&book.name(of, node), &book.name(by, node), member)
        }
        JoinRefusal::Full => format!(
            "the group is full: it has {MEMBERS_MAX} {member}s, and this machine waits until one leaves. To use the group \
             without a vote, start an agent with --observer"
        ),
    }
}

/// The advice for peers that remember nothing, so that restarting them does not restore the majority.
fn lost_peers_text(unheard: &[String], force: &str) -> String {
    format!(
        "no majority without {}, so this peer waits. Only if their programs have ended or were restarted: `{force} {}`",
        unheard.join(", "),
        unheard.join(",")
    )
}

fn name_taken_text(name: &str, address: Option<&str>, member: &str) -> String {
    let address = address.map_or_else(String::new, |address| format!(" at {address}"));
    format!(
        "the group already has a {member} {name}{address}; stop that one, or start this one under \
         another name from the file"
    )
}

fn unreachable_text(of: &str, by: &str, member: &str) -> String {
    format!(
        "{by} cannot reach {of}, and every {member} must reach every other; make sure that each of the \
         two can connect to the address of the other"
    )
}

fn other_group_text(peer: &str, its: u64, own: u64, kin: Kin, audience: Audience) -> String {
    let member = audience.member();
    let groups =
        format!("{peer} belongs to a different group ({its:016x}) than this machine ({own:016x})");
    let wait = "one of them gives way by itself. Only if both are still there after a minute:";
    match kin {
        Kin::Newer => format!(
            "{groups}, which `force` created without this machine; {wait} to keep the group of {peer}, stop \
             this process, move its data directory away, and start it again"
        ),
        Kin::Older => format!(
            "{groups}, which `force` created without {peer}; {wait} to keep the group of this machine, stop \
             {peer}, move its data directory away, and start it again"
        ),
        Kin::Apart => format!(
            "{groups}; if both are still there after a minute, choose the group to keep, stop every {member} of the \
             other one, move their data directories away, and start them again"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn restarted_node_delays_advice_to_force() {
        let node = Node::builder("p1").listen("127.0.0.1:0").start().await.unwrap();
        let peers = Peers::parse("p1 a\np2 b").unwrap();
        let (output, printed) = Output::captured();
        let mut monitor = Monitor::new(&node, &peers, &output).with_group("force");

        for mute in [false, true] {
            let unheard = vec![NodeId::from_name("p2")];
            monitor.on_quorum(false, &change::Status { mute, unheard, ..<_>::default() }).await;
            output.flush().await;
            assert_eq!(printed.try_recv().unwrap().ends_with("`force p2`"), !mute);
            assert_eq!(monitor.advice_timer.is_running(), mute);
        }
    }

    #[test]
    fn other_group_text_has_remedy() {
        let text = |kin| other_group_text("p4", 0xab, 0xcd, kin, Audience::Agent);
        let both = "p4 belongs to a different group (00000000000000ab) than this machine (00000000000000cd)";
        assert!([Kin::Newer, Kin::Older, Kin::Apart].map(text).iter().all(|t| t.starts_with(both)));

        let remedy = "stop this process, move its data directory away, and start it again";
        assert!(text(Kin::Newer).ends_with(remedy));
        assert!(text(Kin::Older).contains("to keep the group of this machine, stop p4"));
    }

    #[test]
    fn join_refusal_names_the_node() {
        let taken = name_taken_text("p3", Some("10.0.0.4:7001"), "member");
        assert!(taken.contains("a member p3") && taken.contains("at 10.0.0.4:7001"), "{taken}");
        assert!(unreachable_text("p4", "p2", "member").starts_with("p2 cannot reach p4"));
    }
}
