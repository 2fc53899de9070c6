//! The command lines of the experiments.

pub mod bench;
pub mod demo;
pub mod maelstrom;
pub mod sim;

/// Parses the flags of one subcommand.
#[cfg(test)]
pub(crate) fn parse<A: clap::Args>(flags: &str) -> A {
    let command = A::augment_args(clap::Command::new("test")).no_binary_name(true);
    A::from_arg_matches(&command.try_get_matches_from(flags.split(' ')).unwrap()).unwrap()
}
