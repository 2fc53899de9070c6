//! Checks that the arguments of all commands use the shared parsers.

use super::Cli;
use crate::config::parse;
use clap::{Arg, Command, CommandFactory as _, ValueHint};
use std::{any::TypeId, num::NonZeroU32};

/// The arguments that take a value, each with a description.
fn arguments(command: &Command) -> Vec<(String, Arg)> {
    let own = command.get_arguments().filter(|arg| arg.get_action().takes_values());
    let own = own.map(|arg| (format!("{} of {command}", arg.get_id()), arg.clone()));
    own.chain(command.get_subcommands().flat_map(arguments)).collect()
}

fn is_path(arg: &Arg) -> bool {
    let mut names = arg.get_value_names().unwrap_or_default().iter().flat_map(|it| it.split('|'));
    arg.get_value_hint() == ValueHint::AnyPath
        || names.any(|name| ["FILE", "DIR", "PATH", "PROGRAM", "STORY"].contains(&name))
}

fn is_whole_number(arg: &Arg) -> bool {
    let types = [
        TypeId::of::<u8>(),
        TypeId::of::<u16>(),
        TypeId::of::<u32>(),
        TypeId::of::<u64>(),
        TypeId::of::<usize>(),
        TypeId::of::<NonZeroU32>(),
    ];
    types.into_iter().any(|id| arg.get_value_parser().type_id() == id)
}

#[test]
fn every_path_refuses_an_unexpanded_tilde() {
    let mut paths = arguments(&Cli::command());
    paths.retain(|(_, arg)| is_path(arg));
    assert!(paths.len() > 100, "{}", paths.len());

    for (name, arg) in paths {
        let is_refused = parse(&arg, "~/a").is_err_and(|error| error.contains("the full path"));
        assert!(is_refused, "{name} needs `value_parser = path()`");
        assert_eq!(parse(&arg, "./~a"), Ok(()), "{name}");
    }
}

#[test]
fn every_number_may_have_blanks_around_it() {
    let mut numbers = arguments(&Cli::command());
    numbers.retain(|(_, arg)| is_whole_number(arg));
    assert!(numbers.len() > 50, "{}", numbers.len());

    for (name, arg) in numbers {
        let texts = [" 5\r", " 600\r", " 5%\r", " 5MB\r"];
        let is_accepted = texts.iter().any(|text| parse(&arg, text).is_ok());
        assert!(is_accepted, "{name} needs `value_parser = number(..)`");
    }
}
