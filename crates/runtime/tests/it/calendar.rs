//! Cron expressions, and two years of calls from machines whose clocks differ.

use jiff::{SignedDuration, Timestamp, civil::DateTime, tz::TimeZone};
use rand_core::SeedableRng as _;
use roundelay::{
    InstanceId, LockName, Mode, Name, Time, View,
    calendar::{Calendar, Zone},
    core::{
        Context, Effect, Input, Member, Protocol as _, Rng, rules,
        scheduler::{Answer, Command, Event, Scheduler},
    },
    jobs::{Outcome, Report, Request, Skip, Timing},
};
use roundelay_fuzz::{Random, check};
use std::{collections::BTreeMap, iter::successors, num::NonZeroU32, time::Duration};

const MINUTE: u64 = 60_000;
/// All times of the tested schedules and zones are multiples of this.
const STEP: u64 = 15 * MINUTE;
/// 1 January 2027.
const START: u64 = 1_798_761_600_000;
const END: u64 = START + 731 * 24 * 60 * MINUTE;
const ATTEMPTS: u32 = 3;
/// Stands for the exit code of a run that never reports back.
const DIED: u32 = 2;

/// An expression, and what it means for a local time.
type Meaning = (&'static str, fn(DateTime) -> bool);

const SCHEDULES: [Meaning; 8] = [
    ("30 2 * * *", |at| (at.hour(), at.minute()) == (2, 30)),
    ("0 2 * * Monday-fri", |at| (at.hour(), at.minute()) == (2, 0) && weekday(at) <= 5),
    ("@daily", |at| (at.hour(), at.minute()) == (0, 0)),
    ("15 1-3 * * 0", |at| (1..=3).contains(&at.hour()) && at.minute() == 15 && weekday(at) == 7),
    ("0 0 1,31 * *", |at| (at.hour(), at.minute()) == (0, 0) && [1, 31].contains(&at.day())),
    ("0 */6 * * *", |at| at.hour() % 6 == 0 && at.minute() == 0),
    ("0 * * * sun", |at| at.minute() == 0 && weekday(at) == 7),
    ("*/30 2 * * sun", |at| at.hour() == 2 && at.minute() % 30 == 0 && weekday(at) == 7),
];

/// The clocks of Havana change at midnight, and those of Lord Howe Island by half an hour.
const ZONES: [&str; 4] =
    ["Europe/Berlin", "America/Havana", "Australia/Lord_Howe", "Asia/Kathmandu"];

fn weekday(at: DateTime) -> i8 {
    at.weekday().to_monday_one_offset()
}

/// Lists the times of a schedule without the calendar, by watching a clock as cron does.
fn times((expression, matches): Meaning, zone: &str) -> Vec<u64> {
    let zone = TimeZone::get(zone).unwrap();
    let local = |ms: u64| zone.to_datetime(Timestamp::from_millisecond(ms.cast_signed()).unwrap());

    let follows_clock = expression.split(' ').take(2).any(|field| field.starts_with('*'));
    let mut passed = local(START - STEP);
    let mut is_time = |ms: &u64| {
        let now = local(*ms);
        let mut has_matched = false;
        while passed < now {
            passed += SignedDuration::from_millis(STEP.cast_signed());
            has_matched |= matches(passed);
        }
        if follows_clock { matches(now) } else { has_matched }
    };
    (START..END).step_by(STEP as usize).filter(|ms| is_time(ms)).collect()
}

/// The only member of a group, and the runs that it has started for each time.
struct Group {
    scheduler: Scheduler,
    fence: u64,
    exit_codes: BTreeMap<u64, Vec<u32>>,
}

impl Group {
    fn new() -> Self {
        let name = Name::new("p1").unwrap();
        let mut own =
            Self { scheduler: Scheduler::new(name.id()), fence: 0, exit_codes: BTreeMap::new() };

        let life = rules::current(InstanceId(1));
        let members = [Member { id: name.id(), name, life, incarnation: 1 }].into();
        let lease = Duration::from_secs(5);
        own.ask(Command::Install(View {
            number: 1,
            members,
            ring: [0].into(),
            mode: Mode::Rest,
            lease,
        }));
        own
    }

    fn ask(&mut self, command: Command) -> Option<Answer> {
        let mut effects = Vec::new();
        let rng = &mut Rng::seed_from_u64(0);
        self.scheduler.handle(
            Input::Command(command),
            &mut Context::new(Time::from_nanos(0), rng, &mut effects),
        );

        effects.into_iter().find_map(|effect| match effect {
            Effect::Emit(Event::Answered { answer, .. }) => Some(answer),
            _ => None,
        })
    }

    /// Makes a call, and returns the reason if it is skipped. A third of the runs fail.
    fn call(&mut self, mut request: Request, random: &mut Random) -> Option<Skip> {
        self.fence += 1;
        let fence = self.fence;
        let lock = request.job.clone();
        request.attempts = NonZeroU32::new(ATTEMPTS);

        let begin = Command::Begin {
            ticket: 1,
            lock: lock.clone(),
            fence,
            request: request.into(),
            waited: Duration::ZERO,
        };
        let attempt = match self.ask(begin).unwrap() {
            Answer::Started { attempt, .. } => attempt,
            Answer::Skipped(skip) => return Some(*skip),
            other => panic!("{other:?}"),
        };

        let exit_code = random.pick(&[0, 0, 0, 0, 1, DIED]);
        if let Some(slot) = attempt.slot {
            self.exit_codes.entry(slot.time_ms).or_default().push(exit_code);
        }
        if exit_code != DIED {
            let report = Report::Ended(Outcome { duration_ms: 1, exit_code });
            assert_eq!(
                self.ask(Command::Report { ticket: 1, job: None, lock, fence, report }),
                Some(Answer::Recorded)
            );
        }
        None
    }
}

/// Returns the calls for one time: their clocks, and whether they catch up. They come in any order, because the
/// clocks of the machines differ by minutes.
fn draw_calls(time_ms: u64, next_ms: u64, random: &mut Random) -> Vec<(u64, bool)> {
    let mut later = || time_ms + random.number() % ((next_ms - time_ms) * 9 / 10);
    let (by_hand, restart) = ((later(), false), (later(), true));

    let is_outage = random.below(10) == 0;
    let machines = if is_outage { 0 } else { 1 + random.below(4) };
    let mut calls: Vec<_> =
        (0..machines).map(|_| (time_ms - MINUTE + random.number() % (6 * MINUTE), false)).collect();

    calls.extend([by_hand, restart].into_iter().filter(|_| random.below(3) == 0));
    calls
}

fn live_through(calendar: &Calendar, times: &[u64], random: &mut Random) {
    let request = |called_ms, catches_up| {
        let machine = Name::new("web1").unwrap();
        calendar.request(LockName::default_lock(), machine, called_ms, catches_up).unwrap()
    };
    let mut group = Group::new();
    assert!(matches!(group.call(request(times[0] - 1, true), random), Some(Skip::New(_))));

    for &[time_ms, next_ms] in times.array_windows() {
        let context =
            || format!("{:?} at {}", calendar.schedule(), calendar.zone().format(time_ms));
        assert_eq!(calendar.next_after(time_ms), Some(next_ms), "{}", context());

        if random.below(5) == 0 {
            let mut out_of_turn = request(time_ms - MINUTE, false);
            out_of_turn.timing = Timing::OutOfTurn;
            assert_eq!(group.call(out_of_turn, random), None);
        }

        // Each call runs for this time until one succeeds or the attempts are used up, and then says which.
        for (called_ms, catches_up) in draw_calls(time_ms, next_ms, random) {
            let before = group.exit_codes.get(&time_ms).cloned().unwrap_or_default();
            let is_right = match group.call(request(called_ms, catches_up), random) {
                Some(Skip::Done(success)) => success.slot_ms() == time_ms && before.contains(&0),
                Some(Skip::Exhausted(_)) => {
                    before.len() == ATTEMPTS as usize && !before.contains(&0)
                }
                Some(_) => false,
                None => {
                    let has_run =
                        group.exit_codes.get(&time_ms).is_some_and(|it| it.len() > before.len());
                    has_run && before.len() < ATTEMPTS as usize && !before.contains(&0)
                }
            };
            assert!(is_right, "{}: call at {called_ms} after {before:?}", context());
        }
    }

    let successes = group.exit_codes.values().filter(|codes| codes.contains(&0)).count();
    assert!(2 * successes > times.len(), "most times succeed");
}

#[test]
fn each_time_of_two_years_has_one_success_or_a_reason() {
    for (zone, meaning) in ZONES.into_iter().flat_map(|zone| SCHEDULES.map(|it| (zone, it))) {
        let calendar = Calendar::new(meaning.0, Zone::named(zone).unwrap()).unwrap();
        let times = times(meaning, zone);
        check(1, |random| live_through(&calendar, &times, random));
    }
}

/// The calls for different times overtake each other, because the clocks differ by more than their distance.
#[test]
fn clocks_minutes_apart_run_each_minute_at_most_once() {
    let calendar = Calendar::new("* * * * *", Zone::utc()).unwrap();

    check(3, |random| {
        let mut group = Group::new();
        let mut calls = Vec::new();
        for _ in 0..4 {
            let behind_ms = random.number() % (5 * MINUTE);
            calls.extend(
                (0..300).map(|minute| START + minute * MINUTE).map(|ms| (ms + behind_ms, ms)),
            );
        }
        calls.sort_unstable();

        for (_, time_ms) in calls {
            let machine = Name::new("web1").unwrap();
            let request =
                calendar.request(LockName::default_lock(), machine, time_ms, false).unwrap();
            match group.call(request, random) {
                Some(Skip::Done(success)) => {
                    assert!(
                        success.slot_ms() >= time_ms
                            && group.exit_codes[&success.slot_ms()].contains(&0)
                    );
                }
                Some(skip) => {
                    assert_eq!(group.exit_codes[&time_ms].len(), ATTEMPTS as usize, "{skip:?}");
                }
                None => {}
            }
        }

        assert_eq!(group.exit_codes.len(), 300, "the first caller of each time runs it");
        for codes in group.exit_codes.values() {
            assert!(!codes[..codes.len() - 1].contains(&0), "{codes:?}");
        }
    });
}

#[test]
fn bad_expression_names_its_field() {
    let cases = [
        ("60 * * * *", "valid minute"),
        ("0 24 * * *", "valid hour"),
        ("0 0 0 * *", "valid day of the month"),
        ("0 0 * foo *", "valid month"),
        ("0 0 * * 8", "valid day of the week"),
        ("61 0 0 * * *", "valid second"),
        ("*/0 * * * *", "valid minute"),
        ("0 2 * *", "has 4"),
        ("", "has 0"),
        ("@reboot", "@daily"),
        ("0 0 30 2 *", "no such day"),
    ];

    for (expression, words) in cases {
        let error = Calendar::new(expression, Zone::utc()).unwrap_err().to_string();
        assert!(error.contains(words), "{expression}: {error}");
    }
}

#[test]
fn day_matches_either_field_unless_one_has_a_star() {
    let first = |expression| {
        let calendar = Calendar::new(expression, Zone::utc()).unwrap();
        calendar.zone().format(calendar.next_after(START).unwrap())
    };

    assert_eq!(first("0 0 13 * mon"), "Mon 2027-01-04 00:00:00 UTC");
    assert_eq!(first("0 0 */2 * mon"), "Mon 2027-01-11 00:00:00 UTC");
}

#[test]
fn only_fixed_times_ignore_a_change_of_the_clocks() {
    /// Midnight in Berlin before the clocks go forward on 28 March 2027, and before they go back on 31 October.
    const NIGHTS: [u64; 2] = [1_806_188_400_000, 1_824_933_600_000];

    for (expression, expected) in [
        ("30 2 * * *", ["03:00+02", "02:30+02"]),
        ("30 1-3 * * *", ["01:30+01 03:00+02 03:30+02", "01:30+02 02:30+02 03:30+01"]),
        ("0 0-23 * * *", ["01:00+01 03:00+02", "01:00+02 02:00+02 03:00+01"]),
        ("@hourly", ["01:00+01 03:00+02", "01:00+02 02:00+02 02:00+01 03:00+01"]),
        ("0 */2 * * *", ["", "02:00+02 02:00+01"]),
        ("*/30 2 * * *", ["", "02:00+02 02:30+02 02:00+01 02:30+01"]),
    ] {
        let calendar = Calendar::new(expression, Zone::named("Europe/Berlin").unwrap()).unwrap();
        let until_four = |midnight_ms: u64| {
            let times = successors(calendar.next_after(midnight_ms), |it| calendar.next_after(*it));
            let texts = times.map(|time_ms| calendar.zone().rfc3339(time_ms).unwrap());
            let night = texts.take_while(|text| text[11..13] < *"04");
            let same_day = night.take_while(|text| ["28", "31"].contains(&&text[8..10]));
            same_day
                .map(|text| [&text[11..16], &text[19..22]].concat())
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(NIGHTS.map(until_four), expected, "{expression}");
    }
}

#[test]
fn calendars_agree_by_their_meaning() {
    let calendar = |expression, zone| Calendar::new(expression, Zone::new(zone).unwrap()).unwrap();
    let agrees = |expression, zone| {
        calendar(expression, zone).agrees_with(&calendar("@daily", "UTC"), START)
    };

    assert!(agrees("0  0 * * *", "Etc/UTC") && agrees("@daily", "GMT0"));
    assert!(!agrees("0 0 * * 1-6", "UTC") && !agrees("@daily", "Europe/London"));
}

#[test]
fn fuzz_any_expression_is_refused_or_has_times() {
    let pieces = [
        "* ", "* ", "* ", "1 ", "1", "0", "31", "-", "/", ",", "*", " ", "L", "W", "#", "sun", "ü",
        "@", "?", "+",
    ];

    check(2_000, |random| {
        let Ok(calendar) = Calendar::new(&random.text(14, &pieces), Zone::utc()) else { return };
        assert!(calendar.next_after(START).is_some_and(|next_ms| next_ms > START));
        calendar.request(
            LockName::default_lock(),
            Name::new("p1").unwrap(),
            random.number(),
            false,
        );
    });
}

#[test]
fn months_have_names_like_days() {
    let calendar = |months| Calendar::new(&format!("0 0 1 {months} *"), Zone::utc()).unwrap();

    for (names, numbers) in [("January", "1"), ("APRIL,july", "4,7"), ("mar-September/2", "3-9/2")]
    {
        assert!(calendar(names).agrees_with(&calendar(numbers), START), "{names}");
    }
}

#[test]
fn misleading_schedule_gets_a_warning_with_its_times() {
    let warning = |text| Calendar::new(text, Zone::utc()).unwrap().warning(START, true);

    assert!(
        warning("*/90 * * * *").unwrap().ends_with("02:00:00 UTC, Fri 2027-01-01 03:00:00 UTC")
    );
    for text in ["*/45 * * * *", "0 */36 * * *", "0 2 */14 * *", "0 2 * * * *", "* 2 * * *"] {
        assert!(warning(text).is_some(), "{text}");
    }
    for text in ["@daily", "* * * * *", "*/60 * * * *", "*/15 9-17 * * 1-5", "*/2 * * * * *"] {
        assert_eq!(warning(text), None);
    }
}
