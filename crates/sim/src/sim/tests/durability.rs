//! Durability, tested with a small protocol whose instances must not contradict each other.
//! Careless variants show that the simulated disk can reveal such errors.

use super::*;

/// When a [`Promiser`] saves, and when it sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Care {
    /// It saves before it sends, and reports entries when they are durable.
    Careful,
    /// It sends before it saves.
    SendsFirst,
    /// It reports entries when it has appended them.
    ReportsOnAppend,
}

/// Promises the first requested number forever, and repeats this promise to its peer. It appends
/// each number to a log, and reports the last entry.
#[derive(Clone, Debug)]
struct Promiser {
    care: Care,
    promised: Option<u64>,
    appended: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Claim {
    Promised(u64),
    Logged(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Task {
    Promise(u64),
    Append,
}

const PEER: NodeId = NodeId::from_raw(1);

impl Protocol for Promiser {
    type Message = Claim;
    type Timer = ();
    type Command = Task;
    type Event = ();

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        match input {
            Input::Start(record) => self.promised = record.map(|saved| saved.record.cluster),
            Input::Command(Task::Promise(number)) => {
                let new = self.promised.is_none();
                let promised = *self.promised.get_or_insert(number);
                if self.care == Care::SendsFirst {
                    cx.send(PEER, Claim::Promised(promised));
                }
                if new {
                    cx.save(Record { cluster: promised, ..record() });
                }
                if self.care != Care::SendsFirst {
                    cx.send(PEER, Claim::Promised(promised));
                }
            }
            Input::Command(Task::Append) => {
                if self.appended == 0 {
                    cx.save(record()); // Only members have a log.
                }
                self.appended += 1;
                cx.append(entry(self.appended));
                if self.care == Care::ReportsOnAppend {
                    cx.send(PEER, Claim::Logged(self.appended));
                }
            }
            Input::Appended(up_to) if self.care != Care::ReportsOnAppend => {
                cx.send(PEER, Claim::Logged(up_to));
            }
            _ => {}
        }
    }
}

fn promiser(care: Care) -> Promiser {
    Promiser { care, promised: None, appended: 0 }
}

fn pair(seed: u64, care: Care) -> Simulator<Promiser> {
    let mut sim = Simulator::new(Dice::new(seed), Settings::default());
    for n in 0..2 {
        sim.add(id(n), promiser(care), Clock::default(), at(0));
    }
    sim
}

/// Returns the messages that the peer has received by `limit` milliseconds.
fn claims_until(sim: &mut Simulator<Promiser>, limit: u64) -> Vec<Claim> {
    let message = |(_, input)| match input {
        Input::Message { message, .. } => Some(message),
        _ => None,
    };
    inputs(sim, 1, limit).into_iter().filter_map(message).collect()
}

/// Returns the promises of an instance with a planned crash, and of the next one.
fn promises(care: Care, crash_point: CrashPoint, keeps_disk: bool) -> Vec<Claim> {
    let mut sim = pair(1, care);
    sim.plan_crash(id(0), crash_point);
    sim.command_at(at(10), id(0), Task::Promise(5));
    let mut claims = claims_until(&mut sim, 20);
    assert!(!sim.runs(id(0)), "the first promise triggers the crash");
    sim.restart(id(0), promiser(care), keeps_disk);
    sim.command_at(at(40), id(0), Task::Promise(6));
    claims.extend(claims_until(&mut sim, 50));
    claims
}

#[test]
fn failed_save_stops_later_effects() {
    let claims = |care| promises(care, CrashPoint::FailedSave, true);
    assert_eq!(claims(Care::Careful), [Claim::Promised(6)]);
    assert_eq!(claims(Care::SendsFirst), [Claim::Promised(5), Claim::Promised(6)]);
}

#[test]
fn crash_keeps_earlier_effects() {
    let claims = |care, keeps_disk| promises(care, CrashPoint::BetweenEffects, keeps_disk);
    // The number was saved but not sent.
    assert_eq!(claims(Care::Careful, true), [Claim::Promised(5)]);
    assert_eq!(claims(Care::SendsFirst, true), [Claim::Promised(5), Claim::Promised(6)]);
    // On a new machine, the promise is lost.
    assert_eq!(claims(Care::Careful, false), [Claim::Promised(6)]);
}

#[test]
fn healing_cancels_planned_crash() {
    let mut sim = pair(1, Care::Careful);
    sim.plan_crash(id(0), CrashPoint::FailedSave);
    sim.heal();
    sim.command_at(at(10), id(0), Task::Promise(5));
    assert_eq!(claims_until(&mut sim, 20), [Claim::Promised(5)]);
    assert!(sim.runs(id(0)));
    assert_eq!(sim.disk(id(0)).record().map(|record| record.cluster), Some(5));
}

/// Returns how many entries were reported but lost with the power.
fn lost_entries(seed: u64, care: Care) -> u64 {
    let mut sim = pair(seed, care);
    for n in 0..20 {
        sim.command_at(at(10 + n), id(0), Task::Append);
    }
    let claims = claims_until(&mut sim, 25);
    sim.crash(id(0));
    sim.restart(id(0), promiser(care), true);
    let claims = claims.iter().map(|claims| match claims {
        Claim::Logged(up_to) => *up_to,
        Claim::Promised(_) => 0,
    });
    let log = sim.disk(id(0)).log();
    assert!(log.iter().map(|entry| entry.number).eq(1..=log.len() as u64));
    claims.max().unwrap_or(0).saturating_sub(log.len() as u64)
}

#[test]
fn entry_is_durable_once_reported() {
    assert!((0..100).all(|seed| lost_entries(seed, Care::Careful) == 0));
    assert!((0..100).any(|seed| lost_entries(seed, Care::ReportsOnAppend) > 0));
}

#[test]
fn stopped_process_keeps_its_log() {
    let mut sim = pair(1, Care::Careful);
    sim.command_at(at(10), id(0), Task::Append);
    inputs(&mut sim, 0, 10);
    sim.stop(id(0));
    sim.restart(id(0), promiser(Care::Careful), true);
    assert_eq!(sim.disk(id(0)).log(), [entry(1)]);
}
