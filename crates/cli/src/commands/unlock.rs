//! `roundelay unlock`: releases a detached hold, or breaks a lock.

use super::{
    calls::{limited_call, with_link},
    holds::as_unavailable,
    jobs,
};
use crate::{args::client::Unlock, report::UnlockReport};
use anyhow::Context as _;
use roundelay_client::{
    api::{user_name, v1},
    calls::members,
    connection::Agent,
    holds::{LockChange, explain, unreachable_holder},
    link::{Link, Patience, Policy},
    waits::Awaited,
};
use roundelay_program::output::{HolderLine, Output, Printable as _, join_with_and};
use std::{
    collections::BTreeSet,
    process::ExitCode,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// The longest wait for the commands of a broken lock. The default hold of a dead machine expires
/// within this time.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);
/// The interval between checks whether they have ended.
const STOP_POLL: Duration = Duration::from_millis(100);

const UNCERTAIN: &str = "the lock is broken, but may not be free yet";

pub(super) async fn run(Unlock { name, id, fence, call, .. }: Unlock) -> anyhow::Result<ExitCode> {
    with_link(&call, Awaited::Change, Patience::only_within(call.timeout), async |link, output| {
        let lock = name.to_string();
        let Some(id) = id else { return break_lock(link, lock, fence, output).await };

        let hold = id.to_string();
        let released = LockChange::default().release(link, &lock, &hold).await;
        released.with_context(|| format!("cannot release the lock {lock}"))?;

        output.report(UnlockReport::Unlocked { lock, hold }).await;
        Ok(())
    })
    .await
    .map_err(as_unavailable)
}

/// Tells the holders to stop, waits for their commands, and reports the state of the lock.
async fn break_lock(
    link: &mut Link,
    lock: String,
    fence: Option<u64>,
    output: &Output,
) -> anyhow::Result<()> {
    let request =
        v1::BreakRequest { lock: lock.clone(), by: user_name(), holder: fence, ..<_>::default() };
    let answer = LockChange::default().break_lock(link, &request).await;
    let v1::BreakResponse { broken, unreachable } =
        answer.with_context(|| format!("cannot break the lock {lock}"))?;

    let holders = lines(broken);
    let unreachable = lines(unreachable);
    let machines = join_with_and(unreachable.iter().map(|holder| &holder.member));
    let is_complete = unreachable.is_empty();
    if holders.is_empty() && is_complete {
        return report_nothing_broken(link, lock, fence, output).await;
    }

    let report =
        UnlockReport::Broken { lock: lock.clone(), fence, holders: holders.clone(), unreachable };
    output.report(report).await;

    anyhow::ensure!(is_complete, unreachable_holder(&lock, &machines));
    let outcome = wait_for_commands(link, lock.clone(), &holders).await.context(UNCERTAIN)?;
    let running = machines_with_commands(link, &outcome, &holders).await;
    output.report(outcome).await;

    let running = running.context(UNCERTAIN)?;
    anyhow::ensure!(
        running.is_empty(),
        "the lock {lock} is broken, but its command on {} may still run; wait for it, or end it there",
        join_with_and(running.iter())
    );
    Ok(())
}

/// Returns the machines on which one of the `broken` holders may still run a command. Dead machines do not count.
async fn machines_with_commands(
    link: &mut Link,
    outcome: &UnlockReport,
    broken: &[HolderLine],
) -> anyhow::Result<BTreeSet<String>> {
    let UnlockReport::AfterBreak { remaining, .. } = outcome else { return Ok(BTreeSet::new()) };
    let mut commands: Vec<&HolderLine> = remaining.iter().collect();
    commands.retain(|holder| !holder.detached && broken.iter().any(|it| it.fence == holder.fence));

    // An agent that renews a lock is alive. One that does not may have lost sight of its command.
    if commands.iter().any(|holder| holder.unrenewed) {
        let nodes = link.repeat(Policy::Prompt, async |link| members(&link.agent).await).await?;
        let is_up = |name: &str| {
            nodes.members.iter().any(|it| it.name == name && it.state() == v1::member::State::Up)
        };
        commands.retain(|holder| !holder.unrenewed || is_up(&holder.member));
    }
    Ok(commands.iter().map(|holder| holder.machine().to_owned()).collect())
}

/// Says that there is no such holder, once that is certain. Nobody can tell a command on a lost member to stop.
async fn report_nothing_broken(
    link: &mut Link,
    lock: String,
    fence: Option<u64>,
    output: &Output,
) -> anyhow::Result<()> {
    check_not_a_job(&link.agent, &lock).await?;

    let state = wait_for_commands(link, lock.clone(), &[]).await?;
    if let UnlockReport::AfterBreak { unlisted_ms: Some(_), .. } = state {
        anyhow::bail!("cannot break the lock {lock}: {}", state.describe());
    }

    output
        .report(UnlockReport::Broken { lock, fence, holders: Vec::new(), unreachable: Vec::new() })
        .await;
    if let UnlockReport::AfterBreak { free: false, .. } = state {
        output.report(state).await;
    }
    Ok(())
}

/// Fails if the user has named a job that runs under another lock.
async fn check_not_a_job(agent: &Agent, name: &str) -> anyhow::Result<()> {
    let jobs = jobs::list(agent, name).await.unwrap_or_default();
    match jobs.iter().find(|job| job.running && job.lock != name) {
        Some(job) => {
            anyhow::bail!("the job {name} runs under the lock {}; break that one", job.lock)
        }
        None => Ok(()),
    }
}

/// Waits until the commands among the `broken` holders have released the lock, or the time is over.
async fn wait_for_commands(
    link: &mut Link,
    lock: String,
    broken: &[HolderLine],
) -> anyhow::Result<UnlockReport> {
    let is_broken = |holder: &HolderLine| {
        let is_same = |it: &HolderLine| it.fence == holder.fence;
        holder.broken_by.is_some() || broken.iter().any(is_same)
    };
    let started = Instant::now();

    loop {
        let answer = link
            .repeat(Policy::Prompt, async |link| read_holders(&link.agent, &lock).await)
            .await?;
        let silent = answer.silent;
        let (remaining, next): (Vec<_>, Vec<_>) =
            lines(answer.holders).into_iter().partition(is_broken);

        // The answer lacks the ordinary locks of silent and of lost members.
        let unlisted_ms = Some(answer.unlisted_ms).filter(|ms| *ms > 0);
        let is_complete = silent.is_empty() && unlisted_ms.is_none();
        let is_running = !broken.is_empty() && remaining.iter().any(|holder| !holder.detached);

        if (is_complete && !is_running) || started.elapsed() >= STOP_TIMEOUT {
            let free = is_complete && remaining.is_empty() && next.is_empty();
            return Ok(UnlockReport::AfterBreak {
                lock,
                free,
                remaining,
                next,
                silent,
                unlisted_ms,
            });
        }
        sleep(STOP_POLL).await;
    }
}

async fn read_holders(agent: &Agent, lock: &str) -> anyhow::Result<v1::HoldersResponse> {
    let request = v1::HoldersRequest { lock: lock.into() };
    let reply = limited_call(agent, agent.calls.clone().holders(request)).await?;
    Ok(reply.map_err(|status| explain(agent, &status))?.into_inner())
}

fn lines(holders: Vec<v1::LockHolder>) -> Vec<HolderLine> {
    holders.into_iter().map(HolderLine::from).collect()
}
