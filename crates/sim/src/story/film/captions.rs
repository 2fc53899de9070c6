//! Describes a step in one sentence for each protocol: what the member has received, done and sent.

use super::{
    Caption, Film, Flight, Kind, State, enumerate,
    flights::{Traffic, Transfer},
    folding::Subject,
    millis,
};
use crate::{
    Step,
    story::{Script, Topic},
    words::quoted,
};
use roundelay_core::{
    change, gossip, multicast,
    protocol::Input,
    stack::{Command, Event, Stack},
    tokenring::{self, Access, LockName, Loss},
};

const TOPICS: [Topic; 4] = [Topic::Group, Topic::Lock, Topic::Order, Topic::Gossip];

/// The part of a sentence that follows the name of the member, such as "gets the lock".
type Predicate = (Topic, String);

pub(super) struct Narrator<'a> {
    pub(super) script: &'a Script,
    pub(super) film: &'a Film,
    pub(super) step: &'a Step<'a, Stack>,
    pub(super) member: usize,
    pub(super) traffic: &'a Traffic,
    pub(super) before: &'a State,
    pub(super) after: &'a State,
}

impl Narrator<'_> {
    pub(super) fn captions(&self) -> Vec<(Topic, Subject, String)> {
        let command = self.command();
        let creation = self.creation();
        let events: Vec<Predicate> = self.step.events().filter_map(|it| self.event(it)).collect();
        let deliveries = self.deliveries();

        let results = command.iter().chain(&creation).chain(&events).chain(&deliveries);
        let eventful: Vec<Topic> = results.map(|(topic, _)| *topic).collect();

        let is_told = |it: &Transfer| !(it.is_repeated && it.flight.is_lost_from_start());
        let sent = self.broadcasts(is_told, |_, _| true);

        let mut predicates: Vec<Predicate> = Vec::new();
        predicates.extend(command);
        predicates.extend(self.traffic.arrived.as_ref().and_then(|arrived| self.arrival(arrived)));
        predicates.extend(creation);
        predicates.extend(events);
        predicates.extend(self.lease());
        predicates.extend(deliveries);
        predicates.extend(self.jump());
        predicates.extend(sent.into_iter().map(|(first, to)| self.sending(first, &to)));

        let sentence = |topic| {
            let predicates: Vec<String> = predicates
                .iter()
                .filter(|predicate| predicate.0 == topic)
                .map(|predicate| predicate.1.clone())
                .collect();
            let name = &self.film.members[self.member];
            let subject = if eventful.contains(&topic) { Subject::Event } else { Subject::Traffic };
            (!predicates.is_empty())
                .then(|| (topic, subject, format!("{name} {}.", enumerate(predicates))))
        };
        TOPICS.into_iter().filter_map(sentence).collect()
    }

    /// Describes the future losses of the step's messages. Repetitions and control messages that are sent against
    /// a wall are not worth a sentence.
    pub(super) fn losses(&self) -> Vec<Caption> {
        let is_news = |Transfer { flight, is_repeated }: &Transfer| {
            let is_routine = *is_repeated || flight.kind == Kind::Control;
            !(is_routine && flight.is_lost_from_start())
        };

        let caption = |(Transfer { flight, .. }, to): (&Transfer, String)| {
            let at = flight.loss?.at;
            let text = loss(self.film, flight, "lost", &to);
            Some(Caption { at, topic: flight.topic, text, since: None, subject: Subject::Event })
        };
        self.broadcasts(is_news, |a, b| a.loss == b.loss).into_iter().filter_map(caption).collect()
    }

    /// Returns each distinct message that was sent, with the names of its receivers.
    fn broadcasts(
        &self,
        is_wanted: impl Fn(&Transfer) -> bool,
        belong_together: impl Fn(&Flight, &Flight) -> bool,
    ) -> Vec<(&Transfer, String)> {
        let mut all: Vec<(&Transfer, Vec<usize>)> = Vec::new();
        for sent in self.traffic.sent.iter().filter(|sent| is_wanted(sent)) {
            let is_same = |other: &Flight| {
                (other.topic, &other.label) == (sent.flight.topic, &sent.flight.label)
                    && belong_together(other, &sent.flight)
            };
            match all.iter_mut().find(|(first, _)| is_same(&first.flight)) {
                Some((_, receivers)) => receivers.push(sent.flight.to),
                None => all.push((sent, vec![sent.flight.to])),
            }
        }

        let names = |mut receivers: Vec<usize>| {
            receivers.sort_unstable();
            receivers.dedup();
            self.film.names(receivers)
        };
        all.into_iter().map(|(first, receivers)| (first, names(receivers))).collect()
    }

    fn command(&self) -> Option<Predicate> {
        let Input::Command(command) = &self.step.input else { return None };
        Some(match command {
            Command::Start => (Topic::Group, "starts the group".into()),
            Command::Leave => (Topic::Group, "asks to leave".into()),
            Command::Force(_) => (Topic::Group, "is told to continue without a majority".into()),
            Command::Lock(tokenring::Command::Lock { lock, .. }) => {
                (Topic::Lock, format!("wants {}", the(lock)))
            }
            Command::Order(multicast::Command::Send { payload, .. })
                if self.traffic.sent.is_empty() =>
            {
                (Topic::Order, format!("wants to send {}", quoted(payload)))
            }
            _ => return None,
        })
    }

    fn arrival(&self, Transfer { flight, is_repeated }: &Transfer) -> Option<Predicate> {
        let from = &self.film.members[flight.from];

        let predicate = match flight.kind {
            Kind::Token if *is_repeated => {
                format!("receives {} from {from} a second time", flight.label)
            }
            Kind::Token => format!("receives the token from {from}"),
            Kind::Data if *is_repeated => format!("receives {} a second time", content(flight)),
            Kind::Data => format!("receives {}", content(flight)),
            Kind::Rumor if self.has_heard() => return None,
            Kind::Rumor => format!("already knows {}", content(flight)),
            Kind::Control => format!("learns that the clock of {from} is at {}", flight.time?),
        };
        Some((flight.topic, predicate))
    }

    /// Points out a received time that makes the clock skip a value.
    fn jump(&self) -> Option<Predicate> {
        let time = self.traffic.arrived.as_ref()?.flight.time?;
        let before = self.before.clock;

        let has_jumped = self.after.clock == time && time > before + 1;
        has_jumped.then(|| (Topic::Order, format!("raises its own clock from {before} to {time}")))
    }

    /// A token that rests is created when it is first needed, and no event says so.
    fn creation(&self) -> Option<Predicate> {
        let is_token = |it: &Transfer| it.flight.kind == Kind::Token;
        let passes = self.traffic.sent.iter().any(|sent| is_token(sent) && !sent.is_repeated);
        let (before, after) = (self.before.has_token, self.after.has_token);

        let is_new =
            !before && (after || passes) && !self.traffic.arrived.as_ref().is_some_and(is_token);
        is_new.then(|| (Topic::Lock, "creates a token".into()))
    }

    fn sending(&self, Transfer { flight, is_repeated }: &Transfer, to: &str) -> Predicate {
        let predicate = match (flight.kind, flight.topic, flight.label.as_str(), flight.time) {
            (Kind::Token, ..) if *is_repeated => format!("repeats the pass to {to}"),
            (Kind::Token, ..) => format!("passes the token to {to}"),
            (Kind::Data, ..) if *is_repeated => format!("sends {} to {to} again", content(flight)),
            (Kind::Data, _, _, Some(time)) => format!("sends {} with time {time}", content(flight)),
            (Kind::Rumor, ..) if self.has_heard() => format!("tells {to}"),
            (Kind::Rumor, ..) => format!("tells {to} {}", content(flight)),
            (_, _, _, Some(time)) => format!("announces that its clock is at {time}"),
            (_, Topic::Lock, "request", _) => format!("sends a request to {to}"),
            (_, Topic::Lock, "ack", _) => format!("confirms the pass of {to}"),
            (_, _, "checksum", _) => format!("sends {to} a checksum of its rumors"),
            (_, _, "list", _) => format!("sends {to} the list of its rumors"),
            (_, _, "request", _) => format!("asks {to} for what it is missing"),
            (_, _, "stop", _) => format!("asks {to} to stop using this link"),
            (_, _, "known", _) => format!("says so to {to}"),
            (_, _, label, _) => format!("sends “{label}” to {to}"),
        };
        (flight.topic, predicate)
    }

    /// Says why a member does not use a token that it has received, or why its lease disappears.
    fn lease(&self) -> Option<Predicate> {
        let Self { before, after, .. } = self;
        let is_embargoed = after.waits && after.embargo_until > millis(self.step.time);

        let predicate =
            if after.has_token && !before.has_token && after.holds.is_empty() && is_embargoed {
                "may not use it before an old lease has run out"
            } else if self.film.lease.is_some()
                && before.lease_until.is_some()
                && after.lease_until.is_none()
            {
                if self.step.machine.view().is_some_and(|view| view.members.len() == 1) {
                    "needs no lease any more, because it is the only member"
                } else {
                    "needs no lease any more, because the first of two members counts as a majority"
                }
            } else {
                return None;
            };
        Some((Topic::Lock, predicate.into()))
    }

    fn has_heard(&self) -> bool {
        self.step.events().any(|event| matches!(event, Event::Gossip(gossip::Event::Heard(_))))
    }

    fn deliveries(&self) -> Option<Predicate> {
        let texts = self.step.events().filter_map(|event| match event {
            Event::Order(multicast::Event::Delivered(delivery)) => Some(quoted(&delivery.payload)),
            _ => None,
        });
        let texts: Vec<String> = texts.collect();
        if !texts.is_empty() {
            return Some((Topic::Order, format!("delivers {}", texts.join(", then "))));
        }

        let arrived = self.traffic.arrived.as_ref()?;
        (arrived.flight.kind == Kind::Data && !arrived.is_repeated)
            .then(|| (Topic::Order, "holds it back".into()))
    }

    fn event(&self, event: &Event) -> Option<Predicate> {
        let group = |text: &str| (Topic::Group, text.to_owned());
        let is_unlock = matches!(
            self.step.input,
            Input::Command(Command::Lock(tokenring::Command::Unlock { .. }))
        );

        Some(match event {
            Event::Lock(tokenring::Event::Refused { lock, .. }) if is_unlock => {
                (Topic::Lock, self.before.waits.then(|| format!("no longer wants {}", the(lock)))?)
            }
            Event::Lock(event) => (Topic::Lock, lock_event(event)?),
            Event::Gossip(gossip::Event::Heard(heard)) if heard.hops == 0 => {
                (Topic::Gossip, format!("starts the rumor {}", quoted(&heard.payload)))
            }
            Event::Gossip(gossip::Event::Heard(heard)) => {
                (Topic::Gossip, format!("hears {}", quoted(&heard.payload)))
            }
            Event::View { view, .. } => {
                let members = view.members.iter().map(|member| self.script.position(member.id));
                group(&format!("is now in a group of {}", self.film.names(members)))
            }
            Event::Out { left: true, .. } => group("has left the group"),
            Event::Out { .. } => group("learns that the group continues without it"),
            Event::Change(change::Event::Quorum { regained: true }) => {
                group("reaches a majority again")
            }
            Event::Change(change::Event::Quorum { regained: false }) => {
                group("no longer reaches a majority")
            }
            _ => return None,
        })
    }
}

/// Says that a message is "lost" or "dropped" on its way to the members named in `to`.
pub(super) fn loss(film: &Film, flight: &Flight, verb: &str, to: &str) -> String {
    let what = match flight.kind {
        Kind::Token => "The token".into(),
        Kind::Control => format!("The {} message of {}", flight.label, film.members[flight.from]),
        Kind::Data | Kind::Rumor => content(flight),
    };
    format!("{what} is {verb} on the way to {to}.")
}

fn lock_event(event: &tokenring::Event) -> Option<String> {
    use tokenring::Event as E;
    Some(match event {
        E::Granted { lock, access: Access::Shared, .. } => {
            format!("gets {} for reading", the(lock))
        }
        E::Granted { lock, .. } => format!("gets {}", the(lock)),
        E::Released { lock, .. } => format!("releases {}", the(lock)),
        E::Refused { lock, .. } => format!("does not get {}", the(lock)),
        E::Lost { lock, reason: Loss::LeaseEnded, .. } => {
            format!("gives up {} because its lease has run out", the(lock))
        }
        E::Lost { lock, .. } => format!("loses {}", the(lock)),
        E::Regenerated { .. } | E::Token { .. } | E::WaitingFor(_) | E::FencesUsedUp => {
            return None;
        }
    })
}

/// Most stories have one lock, whose name would only distract.
pub(super) fn the(lock: &LockName) -> String {
    if lock.is_default() { "the lock".into() } else { format!("the lock {lock}") }
}

fn content(flight: &Flight) -> String {
    quoted(&flight.label.clone().into())
}
