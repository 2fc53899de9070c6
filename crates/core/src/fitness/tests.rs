use super::*;

const STALL: Duration = Duration::from_secs(2);

fn at(seconds: u64) -> Time {
    Time::ZERO + Duration::from_secs(seconds)
}

fn with_disk() -> Fitness {
    let mut fitness = Fitness::default();
    fitness.note_disk();
    fitness
}

/// Returns a node whose stalls of this length have ended at these seconds.
fn stalled(took: Duration, ends: &[u64]) -> Fitness {
    let mut fitness = with_disk();
    for end in ends {
        fitness.on_stalled(took, at(*end));
    }
    fitness
}

/// Returns the seconds that a node rests for this cause, if all tests are quick from then on.
fn rest(fitness: &mut Fitness, cause: Cause, start: u64) -> u64 {
    fitness.rest(cause, at(start));
    (1..1000).find(|second| fitness.on_tested(QUICK, None, at(start + second)).is_some()).unwrap()
}

fn verdict(fitness: &mut Fitness, can_go: bool, now: Time) -> Verdict {
    fitness.on_beat(fitness.causes(now).next(), can_go, now)
}

#[test]
fn relapse_doubles_the_rest_whatever_its_cause() {
    use Cause::{CannotSave, SlowDisk, Stalls};

    let mut fitness = with_disk();
    let rests = [(SlowDisk, 0), (Stalls, 100), (CannotSave, 200), (SlowDisk, 1000)];
    assert_eq!(rests.map(|(cause, start)| rest(&mut fitness, cause, start)), [10, 20, 40, 10]);
}

#[test]
fn stall_or_failed_save_prolongs_the_rest() {
    let mut fitness = with_disk();
    fitness.rest(Cause::Stalls, at(0));

    fitness.on_stalled(STALL, at(8));
    assert_eq!(fitness.on_tested(QUICK, None, at(12)), None);
    assert_eq!(fitness.on_tested(QUICK, Some(Cause::CannotSave), at(19)), None);
    assert_eq!(fitness.on_tested(QUICK, None, at(28)), None);
    assert_eq!(fitness.on_tested(QUICK, None, at(29)), Some(Event::Recovered));
}

#[test]
fn unfinished_test_counts_as_slow() {
    let mut fitness = Fitness::default();
    assert_eq!(fitness.begin_test(at(0)), None, "the node may have no disk");

    fitness.on_tested(QUICK, None, at(0));
    assert_eq!(fitness.begin_test(at(0)), Some(Event::TestWanted));
    let verdicts = [0, 1, 2].map(|second| verdict(&mut fitness, false, at(second)));
    assert_eq!(verdicts, [Verdict::Fit, Verdict::Unknown, Verdict::Unfit]);
}

#[test]
fn only_long_stalls_in_a_row_make_a_node_unfit() {
    let cause = |took, ends: &[u64]| stalled(took, ends).causes(at(100)).next();

    assert_eq!(cause(STALL, &[96, 98, 100]), Some(Cause::Stalls));
    assert_eq!(cause(10 * STALL, &[50, 75, 100]), Some(Cause::Stalls));

    assert_eq!(cause(30 * STALL, &[100]), None, "a single pause");
    assert_eq!(cause(STALL / 2, &[94, 96, 98, 100]), None, "short stalls");
    assert_eq!(cause(STALL, &[60, 80, 100]), None, "rare stalls");
    assert_eq!(cause(STALL, &[86, 88, 90]), None, "past stalls");
}

#[test]
fn node_without_a_disk_judges_its_stalls() {
    let mut fitness = Fitness::default();
    for end in [2, 4, 6] {
        fitness.on_stalled(STALL, at(end));
    }
    assert_eq!(fitness.causes(at(6)).next(), Some(Cause::Stalls));

    fitness.rest(Cause::Stalls, at(6));
    assert_eq!([15, 16].map(|second| fitness.end_test(at(second))), [None, Some(Event::Recovered)]);
    assert!(!fitness.has_disk());
}

#[test]
fn stall_during_a_test_is_not_blamed_on_the_disk() {
    let mut fitness = with_disk();
    fitness.begin_test(at(0));

    fitness.on_stalled(STALL, at(2));
    assert_eq!(fitness.causes(at(2)).next(), None);
    fitness.on_tested(STALL, None, at(2));
    assert_eq!(fitness.causes(at(2)).next(), None);
}

#[test]
fn short_stalls_do_not_hide_a_slow_disk() {
    let mut fitness = with_disk();
    fitness.begin_test(at(0));
    for second in 1..=5 {
        fitness.on_stalled(Duration::from_millis(900), at(second));
    }

    fitness.on_tested(Duration::from_secs(5), None, at(5));
    assert_eq!(fitness.causes(at(5)).next(), Some(Cause::SlowDisk));
}

#[test]
fn bad_test_does_not_hide_frequent_stalls() {
    for (took, failure) in [(STALL, None), (QUICK, Some(Cause::CannotSave))] {
        let mut fitness = stalled(STALL, &[2, 4, 6]);
        fitness.on_tested(took, failure, at(8));
        assert_eq!(fitness.causes(at(8)).next(), Some(Cause::Stalls));
    }
}

#[test]
fn stalling_member_accuses_itself_only_when_it_can_go() {
    let mut fitness = stalled(STALL, &[2, 4, 6]);
    assert_eq!(
        [false, true].map(|can_go| verdict(&mut fitness, can_go, at(6))),
        [Verdict::Unknown, Verdict::Unfit]
    );
}

#[test]
fn member_feels_fit_long_after_an_equal_one_has_stopped_feeling_unfit() {
    let mut fitness = stalled(STALL, &[2, 4, 6]);
    let verdicts = [15, 16, 25, 26].map(|second| {
        fitness.on_tested(QUICK, None, at(second));
        verdict(&mut fitness, true, at(second))
    });
    assert_eq!(verdicts, [Verdict::Unfit, Verdict::Unknown, Verdict::Unknown, Verdict::Fit]);
}
