//! Parses the command line.
//!
//! Building the flags of all commands takes longer than acquiring a lock. So the commands that scripts call often get
//! a parser of their own, and the help is arranged only when it is needed.

use super::{
    Cli, Command,
    client::{
        Deliveries, Get, Jobs, Lock, Locks, Members, MessageArgs, Publish, Set, Subscribe, Unlock,
        WatchArgs,
    },
    help, tips,
};
use crate::config;
use clap::{Args as _, CommandFactory as _, FromArgMatches as _, error::ErrorKind};
use roundelay_program::{Usage, args::lenient, output};
use std::{
    env,
    ffi::OsString,
    io::{self, Write as _},
    process,
};

type AddFlags = fn(clap::Command) -> clap::Command;

const FREQUENT: [(&str, AddFlags); 12] = [
    ("lock", Lock::augment_args),
    ("unlock", Unlock::augment_args),
    ("locks", Locks::augment_args),
    ("jobs", Jobs::augment_args),
    ("publish", Publish::augment_args),
    ("subscribe", Subscribe::augment_args),
    ("set", Set::augment_args),
    ("get", Get::augment_args),
    ("send", MessageArgs::augment_args),
    ("deliveries", Deliveries::augment_args),
    ("status", WatchArgs::augment_args),
    ("members", Members::augment_args),
];

/// Parses the command line of this process, and also returns its words, extended by the settings of the environment
/// and the file. Exits after a wrong flag, or after printing the help.
pub(crate) fn parse_own() -> Result<(Command, Vec<OsString>), Usage> {
    let parser = parser_for(env::args_os().nth(1).as_ref());
    let line = config::command_line(&parser)?;
    if let Some(warning) = tips::split_time(&parser, &line) {
        drop(writeln!(io::stderr(), "{warning}"));
    }

    let command = parse_with(parser, &line).unwrap_or_else(|error| print_and_exit(&error));
    Ok((command, line))
}

/// Parses a command line that already has its settings.
pub(crate) fn parse(line: &[OsString]) -> Result<Command, clap::Error> {
    parse_with(parser_for(line.get(1)), line)
}

/// Prints the help, the version or a mistake. Clap itself would ignore a failure of stdout.
fn print_and_exit(error: &clap::Error) -> ! {
    if error.use_stderr() {
        error.exit();
    }

    if let Err(failure) = error.print().and_then(|()| io::stdout().flush()) {
        output::note_failure(&failure);
    }
    process::exit(output::has_failed().into())
}

/// The smallest parser that knows this command.
fn parser_for(command: Option<&OsString>) -> clap::Command {
    match FREQUENT.into_iter().find(|(name, _)| command.is_some_and(|it| it == name)) {
        Some((name, add_flags)) => {
            clap::Command::new("roundelay").subcommand(add_flags(clap::Command::new(name)))
        }
        None => Cli::command(),
    }
}

fn parse_with(parser: clap::Command, line: &[OsString]) -> Result<Command, clap::Error> {
    let mut matches = all_lenient(parser).try_get_matches_from(line).or_else(|error| {
        if error.kind() == ErrorKind::DisplayVersion && line.len() == 2 {
            return Err(error);
        }

        let mut whole = all_lenient(help::command());
        whole.try_get_matches_from_mut(line).map_err(|error| tips::improve(error, &whole, line))
    })?;
    Ok(Cli::from_arg_matches_mut(&mut matches)?.command)
}

fn all_lenient(command: clap::Command) -> clap::Command {
    command.mut_args(lenient).mut_subcommands(all_lenient)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_parsers_have_the_flags_of_the_whole_one() {
        let whole = Cli::command();

        for (name, _) in FREQUENT {
            let flags = |parser: &clap::Command| {
                let command = parser.find_subcommand(name).unwrap();
                let args: Vec<_> = command.get_arguments().collect();
                let groups: Vec<_> = command.get_groups().collect();
                format!("{args:?} {groups:?}")
            };
            assert_eq!(flags(&parser_for(Some(&name.into()))), flags(&whole), "{name}");
        }
    }
}
