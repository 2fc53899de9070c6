//! Records what the applications ask for, and which answers they get.

use super::Goals;
use crate::invariant::{Instance, Seen};
use roundelay_core::{
    bootstrap, change,
    gossip::{self, Origin},
    id::mix64,
    multicast,
    protocol::Input,
    roles, stack, tokenring, values,
    view::View,
};

impl Goals {
    /// Observes one input or effect of an instance.
    pub(crate) fn see(&mut self, who: Instance, seen: Seen<'_>) {
        match seen {
            Seen::Sent(_, stack::Message::Change(message)) => match &message.body {
                change::Body::Decided { value } => self.on_decided(&value.view),
                change::Body::Beat { wedged, .. } => {
                    self.on_beat(who, message.view, wedged.is_some());
                }
                _ => {}
            },
            Seen::Saved(record) => {
                let view = &record.installed.view;
                self.decided.entry(view.number).or_insert_with(|| view.clone());

                if let Some(witness) = roles::Absent::of(&record.installed).witness() {
                    let witness = Instance { node: witness.name.id(), id: witness.instance };
                    self.witnesses.insert(view.number, witness);
                }
            }
            Seen::Input(input) => {
                self.has_messages |= core::mem::take(&mut self.sending) > 0;
                if let Input::Command(command) = input {
                    self.on_command(who, command);
                }
            }
            Seen::Emitted(event) => self.on_event(who, event),
            _ => {}
        }
    }

    /// Drops the requests of an instance that has ended.
    pub(crate) fn on_end(&mut self, who: Instance) {
        self.unpublished.retain(|(asked, _)| *asked != who);
        self.in_order.remove(&who);
        self.followed.retain(|(asked, _)| *asked != who);

        self.unsent.retain(|(asked, _)| *asked != who);
        self.waiting.retain(|(asked, _), _| *asked != who);
        self.held.retain(|(asked, _), _| *asked != who);

        self.starting.remove(&who);
        self.leaving.remove(&who);
        self.views.remove(&who);
    }

    fn on_command(&mut self, who: Instance, command: &stack::Command) {
        match command {
            stack::Command::Lock(
                tokenring::Command::Lock { lock, ticket, .. }
                | tokenring::Command::Relock { lock, next: ticket, .. },
            ) => _ = self.waiting.insert((who, *ticket), lock.clone()),
            stack::Command::Order(multicast::Command::Send { ticket, .. }) => {
                self.unsent.insert((who, *ticket));
                self.sending = 1;
            }
            stack::Command::SendAll(sends) => {
                self.unsent.extend(sends.iter().map(|(ticket, _)| (who, *ticket)));
                self.sending = sends.len();
            }
            stack::Command::Gossip(gossip::Command::Publish { ticket, .. })
            | stack::Command::Values(values::Command::Set { ticket, .. }) => {
                self.unpublished.insert((who, *ticket));
            }
            stack::Command::Gossip(gossip::Command::Follow { sequence }) => {
                self.followed.insert((who, *sequence));
            }
            stack::Command::Gossip(gossip::Command::InOrder(true)) => {
                self.in_order.entry(who).or_default();
            }
            stack::Command::Start => *self.starting.entry(who).or_default() += 1,
            stack::Command::Leave | stack::Command::Roles(roles::Command::HandOver) => {
                self.leaving.insert(who);
            }
            _ => {}
        }
    }

    fn on_event(&mut self, who: Instance, event: &stack::Event) {
        match event {
            stack::Event::View { view, joins, position, loss } => {
                if *loss {
                    self.last_loss = self.last_loss.max(view.number);
                }
                self.bases.insert(view.number, *position);
                self.evicted.remove(&who);
                self.on_view(who, view, *joins);
            }
            stack::Event::Out { slow, .. } => {
                self.counts.evicted += u64::from(*slow);
                self.evicted.extend(slow.then_some(who));
                self.views.remove(&who);
            }
            stack::Event::Bootstrap(bootstrap::Event::Refused(_)) => self.on_start_refused(who),
            stack::Event::Change(change::Event::ForceRefused(_)) => self.refused_forces += 1,
            stack::Event::Lock(event) => self.on_lock(who, event),
            stack::Event::Order(event) => self.on_order(who, event),
            stack::Event::Gossip(event) => self.on_gossip(who, event),
            stack::Event::Roles(roles::Event::Role { observes: true }) => {
                self.counts.retired += u64::from(self.views.contains_key(&who));
                self.observers.insert(who);
            }
            stack::Event::Roles(roles::Event::Role { observes: false }) => {
                self.counts.promoted += 1;
                self.observers.remove(&who);
            }
            stack::Event::Values(values::Event::Changed(_)) => self.counts.values += 1,
            stack::Event::LeaveDone => {
                self.counts.leaves += 1;
                self.leaving.remove(&who);
                self.left.insert(who);
            }
            _ => {}
        }
    }

    fn on_view(&mut self, who: Instance, view: &View, joins: bool) {
        self.starting.remove(&who);
        self.views.insert(who, view.number);
        self.on_decided(view);

        self.counts.views += u64::from(view.number > 1);
        self.counts.joins += u64::from(joins && view.number > 1);
    }

    fn on_decided(&mut self, view: &View) {
        if self.newest.as_ref().is_none_or(|newest| newest.number < view.number) {
            self.newest = Some(view.clone());
        }
    }

    fn on_start_refused(&mut self, who: Instance) {
        self.counts.refused_starts += 1;

        match self.starting.get_mut(&who) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = self.starting.remove(&who),
        }
    }

    fn on_lock(&mut self, who: Instance, event: &tokenring::Event) {
        match event {
            tokenring::Event::Granted { lock, ticket, .. } => {
                self.counts.grants += 1;
                let previous = self.last_grant.replace(who);
                if previous.is_some_and(|previous| previous != who) {
                    self.counts.hand_offs += 1;
                }

                self.waiting.remove(&(who, *ticket));
                self.held.insert((who, *ticket), lock.clone());
            }
            tokenring::Event::Released { ticket, .. } => _ = self.held.remove(&(who, *ticket)),
            tokenring::Event::Lost { ticket, .. } => {
                self.counts.lost += 1;
                self.held.remove(&(who, *ticket));
            }
            tokenring::Event::Refused { ticket, reason, .. } => {
                match reason {
                    tokenring::Refusal::NotHeld => return,
                    tokenring::Refusal::NotAvailable => self.counts.busy += 1,
                    tokenring::Refusal::Cancelled => self.counts.cancelled += 1,
                    _ => {}
                }
                self.waiting.remove(&(who, *ticket));
            }
            tokenring::Event::Token { .. } => self.counts.hops += 1,
            tokenring::Event::Regenerated { .. } => self.counts.regenerated += 1,
            tokenring::Event::WaitingFor(_) | tokenring::Event::FencesUsedUp => {}
        }
    }

    fn on_order(&mut self, who: Instance, event: &multicast::Event) {
        match event {
            multicast::Event::Delivered(delivery) => {
                self.counts.deliveries += 1;
                self.delivered.insert(who, delivery.position);
            }
            multicast::Event::Missed { to, .. }
            | multicast::Event::Restored { position: to, .. } => {
                self.delivered.insert(who, *to);
            }
            multicast::Event::Sent { ticket, .. } => _ = self.unsent.remove(&(who, *ticket)),
            multicast::Event::Refused { ticket, .. } => {
                self.unsent.remove(&(who, *ticket));
                self.sending = self.sending.saturating_sub(1);
            }
            _ => {}
        }
    }

    fn on_gossip(&mut self, who: Instance, event: &gossip::Event) {
        match event {
            gossip::Event::Heard(gossip::Heard { origin, sequence, topic, .. }) => {
                for sequence in *sequence..sequence + topic.messages() {
                    self.on_rumor(who, *origin, sequence);
                }
            }
            gossip::Event::InOrder { heard, .. } => {
                let streams = self.in_order.entry(who).or_default();
                let progress = streams.entry(heard.origin).or_default();

                progress.delivered = heard.sequence + heard.topic.messages() - 1;
                progress.waiting = progress.waiting.split_off(&(progress.delivered + 1));
            }
            gossip::Event::Published { ticket, .. } | gossip::Event::Refused { ticket, .. } => {
                self.unpublished.remove(&(who, *ticket));
            }
            gossip::Event::HeardBy { sequence, lacking: 0, .. } => {
                self.followed.remove(&(who, *sequence));
            }
            // The simulated driver handles events about members and links.
            _ => {}
        }
    }

    fn on_rumor(&mut self, who: Instance, origin: Origin, sequence: u64) {
        self.counts.rumors += 1;

        let received = self.received.entry(who).or_default().entry(origin).or_default();
        received.count += 1;
        received.sum = received.sum.wrapping_add(mix64(sequence));

        if let Some(streams) = self.in_order.get_mut(&who) {
            let progress = streams.entry(origin).or_default();
            // A rumor before the last delivered one comes too late, and is dropped.
            if sequence > progress.delivered {
                progress.waiting.insert(sequence);
            }
        }
    }
}
