//! The `main` of a simulated agent.

use crate::{judge::Fact, trace};
use clap::{Args as _, Command, FromArgMatches as _};
use roundelay_agent::args::Agent;
use roundelay_program::{
    Shutdown,
    args::Format,
    log::{self, Level},
    node::Context,
    output::Output,
};
use std::{
    collections::BTreeMap,
    sync::{LazyLock, mpsc},
};

const KEY_LINE: &str = "using the group key";

/// An agent needs this handle for SIGHUP. Its log lines go to the trace.
static LEVEL: LazyLock<Level> = LazyLock::new(|| log::start(Some("off"), None).unwrap());

/// Runs `roundelay agent`, and returns its exit code. `printed` gets its lines.
pub(super) async fn main(flags: Vec<String>, printed: mpsc::Sender<String>) -> i32 {
    let command =
        Agent::augment_args(Command::new("agent").args_override_self(true)).no_binary_name(true);
    let args = Agent::from_arg_matches(&command.try_get_matches_from(flags).unwrap()).unwrap();

    let output = Output::to(Format::Human, move |line| {
        // The key is random, so its fingerprint would make the traces of one seed differ.
        trace::note(if line.starts_with(KEY_LINE) { KEY_LINE } else { &line });
        drop(printed.send(line));
    });
    let context =
        Context { output: output.clone(), shutdown: Shutdown::on_signals(false).unwrap() };

    let ended = roundelay_agent::run(args, context, LEVEL.clone(), || Ok(BTreeMap::new())).await;
    if let Err(error) = &ended {
        output.error(format!("{error:#}")).await;
    }
    output.flush().await;
    ended.is_err().into()
}

/// Returns the number and the members of the view that a line announces, if any.
pub(super) fn view(line: &str) -> Option<(u64, Vec<&str>)> {
    let (number, names) = line.rsplit_once("view ")?.1.split_once(": ")?;
    Some((number.parse().ok()?, names.split(' ').collect()))
}

/// Returns the losses that a line admits.
pub(super) fn admitted_losses(line: &str) -> impl Iterator<Item = Fact> {
    const WARNINGS: [(&str, Fact); 4] = [
        ("values (topics:", Fact::WarnedOfValues),
        ("all published messages", Fact::WarnedOfPublished),
        ("and published messages", Fact::WarnedOfPublished),
        ("no other agent has confirmed the last messages", Fact::WarnedOfPublished),
    ];

    let warnings = WARNINGS.into_iter().filter(|(text, _)| line.contains(text));
    warnings.map(|(_, fact)| fact).chain(announced_loss(line))
}

fn announced_loss(line: &str) -> Option<Fact> {
    let (position, _) =
        line.strip_prefix("messages after position ")?.split_once(" may be lost")?;
    Some(Fact::AnnouncedLoss(position.parse().unwrap()))
}
