//! The search accepts what one value can answer, and nothing else.

use super::{Condition::*, Verdict::*, *};
use crate::secs;

type Exchange = (Request, Reply);

fn stored(payload: usize) -> Stored {
    Stored { payload, version: format!("v{payload}") }
}

fn read(payload: Option<usize>) -> Exchange {
    (Request::Read, Reply::Done(payload.map(stored)))
}

fn change(payload: Option<usize>, condition: Condition) -> Exchange {
    (Request::Change(payload, condition), Reply::Done(payload.map(stored)))
}

fn set(payload: usize) -> Exchange {
    change(Some(payload), Always)
}

fn swap(old: usize, new: usize) -> Exchange {
    change(Some(new), Is(stored(old)))
}

fn unknown((request, _): Exchange) -> Exchange {
    (request, Reply::Unknown)
}

fn conflict((request, _): Exchange, current: Option<usize>) -> Exchange {
    (request, Reply::Conflict(current.map(|it| stored(it).version)))
}

/// The calls of one group overlap, and each group takes one second.
fn history(groups: &[&[Exchange]]) -> History {
    let mut history = History::default();
    for group in groups {
        let begin = |(request, _): &Exchange| history.begin("n0", request.clone());
        let indexes: Vec<usize> = group.iter().map(begin).collect();

        for (index, (_, reply)) in indexes.into_iter().zip(*group) {
            history.end(index, reply.clone());
        }
        trace::advance(secs(1));
    }
    history
}

fn in_turn(calls: &[Exchange]) -> Verdict {
    history(&calls.chunks(1).collect::<Vec<_>>()).verdict()
}

#[test]
fn read_returns_the_last_change() {
    let removal = || change(None, Always);
    assert_eq!(in_turn(&[read(None), set(1), read(Some(1)), removal(), read(None)]), Linearizable);

    assert_eq!(in_turn(&[set(1), set(2), read(Some(1))]), NotLinearizable);
    assert_eq!(in_turn(&[set(1), removal(), read(Some(1))]), NotLinearizable);
    assert_eq!(in_turn(&[set(1), read(None)]), NotLinearizable);
}

#[test]
fn overlapping_changes_have_one_order_for_all_readers() {
    let after_both = |first, second| {
        history(&[&[set(1), set(2)], &[read(Some(first))], &[read(Some(second))]]).verdict()
    };
    assert_eq!([after_both(1, 1), after_both(2, 2)], [Linearizable; 2]);
    assert_eq!(after_both(1, 2), NotLinearizable);
}

#[test]
fn unknown_change_takes_effect_late_or_never_but_only_once() {
    let after_it = |rest: &[Exchange]| in_turn(&[&[unknown(set(1)), set(2)], rest].concat());
    assert_eq!(after_it(&[read(Some(2))]), Linearizable);
    assert_eq!(after_it(&[read(Some(2)), read(Some(1))]), Linearizable);
    assert_eq!(after_it(&[conflict(swap(2, 3), Some(1))]), Linearizable);

    assert_eq!(after_it(&[read(Some(1)), read(Some(2))]), NotLinearizable);
    assert_eq!(after_it(&[read(Some(1)), set(3), read(Some(1))]), NotLinearizable);
    assert_eq!(in_turn(&[read(Some(1)), unknown(set(1))]), NotLinearizable);
}

#[test]
fn unknown_swap_needs_its_condition() {
    let creation = unknown(change(Some(2), Absent));
    let removal = unknown(change(None, Always));
    assert_eq!(in_turn(&[set(1), creation.clone(), removal, read(Some(2))]), Linearizable);
    assert_eq!(in_turn(&[set(1), creation, read(Some(2))]), NotLinearizable);
}

#[test]
fn refused_change_has_no_effect() {
    assert_eq!(in_turn(&[(set(1).0, Reply::Failed), read(Some(1))]), NotLinearizable);
}

#[test]
fn exactly_one_of_two_swaps_succeeds() {
    let race = |one, other| history(&[&[set(1)], &[one, other]]).verdict();
    assert_eq!(race(conflict(swap(1, 2), Some(3)), swap(1, 3)), Linearizable);

    assert_eq!(race(swap(1, 2), swap(1, 3)), NotLinearizable);
    assert_eq!(race(conflict(swap(1, 2), Some(3)), conflict(swap(1, 3), Some(2))), NotLinearizable);
}

#[test]
fn conflict_names_the_current_version() {
    let naming = |it| in_turn(&[set(1), set(2), unknown(set(3)), conflict(swap(1, 4), it)]);
    assert_eq!(naming(Some(2)), Linearizable);
    assert_eq!([naming(Some(1)), naming(None)], [NotLinearizable; 2]);
}

#[test]
fn each_value_has_one_version_of_its_own() {
    let with_version_of_1 = Reply::Done(Some(Stored { payload: 2, ..stored(1) }));
    assert_eq!(in_turn(&[set(1), (set(2).0, with_version_of_1.clone())]), NotLinearizable);
    assert_eq!(in_turn(&[set(2), (Request::Read, with_version_of_1)]), NotLinearizable);
}

#[test]
fn many_unknown_changes_do_not_exhaust_the_search() {
    let mut calls: Vec<Exchange> = (2..22).map(|payload| unknown(set(payload))).collect();
    calls.extend([set(0), set(1), read(Some(0))]);
    assert_eq!(in_turn(&calls), NotLinearizable);
}

#[test]
fn earlier_history_lacks_the_later_answers() {
    let history = history(&[&[set(1)], &[read(None)]]);
    assert_eq!(history.before(history.began() + secs(1)).verdict(), Linearizable);
    assert_eq!(history.before(history.began() + secs(2)).verdict(), NotLinearizable);
}

#[test]
fn many_equal_reads_do_not_exhaust_the_search() {
    let reads = vec![read(None); 20];
    assert_eq!(history(&[&reads, &[read(Some(1))]]).verdict(), NotLinearizable);
}
