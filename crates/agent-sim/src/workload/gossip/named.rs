//! A named subscriber handles each published message, or hears that it is missing. A finished one does not come again.

use super::{AUDIT_MAX, Gossip, origin_of};
use crate::{
    judge::Fact,
    secs, trace,
    workload::{
        named::{NamedReader, wait_until},
        user::index_of,
    },
};
use roundelay_client::{Client, Error, Event, Message, Stream};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::{Duration, SystemTime},
};

/// The subscriber begins this far back, so that a wrong clock cannot make a new message look older than its start.
const FIRST_PERIOD: Duration = secs(20);

/// The index of a write, and the time of one of its publications.
type Publication = (usize, SystemTime);

#[derive(Default)]
pub(super) struct Progress {
    /// The next audit covers the time from here on: its first message, or the last audit.
    start: Option<Duration>,
    /// The writes that have reached the handler, each with the last time.
    attempts: BTreeMap<usize, Duration>,
    handled: BTreeSet<usize>,
    /// The last message of this run. It may come again until the subscriber has saved its progress.
    last: Option<Publication>,
    saved: BTreeSet<Publication>,
    /// The time of its last notice of missed messages, for each origin. An empty name stands for all.
    missed: BTreeMap<String, Duration>,
}

impl Gossip {
    /// Checks the named subscriber up to the time when the audit of its machine has begun. That audit has to be over.
    pub(in crate::workload) async fn audit_named(&self, machine: &str, audit: Duration) {
        let earlier = self.writes.borrow().len();
        let handled = || self.named.borrow().handled.range(..earlier).count();

        // The subscriber saves its progress after each message, so a backlog can take long.
        loop {
            let before = handled();
            wait_until(AUDIT_MAX, || self.lack_of_named(machine, audit).is_none()).await;

            let Some(lack) = self.lack_of_named(machine, audit) else { break };
            if handled() == before {
                self.judge.fail(format!("the named subscriber has silently skipped {lack}"));
                break;
            }
        }

        let start = &mut self.named.borrow_mut().start;
        *start = (*start).max(Some(audit));
    }

    /// Names a message that the subscriber still has to handle, or to hear of.
    fn lack_of_named(&self, machine: &str, audit: Duration) -> Option<String> {
        let progress = self.named.borrow();
        let Some(start) = progress.start else { return Some("all messages".into()) };

        let is_owed = |index: &usize| {
            let write = &self.writes.borrow()[*index];
            let due = progress.attempts.get(index).copied().unwrap_or(write.began);
            let is_reported =
                |origin: &str| progress.missed.get(origin).is_some_and(|time| *time > due);
            if !(start..audit).contains(&due) || is_reported(&write.origin) {
                return false;
            }

            // An unknown gap passes no message, so the subscriber still gets each one that its agent has.
            if write.readers.get(machine).is_some_and(|read| *read > audit) {
                return true;
            }
            if !write.answer.is_confirmed_by(audit) || is_reported("") {
                return false;
            }

            let may_be_lost = write.is_missed || self.excuse_absence(*index).is_some();
            !may_be_lost || self.is_before_end_of_all(write)
        };

        let writes = self.writes.borrow().len();
        let lack = (0..writes).filter(|index| !progress.handled.contains(index)).find(is_owed);
        lack.map(|index| self.topic(index))
    }

    fn on_named_message(&self, publication: Publication) {
        let (index, _) = publication;
        let progress = &mut *self.named.borrow_mut();
        progress.start.get_or_insert_with(trace::now);

        // A second publication of the same write is a matter of ids, which the other subscribers check.
        progress.saved.extend(progress.last.replace(publication));
        if progress.saved.contains(&publication) {
            let topic = self.topic(index);
            self.judge.fail(format!("the named subscriber gets the finished {topic} again"));
        }

        let earlier_attempt = progress.attempts.insert(index, trace::now());
        if earlier_attempt.is_some() && !progress.handled.contains(&index) {
            self.judge.count("checked: unfinished published message");
        }
    }

    /// The subscriber may lag behind the rounds, so the cause of a notice can be anywhere in the run.
    fn on_named_notice(&self, machine: &str, notice: &str) {
        trace::note(format!("{}: {notice}", Self::NAME));
        let origin = origin_of(notice);
        self.named.borrow_mut().missed.insert(origin.into(), trace::now());

        let has_ended =
            |name: &str| self.judge.has_hit(name, Duration::ZERO, &[Fact::Stopped, Fact::Crashed]);
        let has_cause = if origin.is_empty() {
            has_ended(machine)
        } else {
            has_ended(origin) || self.setup.displaces_published()
        };
        if !has_cause {
            self.judge.fail(notice);
        }
    }
}

impl NamedReader for Gossip {
    type Message = Message;
    const NAME: &'static str = "named-subscriber";

    async fn open(&self, client: &Client, dir: &Path) -> Result<Stream<Message>, Error> {
        self.named.borrow_mut().last = None;
        client.subscribe(&self.pattern()).name(Self::NAME).state_dir(dir).since(FIRST_PERIOD).await
    }

    fn on_event(&self, machine: &str, event: Event<Message>) {
        match event {
            Event::Message(message) => {
                self.on_named_message((index_of(&message.payload), message.time));
            }
            Event::Missed(notice) => self.on_named_notice(machine, &notice),
            _ => {}
        }
    }

    fn on_handled(&self) {
        let progress = &mut *self.named.borrow_mut();
        progress.handled.extend(progress.last.map(|(index, _)| index));
    }

    fn on_closed(&self) {
        let progress = &mut *self.named.borrow_mut();
        progress.saved.extend(progress.last.take());
    }

    fn start_over(&self) {
        self.named.take();
    }
}

mod tests {
    use super::*;
    use crate::{
        dice::Dice,
        fleet::{Fleet, Setup},
        judge::Judge,
        workload::{gossip::Kind, user::Answer},
    };
    use std::{rc::Rc, time::UNIX_EPOCH};

    const GAP: &str = "1 message is missing: published by n0 on this topic";
    const UNKNOWN_GAP: &str = "messages may be missing";

    /// Returns the checks of a confirmed message of `n0`, whose handler has failed a second ago.
    fn unfinished(judge: Rc<Judge>) -> Gossip {
        let gossip = Gossip::new(judge, Kind::Message, Setup::of(3));
        let index = gossip.begin("n0");
        gossip.writes.borrow_mut()[index].answer = Answer::Confirmed(trace::now());

        gossip.on_named_message((index, UNIX_EPOCH));
        gossip.named.borrow_mut().last = None;
        trace::advance(secs(1));
        gossip
    }

    fn has_lack(gossip: &Gossip) -> bool {
        gossip.lack_of_named("n1", trace::now()).is_some()
    }

    #[test]
    fn audit_fails_without_the_unfinished_message() {
        let mut fleet = Fleet::new(Setup::of(1), Dice::new(0));
        let gossip = unfinished(Rc::clone(&fleet.judge));

        fleet.run(0, async move { gossip.audit_named("n0", trace::now()).await });
        fleet.judge.expect_violation("silently skipped Message/0");
    }

    #[test]
    fn message_is_owed_until_it_is_handled() {
        let gossip = unfinished(Judge::of_three());
        gossip.on_named_message((0, UNIX_EPOCH));
        trace::advance(secs(1));
        assert!(has_lack(&gossip));

        gossip.on_handled();
        assert!(!has_lack(&gossip));
        gossip.judge.expect_excuses(&[]);
    }

    #[test]
    fn message_that_has_ended_with_all_agents_needs_a_notice() {
        for notice in [GAP, UNKNOWN_GAP] {
            let gossip = unfinished(Judge::of_three());
            for machine in ["n0", "n1", "n2"] {
                gossip.judge.record(machine, Fact::Crashed);
            }
            assert!(has_lack(&gossip));

            gossip.on_named_notice("n1", notice);
            assert!(!has_lack(&gossip));
            gossip.judge.expect_excuses(&[]);
        }
    }

    #[test]
    fn unknown_gap_does_not_replace_a_stored_message() {
        let gossip = unfinished(Judge::of_three());
        gossip.on_named_notice("n1", UNKNOWN_GAP);
        let audit = trace::now();

        trace::advance(secs(1));
        gossip.note_read(0, "n1");
        assert_eq!(gossip.lack_of_named("n1", audit).unwrap(), "Message/0");
    }

    #[test]
    fn notice_without_a_cause_fails() {
        let gossip = unfinished(Judge::of_three());
        for notice in [GAP, UNKNOWN_GAP] {
            gossip.on_named_notice("n1", notice);
            gossip.judge.expect_violation(notice);
        }
    }

    #[test]
    fn finished_message_that_comes_again_fails() {
        let go_on: fn(&Gossip) = |gossip| gossip.on_named_message((1, UNIX_EPOCH));

        for save in [go_on, Gossip::on_closed] {
            let gossip = unfinished(Judge::of_three());
            gossip.on_named_message((0, UNIX_EPOCH));
            gossip.on_handled();
            save(&gossip);

            gossip.on_named_message((0, UNIX_EPOCH));
            gossip.judge.expect_violation("gets the finished Message/0 again");
        }
    }
}
