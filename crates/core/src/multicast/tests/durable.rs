//! The durable log (T9).

use super::*;
use crate::{
    testing::instance_id,
    view::{Record, Saved, Value},
};

fn durable_config(position: usize) -> Config {
    let bytes = 1 << 30;
    Config { durable: true, unread_bytes_max: bytes, history_bytes_max: bytes, ..config(position) }
}

/// The member at `position` of three.
fn durable(position: usize) -> Driver {
    let mut driver = Driver::outside(durable_config(position));
    assert_eq!(driver.bootstrap(3), [appends(1, began())]);
    driver
}

fn appends(number: u64, line: Line) -> Out {
    Effect::Append(LogEntry { number, line })
}

fn began() -> Line {
    Line::Began { view: view(1, 3).into(), cut: Cut::bootstrap(3).into(), position: 0 }
}

fn message(sender: u16, sequence: u64, time: u64, payload: &'static str) -> Line {
    Line::Message { sender, sequence, time, payload: payload.into() }
}

/// A new instance that represents an earlier one in `view`, and its first effects.
fn restore(position: usize, view: &View, cut: &Cut, log: Vec<LogEntry>) -> (Driver, Vec<Out>) {
    let mut driver = Driver::outside(durable_config(position));
    let record = Record::of(1, vec![instance_id(9)], Value::first(view.clone(), 0));

    let mut effects = driver.handle(Input::Start(Some(Box::new(Saved { record, log }))));
    effects.extend(driver.command(Command::Restore { view: view.clone(), cut: cut.clone() }));
    (driver, effects)
}

/// A new instance of p2 in view 1, with this log.
fn restarted(lines: &[Line]) -> (Driver, Vec<Out>) {
    let log = (1..).zip(lines.to_vec()).map(|(number, line)| LogEntry { number, line });
    restore(1, &view(1, 3), &Cut::bootstrap(3), log.collect())
}

#[test]
fn message_is_acknowledged_once_durable() {
    let mut b = durable(1);
    assert_eq!(b.receive(0, data(1, 1, "x")), [appends(2, message(0, 1, 1, "x")), BEAT_TIMER]);

    assert_eq!(b.handle(Input::Appended(1)), []);
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], plain_clock(1, 0, &[0, 0, 0]))]);

    assert_eq!(b.handle(Input::Appended(2)), [FLUSH]);
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], plain_clock(1, 0, &[1, 0, 0]))]);
}

#[test]
fn own_receipt_counts_once_durable() {
    let mut b = durable(1);
    b.receive(0, data(1, 1, "x"));
    assert_eq!(b.receive(2, plain_clock(1, 0, &[0, 0, 0])), [], "a restart could still lose it");
    assert_eq!(b.handle(Input::Appended(2)), [FLUSH, delivered(1, 1, 0, 1, "x")]);
}

#[test]
fn member_does_not_request_own_clock() {
    let mut b = durable(1);
    b.receive(0, data(1, 1, "x"));
    b.pass(HEARTBEAT);

    let asked = b.fire(Timer::Heartbeat);
    let asks = |member: usize| asked.contains(&one(member, Body::Want { from: 1, to: 0 }));
    assert_eq!([0, 1, 2].map(asks), [false, false, true]);
}

#[test]
fn message_is_sent_once_durable() {
    let mut a = durable(0);
    assert_eq!(a.send(7, "x"), [appends(2, message(0, 1, 1, "x")), BEAT_TIMER]);
    assert_eq!(a.send(8, "y"), [appends(3, message(0, 2, 2, "y"))]);

    a.receive(1, data(1, 9, "z"));
    assert_eq!(a.fire(Timer::Flush), [all(&[1, 2], plain_clock(0, 0, &[0, 0, 0]))]);

    assert_eq!(a.handle(Input::Appended(2))[..1], [all(&[1, 2], data(1, 1, "x"))]);
    assert_eq!(a.handle(Input::Appended(4))[..1], [all(&[1, 2], data(2, 2, "y"))]);
    assert_eq!(a.fire(Timer::Flush), [all(&[1, 2], plain_clock(9, 2, &[2, 1, 0]))]);
}

#[test]
fn cut_is_gathered_once_durable() {
    let mut b = durable(1);
    b.receive(0, data(1, 1, "x"));
    b.command(Command::Wedge);

    assert_eq!(b.gather(&cut(&[1, 0, 0], 1), &[]), [FETCH_TIMER]);
    assert_eq!(b.handle(Input::Appended(2)), GATHERED);
}

/// Other members drop messages that all have reported, but a restart loses what is not on disk.
#[test]
fn report_contains_durable_messages() {
    let reports = |written| {
        let mut b = durable(1);
        b.receive(0, data(1, 1, "x"));
        b.receive(0, data(2, 2, "y"));
        b.handle(Input::Appended(written));
        b.command(Command::Wedge);
        b.handle(Input::Appended(3));
        b.machine.report().map(|report| report.received)
    };

    assert_eq!(reports(1), Some(vec![0, 0, 0]));
    assert_eq!(reports(2), Some(vec![1, 0, 0]));
}

/// A message that no member has reported is not in the cut, so its sender sends it again (T10).
#[test]
fn unwritten_message_moves_to_next_view() {
    let mut a = durable(0);
    a.send(7, "mine");
    a.receive(1, data(1, 9, "x"));
    a.command(Command::Wedge);

    let view = view(2, 3);
    let cut = cut(&[0; 3], 9);
    a.close(&cut);
    let installed = a.install(view.clone(), &cut);

    let began = appends(4, Line::Began { view: view.into(), cut: cut.into(), position: 0 });
    assert_eq!(installed[..2], [began, appends(5, message(0, 1, 10, "mine"))]);
    assert!(a.handle(Input::Appended(5)).contains(&all_in(2, &[1, 2], data(1, 10, "mine"))));
}

#[test]
fn newcomer_joins_once_durable() {
    let mut d = Driver::outside(durable_config(3));
    d.install(view_with(2, &[(0, 1), (1, 1), (2, 1), (3, 2)]), &cut(&[1, 0, 0, 0], 1));
    assert!(!d.receive_in(0, 0, chunk(1, 1..=1, 1)).contains(&FLUSH));
    assert!(d.handle(Input::Appended(2)).contains(&FLUSH));
}

#[test]
fn catch_up_pauses_for_slow_disk() {
    let mut d = Driver::outside(durable_config(3));
    d.catch_up(&[0]);

    // Catch-up continues while at most 1024 entries wait for the disk.
    for last in [256, 512, 768, 1024, 1280] {
        let effects = d.receive_in(0, 0, chunk(last - 255, last - 255..=last, 1 << 20));
        assert_eq!(effects.contains(&request(0, last + 1)), last <= 1024);
    }

    assert!(d.handle(Input::Appended(1280)).contains(&request(0, 1281)));
}

/// The node has caught up with its group before it finds out that view 1 lists an earlier instance.
#[test]
fn voter_in_view_1_keeps_delivered_messages() {
    let mut b = Driver::outside(durable_config(1));
    let record = Record::of_lives(1, &name(1), vec![instance_id(9)]);
    let log = (1..=2).map(|number| LogEntry { number, line: Line::Learned(delivery(number)) });
    b.handle(Input::Start(Some(Box::new(Saved { record, log: log.collect() }))));

    b.command(Command::Restore { view: view(1, 3), cut: Cut::bootstrap(3) });
    assert_eq!(b.status().position, 2, "it would deliver them a second time");
}

/// The node had caught up with another group, and crashed before it logged view 1 of this one.
#[test]
fn order_of_another_group_is_ignored() {
    let foreign = [Line::Learned(delivery(1)), Line::Learned(delivery(2))];
    let (b, effects) = restarted(&foreign);
    assert_eq!(effects[0], appends(3, began()));
    assert_eq!((b.status().position, b.machine.report()), (0, Some(report(&[0; 3], 0))));

    // The entry for the first view makes the log valid.
    let (b, _) = restarted(&[foreign, [began(), message(0, 1, 1, "z")]].concat());
    assert_eq!(b.machine.report().unwrap().received, [1, 0, 0]);
}

/// Without a record of a view, no member relies on the log. The node catches up until it finds
/// out that an earlier instance was a member.
#[test]
fn log_without_record_has_no_memory() {
    let mut b = Driver::outside(durable_config(1));
    let record = Record::of_lives(1, &name(1), vec![instance_id(9)]);
    let log = vec![LogEntry { number: 1, line: Line::Learned(delivery(1)) }];
    b.handle(Input::Start(Some(Box::new(Saved { record, log }))));
    assert_eq!(b.status().position, 1);

    b.catch_up(&[0]);
    let cut = Cut { position: 1, ..Cut::bootstrap(3) };
    assert!(b.command(Command::Restore { view: view(2, 3), cut }).contains(&CANCEL_CATCH_UP));
    assert_eq!(b.machine.report(), None);
    assert_eq!(b.receive_in(0, 0, chunk(2, 2..=2, 2)), []);
}

#[test]
fn restarted_member_reports_and_closes() {
    let lines = [began(), message(0, 1, 1, "x"), message(2, 1, 2, "z"), message(0, 2, 3, "y")];
    let (mut b, _) = restarted(&lines);
    assert_eq!(b.machine.report(), Some(report(&[2, 0, 1], 3)));
    assert_eq!(b.send(1, "mute"), [refused(1, Refusal::NotStarted)]);

    let mut events = b.install(view_with(2, &[(0, 1), (1, 2), (2, 1)]), &cut(&[2, 0, 1], 3));
    events.retain(|effect| matches!(effect, Effect::Emit(_)));
    assert_eq!(events[..2], [delivered(1, 1, 0, 1, "x"), delivered(2, 2, 2, 1, "z")]);
    assert_eq!(events[2..], [delivered(3, 3, 0, 2, "y")]);
}

#[test]
fn incomplete_log_gives_no_report() {
    let report_of = |lines: &[Line]| restarted(lines).0.machine.report();
    assert_eq!(report_of(&[Line::Unlogged]), None);
    assert_eq!(report_of(&[began(), message(0, 1, 1, "x"), message(0, 3, 3, "z")]), None, "a gap");

    // The node crashed before it logged the view, so it has acknowledged nothing.
    assert_eq!(report_of(&[]), Some(report(&[0; 3], 0)));
}

/// The view continued without this member, so it had not delivered the second message. The order
/// continues with those from catch-up.
#[test]
fn missed_messages_are_not_delivered() {
    let in_view = [began(), message(0, 1, 1, "x"), message(0, 2, 2, "y")];
    let outside = [Line::Missed { from: 2, to: 2 }, Line::Learned(delivery(3))];
    let (_, effects) = restarted(&[&in_view[..], &outside].concat());
    assert_eq!(
        effects[..3],
        [delivered(1, 1, 0, 1, "x"), missed(2, 2), delivered(3, 3, 0, 3, "x")]
    );
}

/// Entries before a mark are kept while another member may be missing their messages.
#[test]
fn unstable_messages_survive_restart() {
    let mark =
        Line::Mark { view: view(1, 3).into(), delivered: vec![1, 0, 0], position: 1, since: 0 };
    let (mut b, _) = restarted(&[message(0, 1, 1, "x"), message(0, 2, 2, "y"), mark]);
    assert_eq!(b.machine.report().unwrap().received, [2, 0, 0]);

    let answer = [one(2, fetched(0, 1, 1, "x")), one(2, fetched(0, 2, 2, "y"))];
    assert_eq!(b.receive(2, fetch(0, 1, 2)), answer);
}

/// The log of a group with one member. Entries become durable some inputs later.
struct Disk {
    driver: Driver,
    entries: Vec<LogEntry>,
    durable: u64,
    sent: u64,
    view: View,
    cut: Cut,
}

impl Disk {
    fn new() -> Self {
        let mut disk = Self {
            driver: Driver::outside(durable_config(0)),
            entries: Vec::new(),
            durable: 0,
            sent: 0,
            view: view(1, 1),
            cut: Cut::bootstrap(1),
        };
        disk.install();
        disk
    }

    fn install(&mut self) {
        let effects = self.driver.install(self.view.clone(), &self.cut);
        self.perform(effects);
    }

    fn perform(&mut self, effects: Vec<Out>) {
        for effect in effects {
            match effect {
                Effect::Append(entry) => self.entries.push(entry),
                Effect::Trim(number) => self.entries.retain(|entry| entry.number > number),
                _ => {}
            }
        }
    }

    fn send(&mut self) {
        self.sent += 1;
        let effects = self.driver.send(self.sent, "x");
        self.perform(effects);
    }

    /// Makes all entries durable except the last `pending` ones.
    fn sync(&mut self, pending: u64) {
        let last = self.entries.last().map_or(0, |last| last.number);
        self.durable = self.durable.max(last.saturating_sub(pending));
        let effects = self.driver.handle(Input::Appended(self.durable));
        self.perform(effects);
    }

    fn next_view(&mut self) {
        self.cut = Cut { stable: vec![self.sent], ..cut(&[self.sent], self.sent) };
        self.view.number += 1;
        self.driver.close(&self.cut);
        self.install();
    }

    /// The node crashes, restarts, and joins again.
    fn restart(&mut self) {
        self.entries.retain(|entry| entry.number <= self.durable);
        let (driver, effects) = restore(0, &self.view, &self.cut, self.entries.clone());
        self.driver = driver;
        self.perform(effects);

        let end = self.driver.machine.report().expect("the log is complete").received[0];
        let position = self.cut.position + end;
        let number = self.view.number + 1;
        self.cut = Cut { stable: vec![end], begins: vec![0], position, ..cut(&[end], 1 << 20) };
        self.view = view_with(number, &[(0, number)]);

        self.install();
        self.sync(0);
    }

    /// The reported sequence and the history of a new instance, if the node crashes now.
    fn after_crash(&self) -> (Option<u64>, Vec<u64>) {
        let log = self.entries.iter().filter(|entry| entry.number <= self.durable).cloned();
        let machine = restore(0, &self.view, &self.cut, log.collect()).0.machine;
        let history = machine.history(0).map(|delivery| delivery.position).collect();
        (machine.report().map(|report| report.received[0]), history)
    }
}

/// After every crash, the trimmed log contains enough. It does not grow.
#[test]
fn trimmed_log_is_sufficient() {
    for per_view in [3, 7, 500] {
        let mut disk = Disk::new();
        for n in 1..=500 {
            disk.send();
            assert_eq!(disk.after_crash().0, Some(n - 1), "{per_view} per view");

            disk.sync(0);
            assert_eq!(disk.after_crash().0, Some(n), "{per_view} per view");

            if n % per_view == 0 {
                disk.next_view();
                disk.sync(0);

                // The log keeps as many messages as the memory.
                let (report, history) = disk.after_crash();
                assert_eq!(report, Some(n), "{per_view} per view");
                assert!(history.into_iter().eq(n.max(10) - 9..=n), "{per_view} per view");
            }

            assert!(disk.entries.len() < 90, "{} entries: {per_view}", disk.entries.len());
        }
    }
}

#[test]
fn log_keeps_what_the_application_has_not_saved() {
    let mut disk = Disk::new();
    disk.driver.command(Command::Keep { after: 20 });
    for _ in 0..200 {
        disk.send();
        disk.sync(0);
    }
    disk.next_view();
    disk.sync(0);

    let (mut restarted, _) = restore(0, &disk.view, &disk.cut, disk.entries.clone());
    assert_eq!(restarted.machine.history(0).count(), 10);
    restarted.command(Command::Keep { after: 20 });
    assert!(restarted.machine.history(0).map(|delivery| delivery.position).eq(21..=200));

    disk.driver.command(Command::Keep { after: 200 });
    disk.sync(0);
    assert!(disk.entries.len() < 90, "{} entries", disk.entries.len());
}

#[test]
fn restarts_do_not_grow_the_log() {
    let mut disk = Disk::new();
    for restarts in 1..=30 {
        for _ in 0..30 {
            disk.send();
            disk.sync(0);
        }

        disk.restart();
        assert_eq!(disk.cut.position, 30 * restarts);
        let entries = disk.entries.len();
        assert!(entries < 120, "{entries} entries after {restarts} restarts");
    }
}

#[test]
fn log_is_trimmed_only_when_durable() {
    let mut disk = Disk::new();
    for _ in 1..=200 {
        disk.send();
        disk.sync(4);
        assert!(disk.after_crash().0.is_some());
    }
}
