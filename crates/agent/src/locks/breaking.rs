//! Breaks a lock: tells its holders to stop, wherever they run.
//!
//! A break never frees the lock. Each holder releases it when it has stopped, or its deadline passes (L7).

use super::{
    holds::{MemberHolds, holder},
    jobs::steering::report_break,
    table::LockTable,
};
use futures_util::future::join_all;
use roundelay::{
    Holder, Holders, LockName, Name, Node,
    holds::{Hold, Listed, Note},
};
use roundelay_client::api::{invalid, lock_name, unavailable, unknown, v1};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::{Instant, sleep};
use tonic::Status;

/// The longest name of a person who breaks a lock, in bytes. With the name of the machine, it fits into a note.
const BY_BYTES_MAX: usize = 100;
/// How long a break waits for a member that does not answer. The group removes a frozen one sooner.
const SILENCE_MAX: Duration = Duration::from_secs(8);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Adds the machine to the name of the person who breaks a lock, unless another agent has.
pub(crate) fn complete(request: v1::BreakRequest, node: &Node) -> Result<v1::BreakRequest, Status> {
    if request.relayed {
        return Ok(request);
    }
    if request.by.len() > BY_BYTES_MAX || request.by.chars().any(char::is_control) {
        return Err(invalid(format!(
            "the name of who breaks a lock has at most {BY_BYTES_MAX} bytes, and no control characters"
        )));
    }

    let machine = node.name();
    let by = if request.by.is_empty() {
        machine.to_string()
    } else {
        format!("{} on {machine}", request.by)
    };
    Ok(v1::BreakRequest { by, relayed: true, ..request })
}

/// Answers a complete request at a member.
pub(crate) async fn break_lock(
    request: v1::BreakRequest,
    table: &LockTable,
    holds: &MemberHolds,
) -> Result<v1::BreakResponse, Status> {
    let lock = lock_name(&request.lock).map_err(invalid)?;
    let by: Note = request.by.parse().map_err(invalid)?;
    if !request.fences.is_empty() {
        let broken = table.grants.break_clients(&lock, &request.fences, by.as_str());
        return Ok(v1::BreakResponse { broken, unreachable: Vec::new() });
    }

    // Once a part of the break has taken effect, the client must not repeat it.
    let after_effect = |status: Status| unknown(status.message());

    // Without any holder, the exchange proves that this member is up to date.
    let mut before = current_holders(&table.node, &lock).await?;
    if let Some(fence) = request.holder {
        keep_only(fence, &mut before, &lock, table).await?;
    }
    let is_recorded = report_break(&lock, &before, table, holds).await?;

    let (held, ordinary): (Vec<_>, Vec<_>) =
        before.into_iter().partition(|holder| holder.hold.is_some());
    let mut broken = Vec::new();
    if !held.is_empty() || ordinary.is_empty() {
        let answer = break_holds(&lock, &by, &held, table, holds).await;
        broken = if is_recorded { answer.map_err(after_effect) } else { answer }?;
    }
    if ordinary.is_empty() {
        return Ok(v1::BreakResponse { broken, unreachable: Vec::new() });
    }

    let (told, untold) = break_ordinary(&request, &lock, &ordinary, table).await;
    broken.extend(told);

    // An ordinary lock may have become a hold meanwhile.
    let fences: BTreeSet<u64> = ordinary.iter().map(|holder| holder.fence).collect();
    let mut left = current_holders(&table.node, &lock).await.map_err(after_effect)?;
    left.retain(|holder| fences.contains(&holder.fence));
    if left.iter().any(|holder| holder.hold.is_some()) {
        broken.extend(break_holds(&lock, &by, &left, table, holds).await.map_err(after_effect)?);
    }

    broken.sort_by_key(|holder| holder.fence);
    broken.dedup_by_key(|holder| holder.fence);
    left.retain(|holder| holder.hold.is_none() && untold.contains(&holder.member));
    Ok(v1::BreakResponse { broken, unreachable: table.describe(&lock, left).await })
}

/// Keeps the holder that uses this fencing token. The group knows it by a newer one if its hold has returned.
async fn keep_only(
    fence: u64,
    holders: &mut Vec<Holder>,
    lock: &LockName,
    table: &LockTable,
) -> Result<(), Status> {
    let answers = table.clients(lock, holders).await;
    let mut clients = answers.values().flatten().flatten();
    let newer = clients.find(|(_, client)| client.fence == fence).map(|(newer, _)| *newer);

    holders.retain(|holder| match &holder.hold {
        Some(listed) => listed.hold.holder_fence() == fence,
        None => holder.fence == newer.unwrap_or(fence),
    });

    match answers.iter().find(|(_, clients)| clients.is_none() && holders.is_empty()) {
        Some((member, _)) => {
            Err(unavailable(format!("{member} does not say which fencing token its client uses")))
        }
        None => Ok(()),
    }
}

/// Returns all holders of a lock. A silent member may have one, so this waits until it answers or is removed.
async fn current_holders(node: &Node, lock: &LockName) -> Result<Vec<Holder>, Status> {
    let started = Instant::now();

    loop {
        let Holders { holders, silent, .. } =
            node.holders(lock.clone()).await.map_err(unavailable)?;
        if silent.is_empty() {
            return Ok(holders);
        }

        if started.elapsed() >= SILENCE_MAX {
            let names: Vec<&str> = silent.iter().map(Name::as_str).collect();
            return Err(unknown(format!(
                "these members do not say who holds the lock: {}",
                names.join(", ")
            )));
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Breaks the holds among these holders, and describes them. Later holders of the lock are not affected.
async fn break_holds(
    lock: &LockName,
    by: &Note,
    known: &[Holder],
    table: &LockTable,
    holds: &MemberHolds,
) -> Result<Vec<v1::LockHolder>, Status> {
    let listed: Vec<&Listed> = known.iter().filter_map(|holder| holder.hold.as_ref()).collect();
    let meant = listed.iter().map(|listed| listed.hold.holder_fence()).collect();
    let broken = holds.in_group(table.node.break_holders(lock.clone(), meant, by.clone())).await?;

    // The clients of this agent need not wait for their next renewal.
    let fences: Vec<u64> = broken.iter().map(Hold::holder_fence).collect();
    table.grants.break_clients(lock, &fences, by.as_str());

    let expiries: BTreeMap<_, _> =
        listed.iter().map(|listed| (listed.hold.id, listed.expires_in)).collect();
    let describe =
        |hold: &Hold| holder(hold, expiries.get(&hold.id).copied().unwrap_or(hold.terms.ttl));
    Ok(broken.iter().map(describe).collect())
}

/// Asks the members that have granted these ordinary locks to stop their clients. Returns the clients that were told,
/// and the members that have not told all of theirs.
async fn break_ordinary(
    request: &v1::BreakRequest,
    lock: &LockName,
    holders: &[Holder],
    table: &LockTable,
) -> (Vec<v1::LockHolder>, BTreeSet<Name>) {
    let mut by_member: BTreeMap<&Name, Vec<u64>> = BTreeMap::new();
    for holder in holders {
        by_member.entry(&holder.member).or_default().push(holder.fence);
    }

    let ask = async |(member, fences): (&Name, Vec<u64>)| {
        let wanted = fences.len();
        let told = if member == table.node.name() {
            table.grants.break_clients(lock, &fences, &request.by)
        } else {
            let request = v1::BreakRequest { fences, ..request.clone() };
            let answer = table.ask(member, |mut calls| async move { calls.r#break(request).await });
            answer.await.map_or_default(|answer| answer.broken)
        };
        ((told.len() < wanted).then(|| member.clone()), told)
    };

    let (untold, told): (Vec<_>, Vec<_>) =
        join_all(by_member.into_iter().map(ask)).await.into_iter().unzip();
    (told.concat(), untold.into_iter().flatten().collect())
}
