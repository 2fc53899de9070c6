//! `roundelay bench fleet`: starts many agents with one command line, measures them, and replaces
//! all of them while clients check the guarantees.

mod agents;
mod calls;
mod clients;
mod figures;
mod ledger;

use super::{finish, result_of, table::Table};
use crate::args::bench::BenchFleet;
use agents::Agents;
use clients::Clients;
use figures::Figures;
use ledger::Counts;
use roundelay_program::output::grouped;
use rustix::process::Signal;
use std::{
    io::{self, Write as _},
    process::ExitCode,
    time::Instant,
};

/// Each round replaces one of this number of parts of the fleet.
const PARTS: usize = 10;
/// A round ends at most this number of members, if it kills them. Seven members survive three.
const KILLED_MEMBERS_MAX: usize = 2;

pub(super) async fn run(args: BenchFleet) -> anyhow::Result<ExitCode> {
    let BenchFleet { agents: count, logs, report } = args;
    let count = usize::from(count);
    let begun = Instant::now();
    let progress = |step: &str| {
        if !report.quiet {
            let _ = writeln!(io::stderr(), "{:4} s  {step}…", begun.elapsed().as_secs());
        }
    };

    let mut agents = Agents::new(logs)?;
    let figures = Figures::measure(&mut agents, count, &progress).await?;

    let started = Instant::now();
    let clients = Clients::new(agents.addresses());
    let replaced = tokio::select! {
        replaced = Box::pin(replace_all(&mut agents, &clients, &progress)) => replaced,
        () = Box::pin(clients.run()) => unreachable!("the clients run until they are dropped"),
    };
    let turnover_s = started.elapsed().as_secs_f64();

    // A violation is often the reason why a round does not end.
    let ledger = clients.into_ledger();
    let mut violations = ledger.violations();
    violations.extend(replaced.err().map(|error| format!("{error:#}")));

    let Counts { grants, runs, rumors, ordered } = ledger.counts();
    let result = result_of("fleet", count)
        .with_fields(&figures)
        .with("turnover_s", turnover_s)
        .with("grants", grants)
        .with("job_runs", runs)
        .with("rumors", rumors)
        .with("msgs", ordered);

    let mut table = figures.add_to(Table::new(format!("fleet: {count} agents"), &[]));
    if violations.is_empty() {
        let [grants, runs, messages] =
            [grants, runs, rumors + ordered].map(|it| grouped(it as u64));
        table = table
            .note("all replaced", format!("{turnover_s:.1} s, a tenth at a time"))
            .note(
                "verified",
                format!("{grants} grants were exclusive, with growing fencing tokens"),
            )
            .note("", format!("a job ran {runs} times, at most once per period"))
            .note("", format!("subscribers missed none of {messages} messages"));
    }
    finish(result, Some(table), violations, &report).await
}

/// Replaces every running agent by a new one. The rounds alternate between SIGTERM and SIGKILL.
async fn replace_all(
    agents: &mut Agents,
    clients: &Clients,
    progress: &impl Fn(&str),
) -> anyhow::Result<()> {
    let mut old = agents.names();
    let part = old.len().div_ceil(PARTS);

    for signal in [Signal::TERM, Signal::KILL].into_iter().cycle() {
        if old.is_empty() {
            break;
        }
        progress(&format!("{} agents to replace; checking the group and its clients", old.len()));

        let members = agents.wait_full_group().await?.members;
        let ending = next_round(&mut old, &members, part, signal);
        clients.set_ending(ending.iter().map(|name| agents.address(name)).collect());
        clients.wait_for_progress().await?;

        let verb = if signal == Signal::KILL { "killing" } else { "stopping" };
        progress(&format!("{verb} {} agents", ending.len()));
        agents.end(&ending, signal).await?;
        clients.set_agents(agents.addresses());

        progress(&format!("starting {} agents", ending.len()));
        let new = agents.start(ending.len())?;
        agents.wait_for_locks(&new).await?;
        clients.set_agents(agents.addresses());
    }

    agents.wait_full_group().await?;
    clients.wait_for_progress().await
}

/// Takes the agents of one round out of `old`. Members go first, so that most rounds change the group.
fn next_round(
    old: &mut Vec<String>,
    members: &[String],
    size: usize,
    signal: Signal,
) -> Vec<String> {
    let members_max = if signal == Signal::KILL { KILLED_MEMBERS_MAX } else { size };
    let old_members = old.iter().filter(|name| members.contains(name)).take(members_max);
    let old_observers = old.iter().filter(|name| !members.contains(name));
    let ending: Vec<String> = old_members.chain(old_observers).take(size).cloned().collect();

    old.retain(|name| !ending.contains(name));
    ending
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_kills_at_most_two_members() {
        let names = |text: &str| text.split(' ').map(String::from).collect::<Vec<_>>();
        let members = names("b c d f new");
        let mut old = names("a b c d e f");

        assert_eq!(next_round(&mut old, &members, 3, Signal::KILL), names("b c a"));
        assert_eq!(next_round(&mut old, &members, 3, Signal::TERM), names("d f e"));
        assert!(old.is_empty());
    }
}
