//! `roundelay sim fleet`: simulates a large fleet whose members die, and prints the load on them.

use super::{progress::Meter, stdout::Stdout};
use crate::{INTERRUPTED, args::sim::Fleet, json::Object};
use roundelay_program::{Shutdown, output::grouped};
use roundelay_sim::fleet::{self, Death, Load, Replacement, Report, Unfinished};
use std::{process::ExitCode, time::Duration};

pub(super) fn run(args: &Fleet, stop: &Shutdown) -> anyhow::Result<ExitCode> {
    let meter = Meter::new("{spinner} {pos} s of virtual time", Duration::from_secs(30));
    let result = fleet::run(args.machines as usize, args.seed, &mut |time| {
        meter.bar.set_position(time.as_secs());
        meter.line(|| format!("{} s of virtual time", time.as_secs()));
        !stop.is_requested()
    });
    drop(meter);

    let report = match result {
        Ok(report) => report,
        Err(Unfinished::Unreached(state)) => anyhow::bail!("the fleet has not reached {state}"),
        Err(_) => return Ok(ExitCode::from(INTERRUPTED)),
    };

    let mut out = Stdout::new(args.output.format);
    let lines = if out.is_json { events(args, &report) } else { text(args, &report) };
    for line in lines {
        out.line(line);
    }
    Ok(ExitCode::SUCCESS)
}

fn text(args: &Fleet, report: &Report) -> Vec<String> {
    let machines = grouped(args.machines.into());
    let share = grouped(observers_per_member(args, report));
    let mut lines = vec![
        format!("{machines} machines, {} members, {share} observers per member\n", report.members),
        format!(
            "{:34}{:>7}{:>12}{:>10}",
            "load, sent and received", "links", "messages/s", "bytes/s"
        ),
        load_row("idle observer, mean", report.idle_observer),
        load_row("idle member, most", report.idle_member),
    ];
    let during = |it: &Replacement| load_row(&format!("member, after a {}", cause(it)), it.member);
    lines.extend(report.replacements.iter().map(during));

    lines.push(format!(
        "\n{:18}{:>9}{:>10}{:>14}{:>12}",
        "a member dies", "removed", "replaced", "known to all", "volunteers"
    ));
    for it in &report.replacements {
        let [removed, replaced, known] =
            [it.removed, it.replaced, it.known].map(|time| format!("{:.2} s", time.as_secs_f64()));
        let (cause, volunteers) = (cause(it), it.volunteers);
        lines.push(format!("{cause:18}{removed:>9}{replaced:>10}{known:>14}{volunteers:>12}"));
    }

    lines.push(format!("\n{} steps, hash {:016x}", grouped(report.steps), report.hash));
    lines.push(
        "Not simulated: agents, their clients, and the calls from observers to members.".into(),
    );
    lines
}

fn load_row(label: &str, load: Load) -> String {
    let [links, messages, bytes] = [load.links, load.messages_per_s, load.bytes_per_s].map(grouped);
    format!("{label:34}{links:>7}{messages:>12}{bytes:>10}")
}

fn events(args: &Fleet, report: &Report) -> Vec<String> {
    let replacement = |it: &Replacement| {
        with_load(Object::event("replacement"), it.member)
            .with("cause", cause(it))
            .with("removed_seconds", it.removed.as_secs_f64())
            .with("replaced_seconds", it.replaced.as_secs_f64())
            .with("known_seconds", it.known.as_secs_f64())
            .with("volunteers", it.volunteers)
    };

    let mut events = vec![
        with_load(Object::event("idle").with("role", "observer"), report.idle_observer),
        with_load(Object::event("idle").with("role", "member"), report.idle_member),
    ];
    events.extend(report.replacements.iter().map(replacement));
    events.push(
        Object::event("result")
            .with("machines", args.machines)
            .with("members", report.members)
            .with("observers_per_member", observers_per_member(args, report))
            .with("seed", args.seed)
            .with("steps", report.steps)
            .with("hash", format!("{:016x}", report.hash)),
    );
    events.iter().map(ToString::to_string).collect()
}

fn with_load(event: Object, load: Load) -> Object {
    event
        .with("links", load.links)
        .with("messages_per_second", load.messages_per_s)
        .with("bytes_per_second", load.bytes_per_s)
}

/// The share of a member if the observers spread evenly. That is the job of the agents, so it is calculated.
fn observers_per_member(args: &Fleet, report: &Report) -> u64 {
    let members = report.members as u64;
    (u64::from(args.machines) - members).div_ceil(members)
}

fn cause(replacement: &Replacement) -> &'static str {
    if replacement.death == Death::Killed { "killed process" } else { "loss of power" }
}
