//! Detects the visible harm of a missing rule, and describes it in one sentence.

use super::{Film, Harm, Process, Rumor, State, captions::the, millis};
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

/// A longer delay than this many milliseconds counts as harm.
const PATIENCE: f64 = 3000.0;

/// What the programs on the members have been told.
#[derive(Default)]
pub(super) struct History {
    grants: Vec<Grant>,
    /// The first delivery at each position.
    order: BTreeMap<u64, First>,
    /// The rumors that each member has heard.
    heard: BTreeSet<(usize, Origin, u64)>,
}

struct First {
    member: usize,
    delivery: Delivery,
    /// Whether the member has restarted since.
    is_forgotten: bool,
}

struct Grant {
    member: usize,
    lock: LockName,
    ticket: Ticket,
    share: (Access, u16),
    /// The end of the lease, if the member cannot notice it. It is paused, or the process has ended.
    expires: Option<f64>,
    /// Whether the process of the grant has ended.
    is_orphaned: bool,
}

impl History {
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

    pub(super) fn locks_of(&self, member: usize) -> Vec<String> {
        let own = self.grants.iter().filter(|grant| grant.member == member);
        own.map(|grant| grant.lock.to_string()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns the end of the old lease, if only the programs of an ended process hold locks on a member.
    pub(super) fn lease_of_orphans(&self, member: usize) -> Option<f64> {
        let own = || self.grants.iter().filter(|grant| grant.member == member);
        let end = own().filter_map(|grant| grant.expires).reduce(f64::max);
        end.filter(|_| own().all(|grant| grant.is_orphaned))
    }

    /// Notes the restart of a member, whose new process begins with an empty history.
    pub(super) fn forget_deliveries(&mut self, member: usize) {
        for first in self.order.values_mut().filter(|first| first.member == member) {
            first.is_forgotten = true;
        }
    }

    /// Lets the grants of a member's process end by themselves at this time, or no longer.
    pub(super) fn set_expiry(&mut self, member: usize, expires: Option<f64>) {
        for grant in
            self.grants.iter_mut().filter(|grant| grant.member == member && !grant.is_orphaned)
        {
            grant.expires = expires;
        }
    }

    /// Ends the grants of a member that expire by this time, and returns whether there were any.
    pub(super) fn expire(&mut self, member: usize, now: f64) -> bool {
        let has_expired = |grant: &mut Grant| {
            grant.member == member && grant.expires.is_some_and(|end| end <= now)
        };
        self.grants.extract_if(.., has_expired).count() > 0
    }

    /// Notes the end of a member's process. Its programs keep their locks until these expire.
    pub(super) fn end_process(&mut self, member: usize) {
        self.heard.retain(|heard| heard.0 != member);
        for grant in self.grants.iter_mut().filter(|grant| grant.member == member) {
            grant.is_orphaned = true;
        }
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
        self.grants.push(Grant {
            member,
            lock: lock.clone(),
            ticket,
            share,
            expires: None,
            is_orphaned: false,
        });

        let members = sorted(rival?, member);
        let names = film.names(members.iter().copied());
        let holders = if members.len() == 1 {
            format!("Two programs on {names}")
        } else {
            format!("{names} both")
        };
        Some(Harm {
            topic: Topic::Lock,
            text: format!("{holders} hold {}.", the(lock)),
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
        let new = || First { member, delivery: delivery.clone(), is_forgotten: false };
        let First { member: other, delivery: first, is_forgotten } =
            &*self.order.entry(position).or_insert_with(new);
        if (first.sender, &first.payload) == (delivery.sender, &delivery.payload) {
            return None;
        }

        let describe = |message: &Delivery| {
            let text = quoted(&message.payload);
            let sender = &film.members[script.position(message.sender)];
            if first.payload == delivery.payload { format!("{text} from {sender}") } else { text }
        };
        let (there, here) = (&film.members[*other], &film.members[member]);
        let earlier = if *is_forgotten {
            format!("{there} had {} before its restart", describe(first))
        } else {
            format!("{there} has {}", describe(first))
        };
        let subject = if *other == member { "now" } else { here };
        let text =
            format!("In position {position}, {earlier}, but {subject} has {}.", describe(delivery));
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
            "{} treats {} as new for the second time.",
            film.members[member],
            quoted(&heard.payload)
        );
        Some(Harm { topic: Topic::Gossip, text, members: vec![member], position: None })
    }
}

/// Finds work that is not done at the end of a film, although it has long been done in the run with all rules.
pub(super) fn unfinished_work(film: &Film, intact: &Film) -> Option<Harm> {
    let long_ago = film.end - PATIENCE;
    let running = || {
        (0..film.members.len()).filter(|member| {
            final_states(film, *member, film.end).all(|it| it.process == Process::Running)
        })
    };

    let harm = |topic, members: Vec<usize>, singular: &str, plural: &str| {
        let predicate = if members.len() == 1 { singular } else { plural };
        let text = format!("{} still {predicate}.", film.names(members.iter().copied()));
        (!members.is_empty()).then_some(Harm { topic, text, members, position: None })
    };
    let stuck = |is_waiting: fn(&State) -> bool| {
        let is_stuck = |member: &usize| {
            final_states(film, *member, long_ago).all(is_waiting)
                && !final_states(intact, *member, long_ago).any(is_waiting)
        };
        running().filter(is_stuck).collect()
    };

    let unheard = film.rumors.iter().zip(&intact.rumors).find_map(|(rumor, spread)| {
        let has_heard = |rumor: &Rumor, member, until| {
            rumor.heard.iter().any(|(at, by)| *by == member && *at <= until)
        };
        let has_missed = |member: &usize| {
            has_heard(spread, *member, long_ago) && !has_heard(rumor, *member, film.end)
        };

        let text = quoted(&rumor.text.clone().into());
        let members = running().filter(has_missed).collect();
        harm(
            Topic::Gossip,
            members,
            &format!("has not heard {text}"),
            &format!("have not heard {text}"),
        )
    });

    unheard
        .or_else(|| {
            harm(Topic::Lock, stuck(|state| state.waits), "waits for the lock", "wait for the lock")
        })
        .or_else(|| {
            harm(
                Topic::Order,
                stuck(|state| !state.queue.is_empty()),
                "holds messages back",
                "hold messages back",
            )
        })
}

/// Returns the states that a member has from a certain time on.
fn final_states(film: &Film, member: usize, since: f64) -> impl Iterator<Item = &State> {
    let frames = || film.frames.iter().filter(move |frame| frame.member == member);
    let earlier = frames().filter(|frame| frame.at <= since).count();
    frames().skip(earlier.saturating_sub(1)).map(|frame| &frame.state)
}

/// Describes a violation that has no visible result within the story.
pub(super) fn of_violation(violation: &Violation, member: usize, film: &Film) -> Harm {
    let (topic, predicate) = match violation.invariant {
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
            (Topic::Order, "delivers two messages in the opposite order of cause and effect")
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
        "no_duplicate_rumors" => (Topic::Gossip, "treats an old rumor as new"),
        "kept_rumors" => (Topic::Gossip, "drops a rumor that nobody else has"),
        "one_chain" | "one_group" => {
            (Topic::Group, "disagrees with the others on who is in the group")
        }
        "consent" | "active_majority" => {
            (Topic::Group, "uses a group that the others have not agreed to")
        }
        "peer_states" => {
            (Topic::Group, "counts a member as running although the link to it is closed")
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
        text: format!("{} {predicate}.", film.members[member]),
        members: vec![member],
        position,
    }
}

fn sorted(one: usize, other: usize) -> Vec<usize> {
    BTreeSet::from([one, other]).into_iter().collect()
}
