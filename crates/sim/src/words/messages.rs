//! The wording of messages. Each text begins with a keyword for the kind of the message.

use super::{Wording, list, lower, quoted, rumor_text};
use core::fmt::Write as _;
use roundelay_core::{
    bootstrap, change, detector,
    gossip::{self, Content, Inquiry},
    multicast, stack, tokenring,
    view::Ballot,
};

/// Returns the name of the protocol that a message belongs to.
pub(crate) fn protocol(message: &stack::Message) -> &'static str {
    match message {
        stack::Message::Detector(_) => "detector",
        stack::Message::Bootstrap(_) => "bootstrap",
        stack::Message::Change(_) | stack::Message::Roles(_) => "change",
        stack::Message::Lock(_)
        | stack::Message::Jobs(_)
        | stack::Message::Scheduler(_)
        | stack::Message::Holds(_)
        | stack::Message::Holders(_) => "lock",
        stack::Message::Order(_) | stack::Message::OrderBlock(_) => "order",
        stack::Message::Gossip(_) | stack::Message::Values(_) => "gossip",
        _ => "other",
    }
}

/// Returns the keyword of a described message.
pub(crate) fn kind(text: &str) -> &str {
    text.split([' ', ':', ',']).next().unwrap_or_default()
}

impl Wording<'_> {
    /// Describes a message.
    pub(crate) fn message(self, message: &stack::Message) -> String {
        match message {
            stack::Message::Detector(detector::Message::Heartbeat(_)) => "heartbeat".into(),
            stack::Message::Detector(detector::Message::Goodbye) => "goodbye".into(),
            stack::Message::Bootstrap(message) => self.bootstrap_message(message),
            stack::Message::Change(message) => self.change_message(message),
            stack::Message::Lock(message) => self.lock_message(message),
            stack::Message::Jobs(message) => super::jobs::message(message),
            stack::Message::Scheduler(message) => super::scheduler::message(message),
            stack::Message::Holds(message) => super::holds::message(message),
            stack::Message::Roles(message) => super::roles::message(message),
            stack::Message::Holders(_) => "holders".into(),
            stack::Message::Order(message) => self.order_message(message),
            stack::Message::OrderBlock(block) => {
                super::first_of(block.clone().into_messages().map(|it| self.order_message(&it)))
            }
            stack::Message::Gossip(message) => self.gossip_message(message),
            stack::Message::Values(_) => "values".into(),
            other => format!("{other:?}"),
        }
    }

    fn bootstrap_message(self, message: &bootstrap::Message) -> String {
        use bootstrap::Message as M;
        match message {
            M::Walk { start, path, .. } | M::WalkWithout { start, path, .. } => {
                let visited = self.positions(path.iter().map(|step| step.position));
                format!("walk of {}, visited {visited}", self.names.position(start.index))
            }
            M::Refuse { reason, .. } => format!("refuse: {}", self.refused_start(reason)),
            M::Withdraw { .. } => "withdraw".into(),
            M::Ask { .. } => "ask".into(),
            M::Announce { view, founder, .. } => {
                let (founder, members) = (self.names.position(*founder), &view.members);
                let members = self.nodes(members.iter().map(|member| member.id));
                format!("announce view {} of {founder}: {members}", view.number)
            }
            M::Active { answer: true, .. } => "active, are you?".into(),
            M::Active { answer: false, .. } => "active".into(),
        }
    }

    fn refused_start(self, reason: &bootstrap::Refusal) -> String {
        use bootstrap::Refusal as R;
        let name = |position: u16| self.names.position(position);
        match reason {
            R::AlreadyStarted { by } => format!("{} has already started the group", name(*by)),
            R::GaveWay { to } => format!("{} takes precedence", name(*to)),
            R::OtherList => "a different list of members".into(),
            R::Forgotten => "forgotten".into(),
            R::SharedSuccessor { first, second, next } => {
                format!("{} and {} both have {} as next", name(*first), name(*second), name(*next))
            }
            R::LeftOut(left_out) => {
                format!("the ring leaves out {}", self.positions(left_out.iter().copied()))
            }
        }
    }

    fn change_message(self, message: &change::Message) -> String {
        use change::Body as B;
        let view = message.view;
        let ballot =
            |ballot: &Ballot| format!("{} of {}", ballot.round, self.member(view, ballot.by));
        match &message.body {
            B::Beat { hears, wedged, .. } => {
                let state = if wedged.is_some() { "wedged " } else { "" };
                format!("beat: {state}in view {view}, reaches members {hears:b}")
            }
            B::Claim(claim) => {
                format!("claim: {:?} in view {view}", claim.condition).to_lowercase()
            }
            B::Prepare { ballot: this } => format!("prepare {}", ballot(this)),
            B::Promise { ballot: this, accepted: None, .. } => format!("promise {}", ballot(this)),
            B::Promise { ballot: this, accepted: Some(before), .. } => {
                let value = self.view(&before.1.view);
                format!("promise {}, accepted {}: {value}", ballot(this), ballot(&before.0))
            }
            B::Refuse { promised } => format!("refuse: promised {}", ballot(promised)),
            B::Accept { ballot: this, value } => {
                format!("accept {}: {}", ballot(this), self.view(&value.view))
            }
            B::Accepted { ballot: this } => format!("accepted {}", ballot(this)),
            B::Decided { value } => {
                let loss = if value.loss { ", messages may be lost" } else { "" };
                format!("decided: {}{loss}", self.view(&value.view))
            }
            B::Ask => format!("ask what follows view {view}"),
            B::Join { .. } => "join".into(),
            B::JoinRefused { reason } => format!("join-refused: {}", self.refused_join(reason)),
            B::Leave => "leave".into(),
        }
    }

    pub(super) fn refused_join(self, reason: &change::JoinRefusal) -> String {
        match reason {
            change::JoinRefusal::Unheard { of, by } => {
                format!("{} cannot reach {}", self.names.name(*by), self.names.name(*of))
            }
            reason => lower(reason),
        }
    }

    fn lock_message(self, message: &tokenring::Message) -> String {
        use tokenring::Body as B;
        let member = |position: u16| self.member(message.view, position);
        match &message.body {
            B::Pass { number, lock, token } => {
                let mut text = format!("pass {number}: token of {lock}, ");
                if token.hops > 0 {
                    let _ = write!(text, "hop {}, ", token.hops);
                }
                let _ = write!(text, "last fence {}", token.sequence);
                for taken in &token.taken {
                    let _ = write!(text, ", permit at {}", member(taken.at));
                }
                let waiting =
                    (0..token.wanted.len()).filter(|p| token.wanted[*p] > token.served[*p]);
                let waiting: Vec<String> = waiting.map(|p| member(p as u16)).collect();
                if !waiting.is_empty() {
                    let _ = write!(text, ", wanted by {}", list(waiting, " "));
                }
                text
            }
            B::PassAck(received) => format!("ack of passes up to {}", received.up_to),
            B::Request { lock, requester, number, .. } => {
                format!("request {number} of {} for {lock}", member(*requester))
            }
            B::Recorded { lock, number } => format!("recorded: request {number} for {lock}"),
            B::Try { lock, requester, number, .. } => {
                format!("try {number} of {} for {lock}", member(*requester))
            }
            B::Busy { lock, number } => format!("busy: {lock}, answers try {number}"),
            B::Recall { lock, fence } => format!("recall: {lock}, up to fence {fence}"),
            B::Returned { lock, fence, slots } if slots.is_empty() => {
                format!("returned: {lock}, up to fence {fence}")
            }
            B::Returned { lock, fence, .. } => format!("not returned yet: {lock}, fence {fence}"),
            B::Stamp { .. } => "stamp".into(),
        }
    }

    fn gossip_message(self, message: &gossip::Message) -> String {
        use gossip::Message as M;
        match message {
            M::Neighbor { answer, .. } => {
                format!("neighbor{}", if *answer { ", please confirm" } else { "" })
            }
            M::Rumor(rumor) => self.rumor(rumor),
            M::Delegated { level, rumor } => {
                format!("{}, delegated at level {level}", self.rumor(rumor))
            }
            M::Members { members, .. } => {
                let member =
                    |member: &gossip::Member| format!("{} {}", member.name, lower(&member.state));
                format!("members: {}", list(members.iter().map(member), ", "))
            }
            M::Table { rumors, .. } => {
                format!("hash of all members{}", if rumors.is_some() { " and rumors" } else { "" })
            }
            M::Ping { member, .. } => format!("ping {}", self.names.name(*member)),
            M::Ack { member, .. } => format!("alive: {}", self.names.name(*member)),
            M::Parts { what, parts, .. } => {
                format!("hashes of {} parts of its {}", parts.len(), lower(what))
            }
            M::WhoHeard { inquiry: Inquiry { origin, sequence, .. }, .. } => {
                format!("track rumor {sequence} of {}", self.origin(*origin))
            }
            M::Hearers { inquiry: Inquiry { origin, sequence, .. }, nodes } => {
                let nodes = self.nodes(nodes.iter().copied());
                format!("received: rumor {sequence} of {}, by {nodes}", self.origin(*origin))
            }
            M::Prune => "prune: already received".into(),
            M::Graft => "graft: send rumors again".into(),
            M::Known { origin, sequence } => {
                format!("known: rumor {sequence} of {}", self.origin(*origin))
            }
            M::Hash(_) => "hash of all rumors".into(),
            M::Digest { have, answer: true } => format!("{}; asks for yours", self.digest(have)),
            M::Difference(have) if have.is_empty() => "difference: none".into(),
            M::Digest { have, .. } | M::Difference(have) => self.digest(have),
            M::WantReceipt(have) => format!("want a receipt for {}", self.origin(have.origin)),
            M::Receipt(have) => {
                format!("receipt: {} below {}", self.origin(have.origin), have.up_to)
            }
            M::Want { ranges, .. } => format!("want {}", self.ranges(ranges)),
            M::Rumors { origin, first, said } => {
                format!("{} rumors of {}, from {first} on", said.len(), self.origin(*origin))
            }
            M::Forgotten(ranges) => format!("forgotten: {}", self.ranges(ranges)),
        }
    }

    fn rumor(self, rumor: &gossip::Rumor) -> String {
        let (sequence, origin) = (rumor.sequence, self.origin(rumor.origin));
        match &rumor.content {
            Content::Record { .. } => format!("record of {origin}"),
            Content::User { topic, payload } => {
                format!("rumor {sequence} of {origin}: {}", rumor_text(topic, payload))
            }
            Content::Piece { index, count, payload, .. } => {
                let (chunk, text) = (index + 1, quoted(payload));
                format!("rumor {sequence} of {origin}, chunk {chunk} of {count}: {text}")
            }
        }
    }

    fn digest(self, have: &[gossip::Have]) -> String {
        if have.is_empty() {
            return "digest: has nothing".into();
        }

        let have = have.iter().map(|it| format!("{} below {}", self.origin(it.origin), it.up_to));
        format!("digest: has {}", list(have, ", "))
    }

    fn ranges(self, ranges: &[gossip::Range]) -> String {
        let range = |range: &gossip::Range| {
            format!("{} to {} of {}", range.first, range.last, self.origin(range.origin))
        };
        list(ranges.iter().map(range), ", ")
    }

    fn order_message(self, message: &multicast::Message) -> String {
        use multicast::Body as B;
        let member = |position: u16| self.member(message.view, position);
        match &message.body {
            B::Data { sequence, time, index, count, payload, .. } => {
                let chunk = (*count > 1).then(|| format!(", chunk {} of {count}", index + 1));
                let (chunk, text) = (chunk.unwrap_or_default(), quoted(payload));
                format!("data {sequence}, time {time}{chunk}: {text}")
            }
            B::Clock { time, after, received, .. } => {
                format!("clock {time}, last data {after}, received {received:?}")
            }
            B::Clocks { time, after, received } => {
                format!("clocks of all {time}, last data {after:?}, received {received:?}")
            }
            B::Lead { time, after } => format!("lead {time}, last data {after}"),
            B::Want { from, to } if from > to => "want your clock".into(),
            B::Want { from, to } => format!("want data {from} to {to}"),
            B::Fetch { sender, from, to } => {
                format!("fetch data {from} to {to} of {}", member(*sender))
            }
            B::Fetched { sender, sequence, .. } => {
                format!("fetched data {sequence} of {}", member(*sender))
            }
            B::Learn { from } => format!("catch-up from position {from}"),
            B::Lesson { deliveries, position, .. } => {
                let count = deliveries.len();
                format!("catch-up-chunk with {count} messages, up to position {position}")
            }
            B::Load { offset, .. } => format!("load a snapshot from byte {offset}"),
            B::Loaded { snapshot: 0, .. } => "loaded nothing: there is no snapshot".into(),
            B::Loaded { position, offset, bytes, .. } => {
                let size = bytes.len();
                format!(
                    "loaded {size} B of the snapshot at position {position}, from byte {offset}"
                )
            }
        }
    }
}
