//! Connects the values of a node to gossip, which carries their changes, and to the group, which has the earlier ones.

use super::{Child, ChildEvent, Command, Cx, Message, Stack};
use crate::{
    gossip,
    id::NodeId,
    protocol::{Input, InputOf},
    scheduler,
    values::{self, Values},
};
use core::mem;

impl Stack {
    /// Returns the values, if this node keeps any.
    pub fn values(&self) -> Option<&Values> {
        self.values.as_ref().map(|child| &child.machine)
    }

    /// Returns whether this node has the values of its group (K6), and all rumors that its neighbours have announced.
    pub fn has_caught_up(&self) -> bool {
        let has_values = self.is_informed() && !self.values().is_some_and(Values::is_fetching);
        has_values && self.gossip().is_none_or(gossip::Gossip::has_caught_up)
    }

    /// Returns whether this node has the values from before its start, or keeps none (K6).
    pub(super) fn is_informed(&self) -> bool {
        self.values().is_none_or(Values::is_informed)
    }

    pub(super) fn on_values_command(&mut self, command: values::Command, cx: &mut Cx<'_>) {
        if matches!(command, values::Command::Load(_)) && self.gossip.is_some() {
            self.values.get_or_insert_with(|| Child::new(Values::new(self.instance)));
            if let Some(group) = &mut self.group {
                group.change.machine.keep_data();
            }
        }

        // A node hands its job records and rumors over together with its values.
        let is_leaving = command == values::Command::HandOver;
        if (is_leaving || command == values::Command::Stay)
            && let Some(group) = &mut self.group
        {
            group.on_command(Command::Scheduler(scheduler::Command::HandOver { is_leaving }), cx);

            let is_repeated = is_leaving && group.change.machine.owes_data();
            if !is_repeated {
                group.change.step(cx, |change, cx| change.set_hand_over(is_leaving, cx));
            }
        }

        self.drive_values(Input::Command(command), cx);

        if is_leaving
            && let Some((values, gossip)) = self.values.as_mut().zip(self.gossip.as_ref())
            && gossip.machine.stores_rumors()
        {
            values.machine.hand_over_rumors();
            self.owed_rumors.end = gossip.machine.unconfirmed_span().end;
        }
    }

    /// Lets a member go on leaving, once those that have joined during its hand-over have its data.
    pub(super) fn check_late_receivers(&mut self, cx: &mut Cx<'_>) {
        let owes_data = self.group.as_ref().is_some_and(|group| group.change.machine.owes_data());
        if owes_data
            && !self.hand_over_progress().has_receiver
            && let Some(group) = &mut self.group
        {
            group.change.step(cx, |change, cx| change.set_hand_over(true, cx));
        }
    }

    /// Notes which rumors of the hand-over a neighbour has, unless it leaves as well.
    pub(super) fn note_kept_rumors(&mut self, peer: NodeId) {
        if !self.owed_rumors.is_empty()
            && let Some((values, gossip)) = self.values().zip(self.gossip())
            && !values.is_leaving(peer)
        {
            self.owed_rumors.start = gossip.own_end_at(peer).max(self.owed_rumors.start);
        }
    }

    pub(super) fn on_values_message(
        &mut self,
        from: NodeId,
        message: values::Message,
        cx: &mut Cx<'_>,
    ) {
        match message {
            // A member that uses the library may keep no values. Neither an exchange nor a round must wait for it.
            values::Message::Exchange { request, .. } if self.values.is_none() => {
                let answer = values::Message::Exchanged {
                    request,
                    summary: None,
                    is_saved: false,
                    is_complete: false,
                };
                cx.send(from, Message::Values(answer));
            }
            values::Message::Sequence {
                view,
                step: values::Step::Submit { .. } | values::Step::Collect,
            } if self.values.is_none() => {
                let answer = values::Message::Sequence { view, step: values::Step::Decline };
                cx.send(from, Message::Values(answer));
            }
            message => self.drive_values(Input::Message { from, message }, cx),
        }
    }

    /// Tells the values the current view, in which their exchanges and rounds take place.
    pub(super) fn show_view_to_values(&mut self, cx: &mut Cx<'_>) {
        let origin = self.branch().map(|branch| branch.origin);
        let view = origin.zip(self.group.as_ref().and_then(|group| group.change.machine.view()));
        if let Some(values) = &mut self.values {
            values.step(cx, |values, cx| values.on_view(view, self.id, cx));
        }
    }

    pub(super) fn drive_values(&mut self, input: InputOf<Values>, cx: &mut Cx<'_>) {
        self.show_view_to_values(cx);
        let Some(values) = &mut self.values else { return };
        values.handle(input, cx);

        for event in mem::take(&mut values.events) {
            if let values::Event::Publish { ticket, topic, payload } = event {
                let publish = gossip::Command::Publish { ticket, topic, payload };
                self.drive_gossip(Input::Command(publish), cx);
            }
        }
        self.inform_member(cx);
    }

    /// Changes the table before the application gets the rumors that carry the values.
    pub(super) fn on_value_rumors(&mut self, cx: &mut Cx<'_>) {
        let Some(gossip) = &mut self.gossip else { return };

        for mut event in gossip.events.drain(..) {
            if let (gossip::Event::Heard(heard), Some(values)) = (&mut event, &mut self.values) {
                values.step(cx, |values, cx| values.on_rumor(heard, cx));

                // Gossip keeps the rumor for a day, which would double the memory of each new value.
                let known = values.machine.table().get(&heard.topic);
                if let Some(payload) = known.and_then(|value| value.payload.as_ref()) {
                    gossip.machine.share_payload(heard, payload);
                }
            }
            cx.emit(event.into());
        }
    }

    /// A member is informed when it has read the tables of all other members (K6).
    pub(super) fn inform_member(&mut self, cx: &mut Cx<'_>) {
        let Some(values) = self.values().filter(|values| !values.is_informed()) else { return };
        let Some(view) = self.view().cloned() else { return };

        let mut others = view.members.iter().filter(|member| member.id != self.id);
        if others.all(|member| values.has_read(member.id))
            && let Some(values) = &mut self.values
        {
            values.step(cx, |values, cx| values.on_members_read(&view, cx));
        }
    }
}

impl ChildEvent for gossip::Event {
    fn is_internal(&self) -> bool {
        let Self::Heard(heard) = self else { return false };
        heard.topic.stamp().is_some_and(|stamp| stamp.version.is_some())
    }
}

impl ChildEvent for values::Event {
    fn is_internal(&self) -> bool {
        matches!(self, Self::Publish { .. })
    }
}
