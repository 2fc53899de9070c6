//! Passes inputs to the core, and performs its effects.
//!
//! The executor owns the parts that effects act on, and decides in which order they act. Messages, log entries and
//! wake-ups of the application are collected until the end of a *batch* of inputs.

use super::{
    application::Application, data_dir::DataDir, fitness, giving_way, labels::Labels,
    lease_keeper::LeaseKeeper, links::Links, machine::Machine, members, stalls::StallWatch,
    timers::Timers,
};
use crate::{
    error::Failure,
    event::{Event, Installed},
    host::limits::job_chunk,
    shared::Shared,
    storage::{StorageError, jobs::JobFile, values::ValueFile},
    values::RetainError,
};
use roundelay_core::{
    Effect, Input, InputOf, Name, NodeId, Time, change, detector, disk,
    fitness::Cause,
    gossip, holds, multicast, roles, scheduler,
    stack::{self, Command, Message, Stack, Timer},
    tokenring::LockName,
    values,
    view::Record,
};
use std::sync::{Arc, atomic::Ordering};

/// The number of inputs after which a batch ends, even if more are waiting.
const BATCH: usize = 256;

pub(super) struct Executor {
    machine: Machine,
    timers: Timers<Timer>,
    stalls: StallWatch,
    lease_keeper: LeaseKeeper,
    links: Links,
    labels: Labels,
    application: Application,
    data_dir: DataDir,
    shared: Arc<Shared>,
    /// The time that the core gets with each input.
    now: Time,
    /// The number of inputs in this batch.
    inputs: usize,
    has_stopped: bool,
}

// Starting, stopping, and access to the parts.
impl Executor {
    pub(super) fn new(
        machine: Machine,
        links: Links,
        application: Application,
        data_dir: DataDir,
        shared: Arc<Shared>,
    ) -> Self {
        Self {
            machine,
            timers: Timers::new(),
            stalls: StallWatch::default(),
            lease_keeper: LeaseKeeper::default(),
            links,
            labels: Labels::new(shared.name.id()),
            application,
            data_dir,
            shared,
            now: Time::ZERO,
            inputs: 0,
            has_stopped: false,
        }
    }

    pub(super) fn stack(&self) -> &Stack {
        self.machine.stack()
    }

    pub(super) fn links(&mut self) -> &mut Links {
        &mut self.links
    }

    pub(super) fn labels(&mut self) -> &mut Labels {
        &mut self.labels
    }

    pub(super) fn application(&mut self) -> &mut Application {
        &mut self.application
    }

    pub(super) fn data_dir(&mut self) -> &mut DataDir {
        &mut self.data_dir
    }

    pub(super) fn is_member(&self) -> bool {
        self.application.is_member()
    }

    /// Starts the core, with the state that an earlier instance has saved.
    pub(super) fn start(&mut self, role_settings: Vec<roles::Command>) {
        let saved = self.data_dir.take_saved();
        if let Some(saved) = &saved {
            members::learn_saved(saved, self.data_dir.roster(), &self.shared);
        }
        self.labels.extend(self.data_dir.take_labels());

        // The start may already save another roster.
        let others = self.data_dir.roster().map_or_default(|it| it.others.clone());
        self.input(Input::Start(saved.map(Box::new)));
        for (name, address) in others {
            self.command(Command::Gossip(gossip::Command::Remember { name, address }));
        }

        let completeness = self.data_dir.completeness();
        if completeness != change::Completeness::Complete {
            self.command(Command::Incomplete(completeness));
        }

        for settings in role_settings {
            self.command(Command::Roles(settings));
        }

        if self.data_dir.can_test_speed() {
            self.command(Command::HasDisk);
        }

        if let Some(saved) = self.data_dir.take_holds() {
            self.command(Command::Holds(holds::Command::Load(Box::new(saved))));
        }

        let jobs = self.data_dir.jobs().map(JobFile::take_saved);
        self.command(Command::Scheduler(scheduler::Command::Configure {
            has_disk: jobs.is_some(),
        }));
        if let Some(records) = job_chunk() {
            self.command(Command::Scheduler(scheduler::Command::LimitChunks(records)));
        }
        if let Some(jobs) = jobs.filter(|jobs| !jobs.is_empty()) {
            self.command(Command::Scheduler(scheduler::Command::Restore(jobs)));
        }

        if self.shared.services.values {
            let saved = self.data_dir.values().map_or_default(ValueFile::take_saved);
            self.command(Command::Values(values::Command::Load(saved.values)));
            if let Some(batch) = saved.batch {
                self.command(Command::Values(values::Command::Restore(batch)));
            }
            self.announce_values();

            if self.data_dir.values().is_some() {
                self.command(Command::Values(values::Command::Saved(self.values_end())));
            }
        }

        self.note_group();
    }

    /// Ends the event loop after the current piece of work.
    pub(super) fn stop(&mut self) {
        self.has_stopped = true;
    }

    /// Ends a leave that is out of time, after the core has saved what it can.
    pub(super) fn halt(&mut self) {
        self.command(Command::Halt);
        if !self.has_stopped {
            tracing::warn!("left before the others had confirmed it");
            if let Some(view) = self.stack().brief_status().change.and_then(|it| it.view) {
                self.shared.abandoned_view.get_or_init(|| view.number);
            }
        }
        self.stop();
    }

    pub(super) fn has_stopped(&self) -> bool {
        self.has_stopped
    }

    /// Stops the node without any further input, because its data directory has failed.
    pub(super) fn on_storage_error(&mut self, error: StorageError) {
        self.data_dir.mark_failed();
        self.fail(error.into());
        self.shared.lease.stop();
    }

    /// Stops the node without leaving, because of this failure.
    fn fail(&mut self, failure: Failure) {
        self.stop();
        self.shared.set_failure(failure);
    }

    pub(super) fn end_recording(&mut self) {
        self.flush_recording();
        self.machine.end_recording();
    }

    /// Completes the files while the data directory is still locked.
    pub(super) async fn close_files(&mut self) {
        if let Err(error) = self.data_dir.finish(self.now).await {
            self.on_storage_error(error);
        }

        self.shared.strays.stop();
        self.data_dir.close();
    }
}

// Inputs and their effects.
impl Executor {
    pub(super) fn command(&mut self, command: Command) {
        self.input(Input::Command(command));
    }

    /// Handles one input, and performs all of its effects before the next one.
    pub(super) fn input(&mut self, input: InputOf<Stack>) {
        if self.data_dir.has_failed() {
            return;
        }

        self.inputs += match &input {
            // The order handles each message of a block, while gossip takes a block as a whole.
            Input::Message { message: block @ Message::OrderBlock(_), .. } => block.count(),
            _ => 1,
        };
        let mut effects = self.machine.handle(self.now, input);
        self.report_recording_error();
        self.lease_keeper.publish(self.machine.stack(), &effects, &self.shared.lease);
        self.labels.label_sends(&effects, self.machine.stack());

        for effect in effects.drain(..) {
            match effect {
                Effect::Send { to, message } => self.send(to.peers(), &message),
                Effect::SetTimer { timer, after } => self.timers.set(timer, self.now, after),
                Effect::CancelTimer(timer) => self.timers.cancel(timer),
                Effect::Save(record) => {
                    // A node must not make a promise that it cannot remember (V1).
                    if !self.save(&record) {
                        break;
                    }
                }
                Effect::Append(entry) => {
                    self.data_dir.append(&entry, &self.labels.for_line(&entry.line));
                }
                Effect::Trim(number) => self.data_dir.trim(number),
                Effect::Emit(event) => self.on_event(event),
            }
        }

        self.machine.reuse(effects);
    }

    /// Flushes the recording. Call this before any effect becomes visible outside the node.
    pub(super) fn flush_recording(&mut self) {
        self.machine.flush_recording();
        self.report_recording_error();
    }

    fn report_recording_error(&mut self) {
        if let Some(error) = self.machine.take_recording_error() {
            self.application.emit(&Event::RecordingEnded(error));
        }
    }

    /// Sends a message. A catch-up chunk is preceded by the names of its senders.
    fn send(&mut self, to: &[NodeId], message: &Message) {
        if let Some(names) = members::senders_in_catch_up(message, &self.shared) {
            self.links.send_names(to, &names);
        }
        self.links.send(to, message, &self.labels);
    }

    /// Saves the jobs that have changed in this batch.
    fn flush_jobs(&mut self) {
        if let Some((file, scheduler)) = self.data_dir.jobs().zip(self.machine.stack().scheduler())
        {
            file.flush(scheduler.changes(), scheduler.jobs());
        }
    }

    /// Makes a record durable. Returns false if that fails.
    fn save(&mut self, record: &Record) -> bool {
        if self.data_dir.has_failed() {
            return false;
        }

        self.flush_recording();
        if let Err(error) = self.data_dir.save(record) {
            self.on_storage_error(error);
            return false;
        }

        self.stalls.on_saved(self.shared.lease.now());
        true
    }
}

// Time and batches.
impl Executor {
    pub(super) fn now(&self) -> Time {
        self.now
    }

    /// Advances the time. The core learns of a stall before any input that the stall has delayed.
    pub(super) fn set_time(&mut self, now: Time) {
        self.now = now;

        let is_automatic = roles::storage_of(self.stack().instance()).is_some();
        if (is_automatic || self.data_dir.can_test_speed())
            && let Some(took) = self.stalls.on_awake(now, || self.timers.next())
        {
            self.command(Command::Stalled(took));
        }
    }

    /// Returns when [`Self::fire_due`] has to be called next.
    pub(super) fn deadline(&self) -> Option<Time> {
        let deadlines = [self.timers.next(), self.data_dir.deadline(), self.stalls.deadline()];
        deadlines.into_iter().flatten().min()
    }

    /// Fires the timers that are due, and checks whether the disk hangs.
    pub(super) fn fire_due(&mut self) {
        while let Some(timer) = self.timers.take_due(self.now) {
            self.lease_keeper.check_for_pause(self.machine.stack(), &self.shared.lease);
            self.input(Input::Timer(timer));
            self.announce_holds();
            self.announce_fitness();

            // A fixed member may know no plan.
            let stack = self.machine.stack();
            self.links.follow_group(stack.view().is_some() || stack.knows_running_member());
        }

        if let Err(error) = self.data_dir.check(self.now) {
            self.on_storage_error(error);
        }
    }

    /// Counts a piece of work towards the end of the batch.
    pub(super) fn count_input(&mut self) {
        self.inputs += 1;
    }

    pub(super) fn is_batch_full(&self) -> bool {
        self.inputs >= BATCH
    }

    pub(super) fn has_end_of_batch_timers(&self) -> bool {
        self.timers.has_end_of_batch()
    }

    /// Fires the timers that wait for the end of the batch, then flushes all output.
    pub(super) fn end_batch(&mut self) {
        for timer in self.timers.take_end_of_batch() {
            self.input(Input::Timer(timer));
        }
        self.mark_values();
        self.inputs = 0;
        self.labels.trim(self.machine.stack().order());

        self.flush_recording();
        self.data_dir.flush(self.now);
        self.flush_jobs();
        self.links.flush();
        self.shared.progress.publish(self.machine.stack());
        self.announce_full_members();
        self.announce_kept_rumors();
        self.wake_application();
    }
}

// The readers and subscribers of the application, and what the core has to know about them.
impl Executor {
    /// Wakes the tasks of the application that have something to read. Returns whether there were
    /// any: they may respond at once, and their requests then join this batch.
    pub(super) fn wake_application(&mut self) -> bool {
        let has_rumors = self.application.wake_subscribers();
        if has_rumors && self.application.end_fifo_if_unused() {
            self.command(Command::Gossip(gossip::Command::InOrder(false)));
        }

        let has_deliveries = self.application.wake_reader();
        let has_answers = self.application.replies().take_answered();
        has_rumors || has_deliveries || has_answers
    }

    /// Lets the core emit rumors in FIFO order, too, once a subscriber wants that.
    pub(super) fn begin_fifo_if_wanted(&mut self) {
        if self.application.begin_fifo_if_wanted() {
            self.command(Command::Gossip(gossip::Command::InOrder(true)));
        }
    }

    /// Tells the core how much the application has read, which makes room for further deliveries.
    pub(super) fn on_read(&mut self, read: usize) {
        let discarded = self.application.update_reader(self.machine.stack(), &self.labels);

        let bytes = read + discarded;
        if bytes > 0 {
            self.command(Command::Order(multicast::Command::Read { bytes }));
        }
    }

    pub(super) fn keep_after(&mut self, position: u64) {
        self.command(Command::Order(multicast::Command::Keep { after: position }));
    }

    /// Reports deliveries without a reader as read, so that senders do not have to wait.
    pub(super) fn report_unclaimed(&mut self) {
        while let Some(bytes) = self.application.take_unclaimed() {
            self.command(Command::Order(multicast::Command::Read { bytes }));
        }
    }
}

// The events of the core.
impl Executor {
    #[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of event needs an arm")]
    fn on_event(&mut self, event: stack::Event) {
        match event {
            stack::Event::Peer { peer, state } => self.on_peer_state(peer, state),
            stack::Event::Bootstrap(event) => self.application.on_bootstrap(event),
            stack::Event::Change(event) => self.on_change(event),
            stack::Event::View { view, joins, loss, position } => {
                self.labels.on_view(view.number);
                let is_behind = self.stack().order().is_some_and(multicast::Multicast::is_behind);
                self.application.on_view(Installed { view, joins, loss, position }, is_behind);
                self.note_group();
            }
            stack::Event::Out { left, slow } => {
                self.application.on_out(left, slow);
                self.note_group();
            }
            stack::Event::Lock(event) => self.application.on_lock(event),
            stack::Event::Scheduler(event) => self.on_jobs(event),
            stack::Event::Unused => unreachable!("no stack emits this event"),
            stack::Event::Holds(event) => self.on_holds(event),
            stack::Event::Holders(member, clients) => {
                self.application.replies().on_holders(member, clients);
            }
            stack::Event::Order(event) => self.application.on_order(event, &mut self.labels),
            stack::Event::Gossip(event) => self.on_gossip(event),
            stack::Event::Roles(event) => self.on_roles(event),
            stack::Event::Values(event) => self.on_values(event),
            stack::Event::Disk(event) => self.on_fitness(event),
            stack::Event::LeaveDone => self.stop(),
            _ => unreachable!("the core has the same version, so all its events are listed"),
        }
    }

    fn on_peer_state(&mut self, peer: NodeId, state: detector::State) {
        self.links.admission().set_responsive(peer, state == detector::State::Up);

        let name = self.shared.name_of(peer);
        self.application.emit(&Event::Peer { peer, name, state });
    }

    fn on_change(&mut self, event: change::Event) {
        let application = &mut self.application;
        match event {
            change::Event::Quorum { regained } => application.emit(&Event::Quorum { regained }),
            change::Event::JoinRefused(reason) => application.emit(&Event::JoinRefused(reason)),
            change::Event::ForceRefused(error) => {
                application.replies().forces().refuse(&error);
            }
            change::Event::Completeness(state) => self.data_dir.set_completeness(state),
            change::Event::GaveWay { to } => self.give_way(to),
            change::Event::Split { from } => {
                let warning = giving_way::split_warning(&self.shared.name_of(from));
                application.emit(&Event::Link(warning));
            }
            // The core consumes the other events itself.
            _ => {}
        }
    }

    /// Stops the node, because its branch of a split group has given way to that of this member (V12).
    fn give_way(&mut self, to: NodeId) {
        let aside = match self.data_dir.set_aside() {
            Ok(aside) => aside,
            Err(error) => {
                self.on_storage_error(error);
                return;
            }
        };

        let member = self.shared.name_of(to);
        let address = self.links.address(to);
        self.fail(giving_way::failure(&self.shared.name, member, address, aside));
        self.shared.lease.stop();
    }

    #[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of event needs an arm")]
    fn on_jobs(&mut self, event: scheduler::Event) {
        match event {
            scheduler::Event::Answered { ticket, answer } => {
                self.application.replies().on_job_answer(ticket, answer);
            }
            scheduler::Event::Changed(names) => {
                self.shared.job_watchers.wake(&names);
                self.save_jobs(names);
            }
            _ => unreachable!("the core has the same version, so all its events are listed"),
        }
    }

    #[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of event needs an arm")]
    fn on_fitness(&mut self, event: disk::Event) {
        let text = match event {
            disk::Event::TestWanted => return self.data_dir.test_speed(),
            disk::Event::Stalling => fitness::stalling(),
            disk::Event::Resting { probation } => {
                let unfitness = self.stack().unfitness(self.now).expect("a rest has a cause");
                fitness::resting(unfitness.cause, probation)
            }
            disk::Event::Recovered => fitness::RECOVERED.into(),
            disk::Event::Full => fitness::FULL.into(),
            disk::Event::HasRoom => fitness::HAS_ROOM.into(),
            disk::Event::FullMember(member) => {
                fitness::unfit_member(Cause::FullDisk, &self.shared.name_of(member))
            }
            disk::Event::SlowMember(member) => {
                fitness::unfit_member(Cause::SlowDisk, &self.shared.name_of(member))
            }
            disk::Event::StallingMember(member) => {
                fitness::unfit_member(Cause::Stalls, &self.shared.name_of(member))
            }
            _ => unreachable!("the core has the same version, so all its events are listed"),
        };
        self.application.emit(&Event::Link(text));
    }

    fn save_jobs(&mut self, names: Vec<LockName>) {
        if let Some(file) = self.data_dir.jobs() {
            file.note_changed(names);
        }
    }

    #[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of event needs an arm")]
    fn on_holds(&mut self, event: holds::Event) {
        match event {
            holds::Event::Answered { ticket, answer } => {
                self.application.replies().on_hold_answer(ticket, answer);
            }
            holds::Event::Save(save) => self.data_dir.save_holds(*save),
            _ => unreachable!("the core has the same version, so all its events are listed"),
        }
    }

    #[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of event needs an arm")]
    fn on_roles(&mut self, event: roles::Event) {
        match event {
            roles::Event::Plan(plan) => {
                for voter in &plan.voters {
                    self.shared.learn(&voter.name);
                }
                self.shared.plan.send_replace(Some(plan));
                self.save_members(Vec::new());
            }
            roles::Event::HandedOver => _ = self.shared.is_handed_over.send_replace(true),
            roles::Event::Role { observes } => {
                // The record of a former member says the same, and its disk may be too slow to wait for.
                let has_record = self.stack().last_view().is_some_and(|last| last.stored > 0);
                if observes
                    && !has_record
                    && let Err(error) = self.data_dir.note_observed()
                {
                    return self.on_storage_error(error);
                }

                self.shared.observes.send_replace(observes);
                self.save_members(Vec::new());
            }
            _ => unreachable!("the core has the same version, so all its events are listed"),
        }
    }

    #[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of event needs an arm")]
    fn on_values(&mut self, event: values::Event) {
        let file = self.data_dir.values();
        match event {
            values::Event::Changed(value) => {
                if let Some(file) = file {
                    file.save(value);
                }
                self.announce_values();
            }
            values::Event::Forgotten(topic) => {
                if let Some(file) = file {
                    file.forget(topic);
                }
            }
            values::Event::Refused { ticket, reason } => {
                let error = RetainError::from_refusal(reason);
                self.application.replies().on_value_refused(ticket, error);
            }
            values::Event::Exchanged(ticket) => _ = self.shared.exchanged.send_replace(ticket),
            values::Event::Accepted(batch) => {
                if let Some(file) = file {
                    file.save_batch(batch);
                }
            }
            values::Event::Decided { ticket, outcome } => {
                self.application.replies().on_change_decided(ticket, outcome);
            }
            values::Event::Current(ticket) => _ = self.shared.current.send_replace(ticket),
            // The stack consumes this event itself.
            values::Event::Publish { .. } => {}
            _ => unreachable!("the core has the same version, so all its events are listed"),
        }
    }

    /// Asks the disk to report when it has the values of this batch.
    fn mark_values(&mut self) {
        let end = self.values_end();
        if let Some(file) = self.data_dir.values() {
            file.mark(end);
        }
    }

    fn values_end(&self) -> u64 {
        self.stack().values().map_or(0, |values| values.table().end())
    }

    fn announce_holds(&self) {
        let has_any = self.stack().holds().is_some_and(|holds| holds.count() > 0);
        self.shared.has_holds.send_if_modified(|had| std::mem::replace(had, has_any) != has_any);
    }

    fn announce_fitness(&self) {
        let state = self.stack().unfitness(self.now);
        self.shared.unfitness.send_if_modified(|known| std::mem::replace(known, state) != state);

        let may = self.stack().may_yield(self.now);
        self.shared.may_yield.send_if_modified(|old| std::mem::replace(old, may) != may);
    }

    fn announce_full_members(&mut self) {
        let names = self.stack().full_members(self.now);
        if *self.shared.full_members.borrow() != names {
            self.application.emit(&Event::Link(fitness::full_members(&names)));
            self.shared.full_members.send_replace(names);
        }
    }

    fn announce_kept_rumors(&self) {
        let Some(gossip) = self.stack().gossip() else { return };

        let known = *self.shared.kept_end.borrow();
        let end = self.stack().kept_end();
        if end <= known {
            return;
        }

        if self.stack().receipt_end(gossip.own_origin(), known) < end {
            self.shared.receipts_from.store(end, Ordering::Release);
        }
        self.shared.kept_end.send_replace(end);
    }

    fn announce_values(&self) {
        let end = self.values_end();
        self.shared.values_end.send_if_modified(|known| std::mem::replace(known, end) != end);
    }

    fn on_gossip(&mut self, event: gossip::Event) {
        let application = &mut self.application;
        match event {
            gossip::Event::Heard(rumor) => {
                // Subscribers take each message of a block alone, so all count towards the batch.
                self.inputs += rumor.topic.messages() as usize - 1;
                application.on_rumor(rumor);
            }
            gossip::Event::InOrder { missed, heard } => application.on_fifo_rumor(missed, heard),
            gossip::Event::Published { ticket, sequence } => {
                application.replies().on_published(ticket, sequence);
            }
            gossip::Event::Refused { ticket, reason } => application.refuse_rumor(ticket, reason),
            gossip::Event::HeardBy { sequence, heard, lacking, missing } => {
                application.on_reach(sequence, heard, lacking, missing);
            }
            gossip::Event::NeighborUp(peer) => application.emit(&Event::NeighborUp(peer)),
            gossip::Event::Member(member) => self.on_member(member),
            gossip::Event::LinkWanted { name, address } => {
                self.shared.learn(&name);
                self.links.choose(name, address);
            }
            gossip::Event::LinkUnwanted(peer) => {
                self.flush_recording();
                self.links.release(peer);
            }
            gossip::Event::ContactWanted => self.links.join_again(),
            gossip::Event::NameTaken { address } => {
                self.fail(Failure::NameTaken { name: self.shared.name.clone(), address });
            }
            gossip::Event::NetworkFull => self.fail(Failure::NetworkFull),
        }
    }

    fn on_member(&mut self, member: gossip::Member) {
        let is_contact = |roster| members::concerns_contacts(&member, self.machine.stack(), roster);
        if member.in_group || self.data_dir.roster().is_some_and(is_contact) {
            self.save_members(Vec::new());
        }

        let gossip::Member { name, address, state, .. } = member;
        self.links.admission().note_member(&address, state == gossip::MemberState::Alive);
        self.shared.learn(&name);
        self.application.emit(&Event::Member { name: name.to_string(), address, state });
    }

    /// Tells the links which group this node is in, and saves its members for the next start.
    fn note_group(&mut self) {
        let stack = self.machine.stack();
        let origin = stack.branch().map_or(0, |branch| branch.origin);
        self.shared.origin.store(origin, Ordering::Relaxed);
        self.links.admission().set_group(stack.open_group(), origin);

        self.save_members(Vec::new());
    }

    /// Saves the addresses and names of the members, and the names of these other senders.
    pub(super) fn save_members(&mut self, other_senders: Vec<Name>) {
        let stack = self.machine.stack();
        self.shared.strays.update(|check| members::update_join_check(check, stack));

        if let Some(known) = self.data_dir.roster() {
            let roster = members::roster(stack, known, other_senders);
            self.data_dir.save_roster(roster);
        }
    }
}
