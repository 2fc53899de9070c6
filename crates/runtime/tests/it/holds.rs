//! Holds in a group of three.

mod restarts;

use crate::{
    testing::{local, name, soon},
    trio::{self, NAMES, all_leave},
};
use futures_util::FutureExt as _;
use roundelay::{
    Access, Builder, Group, LockError, LockName, Node,
    holds::{Hold, HoldError, HoldId, Note, Renewal, State, TTLS},
    jobs::{JobError, Outcome, Turn},
};
use std::{ops::Bound, time::Duration};
use tempfile::{TempDir, tempdir};

const LOCK: &str = "deploy";
/// No hold with this time to live expires during a test.
const HOUR: Duration = Duration::from_hours(1);

/// Configures three members with data directories.
fn builders(group: &Group) -> (TempDir, [Builder; 3]) {
    let home = tempdir().unwrap();
    let mut dirs = NAMES.iter().map(|name| home.path().join(name));
    let builders = trio::builders(group).map(|builder| builder.data_dir(dirs.next().unwrap()));
    (home, builders)
}

async fn group() -> (TempDir, [Node; 3]) {
    let (home, builders) = builders(&Group::of(NAMES));
    (home, trio::start(builders).await)
}

async fn detach(node: &Node, lock: &str) -> Hold {
    let guard = soon("the lock", node.lock(lock)).await.unwrap();
    soon("the hold", is_send(guard.detach(node.hold_terms(HOUR)))).await.unwrap()
}

/// Takes the hold of a running process, and releases its guard.
async fn hold_as(node: &Node, lock: &str, access: Access, ttl: Duration) -> Hold {
    let guard = soon("the lock", node.lock_as(lock, access)).await.unwrap();
    let hold = soon("the hold", guard.hold(node.hold_terms(ttl))).await.unwrap();
    guard.release().await;
    hold
}

async fn assert_taken(node: &Node) {
    let refused = soon("the answer", node.try_lock(LOCK)).await.unwrap_err();
    assert_eq!(refused, LockError::NotAvailable);
}

/// Checks that the lock is granted again after this hold.
async fn assert_follows(node: &Node, hold: &Hold) {
    assert!(soon("the next grant", node.lock(LOCK)).await.unwrap().fence() > hold.fence);
}

fn root() -> Note {
    "root on p3".parse().unwrap()
}

/// Requires that a value can move to another thread.
fn is_send<T: Send>(value: T) -> T {
    value
}

#[tokio::test]
async fn detached_hold_is_renewed_and_released_elsewhere() {
    let (_home, [p1, p2, p3]) = group().await;
    let hold = detach(&p1, LOCK).await;
    assert!(hold.terms.is_detached && hold.terms.machine == name("p1"));
    assert_taken(&p1).await;
    assert_taken(&p2).await;

    assert_eq!(soon("renewed", is_send(p2.renew_hold(LOCK, hold.id))).await, Ok(hold.clone()));
    let renewals = soon("renewed", p3.renew_holds(vec![HoldId(1), hold.id])).await;
    assert_eq!(renewals, Ok(vec![Renewal::Ended, Renewal::Extended(HOUR)]));

    soon("released", is_send(p3.unlock(LOCK, hold.id))).await.unwrap();
    assert_follows(&p2, &hold).await;
    assert_eq!(soon("ended", p2.renew_hold(LOCK, hold.id)).await, Err(HoldError::Unknown));
    assert_eq!(soon("ended", p1.unlock(LOCK, hold.id)).await, Err(HoldError::Unknown));

    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn wrong_request_changes_nothing() {
    let (_home, [p1, p2, p3]) = group().await;
    let hold = hold_as(&p1, LOCK, Access::Exclusive, HOUR).await;
    let other_id = HoldId(!hold.id.0);
    let other_lock = HoldError::OtherLock(hold.lock.clone());

    let before = is_send(p2.known_holds(Bound::Unbounded, 1)).await.remove(0).expires_in;
    assert_eq!(p2.renew_hold("other", hold.id).await, Err(other_lock.clone()));
    assert_eq!(p2.renew_hold(LOCK, other_id).await, Err(HoldError::Unknown));
    assert_eq!(p2.end_hold("other", hold.id).await, Err(other_lock));
    assert_eq!(p2.end_hold(LOCK, other_id).await, Err(HoldError::Unknown));
    assert_eq!(p2.unlock(LOCK, hold.id).await, Err(HoldError::Running(name("p1"))));
    assert!(matches!(p2.unlock("", hold.id).await, Err(HoldError::BadName(_))));

    let after = p2.known_holds(Bound::Unbounded, 1).await.remove(0);
    assert_eq!(after.hold, hold);
    assert!(after.expires_in < before, "the hold was not renewed");
    assert_taken(&p3).await;

    let guard = soon("the lock", p1.lock("other")).await.unwrap();
    for ttl in [*TTLS.start() / 2, Duration::MAX] {
        assert_eq!(guard.hold(p1.hold_terms(ttl)).await, Err(HoldError::BadTtl));
    }

    drop(guard);
    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn hold_expires_without_renewals() {
    let [p1, p2, p3] = trio::group_of_three().await;
    let asked = p2.now();
    let hold = hold_as(&p1, LOCK, Access::Exclusive, *TTLS.start()).await;

    assert_follows(&p2, &hold).await;
    assert!(p2.now().since(asked) > hold.terms.ttl);
    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn broken_hold_blocks_until_its_holder_has_stopped() {
    let (_home, [p1, p2, p3]) = group().await;
    assert_eq!(soon("broken", is_send(p3.break_lock(LOCK, root()))).await, Ok(Vec::new()));

    let hold = hold_as(&p1, LOCK, Access::Exclusive, HOUR).await;
    assert_eq!(soon("broken", p3.break_lock(LOCK, root())).await, Ok(vec![hold.clone()]));
    assert_eq!(p1.renew_hold(LOCK, hold.id).await, Err(HoldError::Broken(root())));
    assert_taken(&p2).await;

    let holder = p2.holders(LOCK).await.unwrap().holders.remove(0);
    assert_eq!(holder.hold.unwrap().hold.state, State::Broken(root()));

    soon("ended", is_send(p1.end_hold(LOCK, hold.id))).await.unwrap();
    assert_follows(&p2, &hold).await;
    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn detached_hold_needs_all_disks() {
    let home = tempdir().unwrap();
    let [first, second, third] = trio::builders(&Group::of(NAMES));
    let [first_dir, second_dir] = ["p1", "p2"].map(|name| home.path().join(name));
    let [p1, p2, p3] =
        trio::start([first.data_dir(first_dir), second.data_dir(second_dir), third]).await;

    let guard = soon("the lock", p1.lock(LOCK)).await.unwrap();
    let refused = soon("the answer", guard.detach(p1.hold_terms(HOUR))).await;
    assert_eq!(refused, Err(HoldError::NoDisk(name("p3"))));

    drop(soon("the lock is free", p2.lock(LOCK)).await.unwrap());
    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn abandoned_take_leaves_no_hold() {
    let (_home, [p1, p2, p3]) = group().await;

    for is_answered in [false, true] {
        let guard = soon("the lock", p1.lock(LOCK)).await.unwrap();
        let mut take = Box::pin(guard.hold(p1.hold_terms(HOUR)));
        assert!(take.as_mut().now_or_never().is_none());
        if is_answered {
            // A member answers its changes in order.
            soon("a later change", p1.break_lock("other", root())).await.unwrap();
            assert_eq!(is_send(p2.holds_status()).await.count, 1);
        }

        drop(take);
        drop(guard);
        drop(soon("the lock is free", p2.lock(LOCK)).await.unwrap());
    }

    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn hold_returns_to_a_guard() {
    let (_home, [p1, p2, p3]) = group().await;
    let hold = hold_as(&p1, LOCK, Access::Exclusive, HOUR).await;

    let other_lock = p2.return_hold(LockName::new("other").unwrap(), hold.id);
    assert_eq!(soon("the answer", other_lock).await.unwrap_err(), HoldError::Unknown);

    let guard =
        soon("the guard", is_send(p2.return_hold(hold.lock.clone(), hold.id))).await.unwrap();
    let waiter = tokio::spawn(p3.lock(LOCK));
    soon("ended", p2.end_hold(LOCK, hold.id)).await.unwrap();
    assert_eq!(p3.holds_status().await.count, 0);
    assert!(guard.is_valid() && guard.fence() > hold.fence && !waiter.is_finished());

    drop(guard);
    drop(soon("the waiter", waiter).await.unwrap().unwrap());
    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn holder_is_listed_once_with_its_machine() {
    let (_home, [p1, p2, p3]) = group().await;
    let guard = soon("the lock", p1.lock(LOCK)).await.unwrap();
    let mut changes = p3.watch_holders(LOCK).unwrap();
    let mut wait_for = async |machine: &str| {
        while changes.next().await.unwrap().newest().is_none_or(|it| it.member != name(machine)) {}
    };
    soon("the guard is listed", wait_for("p1")).await;

    let mut terms = p1.hold_terms(HOUR);
    terms.machine = name("web7");
    terms.since_ms -= 60_000;
    let hold = soon("the hold", guard.hold(terms)).await.unwrap();
    soon("the hold is listed", wait_for("web7")).await;

    let holders = p2.holders(LOCK).await.unwrap().holders;
    let [holder] = &holders[..] else { panic!("{holders:?}") };
    assert_eq!((holder.member.as_str(), holder.fence), ("web7", guard.fence()));
    assert!(holder.held_for >= Duration::from_mins(1));
    assert_eq!(holder.hold.as_ref().unwrap().hold, hold);

    drop(guard);
    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn pages_keep_the_holds_of_a_lock_together() {
    let home = tempdir().unwrap();
    let node = local("p1").group(Group::of(["p1"])).data_dir(home.path()).start().await.unwrap();
    for lock in ["c", "b", "a", "b"] {
        hold_as(&node, lock, Access::Shared, HOUR).await;
    }

    let page = async |from: Bound<&str>, locks| {
        let holds = node.known_holds(from.map(|lock| LockName::new(lock).unwrap()), locks).await;
        holds.iter().map(|listed| listed.hold.lock.as_str()).collect::<String>()
    };
    assert_eq!(page(Bound::Unbounded, 0).await, "");
    assert_eq!(page(Bound::Unbounded, 2).await, "abb");
    assert_eq!(page(Bound::Included("b"), 1).await, "bb");
    assert_eq!(page(Bound::Excluded("b"), 9).await, "c");
    assert_eq!(node.holds_status().await.count, 4);

    node.leave().await;
}

#[tokio::test]
async fn node_outside_a_group_calls_no_hold_unknown() {
    let alone = local("p1").gossip(roundelay::Gossip::all_links()).start().await.unwrap();
    let [waiting, ..] = trio::builders(&Group::of(NAMES));
    let waiting = waiting.start().await.unwrap();
    let lock = LockName::new(LOCK).unwrap();

    for node in [alone, waiting] {
        for error in [HoldError::Outside, HoldError::Stopped] {
            let id = HoldId(1);
            assert_eq!(soon("an error", node.renew_hold(LOCK, id)).await.unwrap_err(), error);
            assert_eq!(soon("an error", node.unlock(LOCK, id)).await.unwrap_err(), error);
            assert_eq!(node.return_hold(lock.clone(), id).await.unwrap_err(), error);
            assert_eq!(node.holds_status().await.obstacle, Some(error));
            node.leave().await;
        }
    }
}

#[tokio::test]
async fn job_is_finished_through_another_member() {
    let (_home, [p1, p2, p3]) = group().await;
    let begin = async |period| {
        let guard = soon("the lock", p1.lock(LOCK)).await.unwrap();
        let turn = soon("the turn", guard.begin_job(p1.job_call(period))).await.unwrap();
        (guard, turn)
    };
    let finish = async |node: &Node, hold: &Hold, exit_code| {
        let outcome = Outcome { duration_ms: 7, exit_code };
        soon("recorded", is_send(node.finish_job_of(hold.lock.clone(), hold.fence, outcome))).await
    };

    let (guard, turn) = begin(HOUR).await;
    assert!(matches!(turn, Turn::Due(_)));
    let hold = soon("the hold", guard.detach(p1.hold_terms(HOUR))).await.unwrap();

    let mut later = hold.clone();
    later.fence += 1;
    assert_eq!(finish(&p2, &later, 0).await, Err(JobError::Lost));
    assert_eq!(finish(&p2, &hold, 0).await, Ok(()));
    assert_eq!(finish(&p3, &hold, 1).await, Ok(()));
    soon("released", p3.unlock(LOCK, hold.id)).await.unwrap();

    let Turn::Skipped(success) = begin(HOUR).await.1 else { panic!("the job has succeeded") };
    assert_eq!(success.outcome, Some(Outcome { duration_ms: 7, exit_code: 0 }));
    assert_eq!(p1.jobs().await[0].last, Some(success));

    // A later run begins, on a machine whose clock is a period ahead.
    let guard = soon("the lock", p2.lock(LOCK)).await.unwrap();
    let mut call = p2.job_call(HOUR);
    call.time_ms += call.period_ms;
    assert!(matches!(soon("the turn", guard.begin_job(call)).await, Ok(Turn::Due(_))));
    assert_eq!(finish(&p3, &hold, 0).await, Ok(()));
    assert_eq!(p1.jobs().await[0].last.as_ref().unwrap().outcome, None);

    drop(guard);
    all_leave([p1, p2, p3]).await;
}
