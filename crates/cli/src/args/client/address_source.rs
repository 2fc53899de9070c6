//! Tells the default of `--agent` from the same address in a flag or a setting.

use clap::{ArgMatches, Args, Command, Error, FromArgMatches, parser::ValueSource};

/// Where the value of `--agent` comes from. This adds no flag.
#[derive(Clone, Copy, Debug)]
pub(super) struct AddressSource {
    pub(super) is_default: bool,
}

impl FromArgMatches for AddressSource {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        // Settings have become flags by now.
        Ok(Self { is_default: matches.value_source("address") != Some(ValueSource::CommandLine) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for AddressSource {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
