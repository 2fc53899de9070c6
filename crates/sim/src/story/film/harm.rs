//! Finds the moment at which a missing rule does visible harm, and says in one sentence what is wrong.

use super::{Film, Harm, Process, captions::the, index, millis};
use crate::{
    Step,
    invariant::{Violation, may_share},
    story::{Script, Topic},
    words::quoted,
};
use roundelay_core::{
    gossip::{self, Origin},
    multicast::{self, Delivery},
    stack::{Event, Stack},
    tokenring::{self, Access, LockName, Ticket},
};
use std::collections::{BTreeMap, BTreeSet};

/// Gossip repairs a loss within this time, in milliseconds.
const REPAIR_TIME: f64 = 3000.0;

/// What the programs on the members have been told.
#[derive(Default)]
pub(super) struct Witness {
    grants: Vec<Grant>,
    /// The first delivery at each position, and its member.
    history: BTreeMap<u64, (usize, Delivery)>,
    /// The rumors that each member has heard.
    heard: BTreeSet<(usize, Origin, u64)>,
}

struct Grant {
    member: usize,
    lock: LockName,
    ticket: Ticket,
    share: (Access, u16),
}

impl Witness {
    /// Notes the events of a step, and returns the first one that contradicts an earlier one.
    pub(super) fn see(
        &mut self,
        step: &Step<'_, Stack>,
        member: usize,
        film: &Film,
        script: &Script,
    ) -> Option<Harm> {
        let mut first = None;
        for event in step.events() {
            let harm = match event {
                Event::Lock(event) => self.on_lock(member, event, film),
                Event::Order(multicast::Event::Delivered(delivery)) => {
                    self.on_delivery(member, delivery, film, script)
                }
                Event::Gossip(gossip::Event::Heard(heard)) => self.on_rumor(member, heard, film),
                _ => None,
            };
            first = first.or(harm);
        }
        first
    }

    pub(super) fn holds(&self, member: usize) -> bool {
        self.grants.iter().any(|grant| grant.member == member)
    }

    pub(super) fn release_all(&mut self, member: usize) {
        self.grants.retain(|grant| grant.member != member);
    }

    /// Forgets what an earlier process of this member was told.
    pub(super) fn forget(&mut self, member: usize) {
        self.release_all(member);
        self.heard.retain(|heard| heard.0 != member);
    }

    fn on_lock(&mut self, member: usize, event: &tokenring::Event, film: &Film) -> Option<Harm> {
        use tokenring::Event as E;
        if let E::Released { ticket, .. } | E::Lost { ticket, .. } = event {
            self.grants.retain(|grant| (grant.member, grant.ticket) != (member, *ticket));
        }

        let &E::Granted { ref lock, ticket, access, slot, .. } = event else { return None };
        let share = (access, slot);
        let rival =
            self.grants.iter().find(|grant| grant.lock == *lock && !may_share(grant.share, share));
        let rival = rival.map(|grant| grant.member);
        self.grants.push(Grant { member, lock: lock.clone(), ticket, share });

        let members = sorted(rival?, member);
        let names = film.names(members.iter().copied());
        let holders = if members.len() == 1 { format!("Two programs on {names}") } else { names };
        Some(Harm {
            topic: Topic::Lock,
            text: format!("{holders} both hold {}.", the(lock)),
            members,
            position: None,
        })
    }

    fn on_delivery(
        &mut self,
        member: usize,
        delivery: &Delivery,
        film: &Film,
        script: &Script,
    ) -> Option<Harm> {
        let position = delivery.position;
        let (other, first) =
            self.history.entry(position).or_insert_with(|| (member, delivery.clone()));
        if (first.sender, &first.payload) == (delivery.sender, &delivery.payload) {
            return None;
        }

        let describe = |message: &Delivery| {
            let text = quoted(&message.payload);
            let sender = &film.members[index(script, message.sender)];
            if first.payload == delivery.payload { format!("{text} from {sender}") } else { text }
        };
        let (there, here) = (&film.members[*other], &film.members[member]);
        let text = format!(
            "Message {position} is {} at {there}, but {} at {here}.",
            describe(first),
            describe(delivery)
        );
        Some(Harm {
            topic: Topic::Order,
            text,
            members: sorted(*other, member),
            position: Some(position),
        })
    }

    fn on_rumor(&mut self, member: usize, heard: &gossip::Heard, film: &Film) -> Option<Harm> {
        if self.heard.insert((member, heard.origin, heard.sequence)) {
            return None;
        }

        let text = format!(
            "{} takes {} for news a second time.",
            film.members[member],
            quoted(&heard.payload)
        );
        Some(Harm { topic: Topic::Gossip, text, members: vec![member], position: None })
    }
}

/// Finds a rumor that has not reached everybody by the end, for no other reason than a missing rule.
pub(super) fn unheard_rumor(film: &Film) -> Option<Harm> {
    film.without.filter(|rule| rule.topic == Topic::Gossip)?;

    let calm_since = film.end - REPAIR_TIME;
    let is_disturbed = film.obstacles.iter().any(|obstacle| obstacle.until > calm_since)
        || film.frames.iter().any(|frame| frame.state.process != Process::Running);
    if is_disturbed {
        return None;
    }

    film.rumors.iter().filter(|rumor| rumor.heard[0].0 <= calm_since).find_map(|rumor| {
        let has_heard = |member: &usize| rumor.heard.iter().any(|heard| heard.1 == *member);
        let members: Vec<usize> =
            (0..film.members.len()).filter(|member| !has_heard(member)).collect();
        let verb = match members.len() {
            0 => return None,
            1 => "has",
            _ => "have",
        };

        let names = film.names(members.iter().copied());
        let text =
            format!("{names} still {verb} not heard {}.", quoted(&rumor.text.clone().into()));
        Some(Harm { topic: Topic::Gossip, text, members, position: None })
    })
}

/// Describes a violation that has no visible result within the story.
pub(super) fn of_violation(violation: &Violation, member: usize, film: &Film) -> Harm {
    let (topic, deed) = match violation.invariant {
        "one_token" => (Topic::Lock, "has a token that should not exist"),
        "exclusion" => (Topic::Lock, "takes the lock while another member may still hold it"),
        "fences" => (
            Topic::Lock,
            "takes the lock with an old fencing token, so storage would accept writes in the wrong order",
        ),
        "ring_order" => (Topic::Lock, "passes over a member that waits for the lock"),
        "bounded_turns" => (Topic::Lock, "takes the lock again although others are waiting"),
        "circulation" => (Topic::Lock, "miscounts the hops of the token"),
        "one_order" => (Topic::Order, "delivers a message out of turn"),
        "causal_order" => {
            (Topic::Order, "delivers a message before one that its sender had already received")
        }
        "integrity" => (Topic::Order, "delivers a message twice, or skips one"),
        "kept_clocks" => {
            (Topic::Order, "sends a message with a time that its clock had already passed")
        }
        "true_receipts" => (Topic::Order, "confirms a message that it does not have"),
        "uniformity" => (Topic::Order, "delivers a message that could still be lost"),
        "view_synchrony" => {
            (Topic::Order, "ends a view with other messages than the rest of the group")
        }
        "true_digests" | "true_reach" => {
            (Topic::Gossip, "claims to have a rumor that it has not heard")
        }
        "no_duplicate_rumors" => (Topic::Gossip, "takes an old rumor for news"),
        "kept_rumors" => (Topic::Gossip, "drops a rumor that nobody else has"),
        "one_chain" | "one_group" => {
            (Topic::Group, "disagrees with the others on who is in the group")
        }
        "consent" | "active_majority" => {
            (Topic::Group, "uses a group that the others have not agreed to")
        }
        "peer_states" => {
            (Topic::Group, "takes a member for running although the link to it is closed")
        }
        _ => (Topic::Group, "breaks a guarantee of the protocol"),
    };

    // The deliveries of a step have the same time.
    let last = film
        .deliveries
        .last()
        .filter(|last| topic == Topic::Order && last.at > millis(violation.time) - 1.0);
    let first =
        last.and_then(|last| film.deliveries.iter().find(|delivery| delivery.at >= last.at));
    let position = first.filter(|first| first.member == member).map(|first| first.position);

    Harm {
        topic,
        text: format!("{} {deed}.", film.members[member]),
        members: vec![member],
        position,
    }
}

fn sorted(one: usize, other: usize) -> Vec<usize> {
    BTreeSet::from([one, other]).into_iter().collect()
}
