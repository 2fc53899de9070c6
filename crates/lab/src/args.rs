//! The command lines of the experiments.

pub mod bench;
pub mod demo;
pub mod maelstrom;
pub mod sim;

use clap::builder::TypedValueParser;
use roundelay_program::args::path;
use std::path::PathBuf;

/// Parses the value of `--html`. The page is written at the end, when a mistake would cost the whole run.
fn page_file() -> impl TypedValueParser<Value = PathBuf> {
    path().try_map(|file| match file.parent().filter(|dir| !dir.as_os_str().is_empty()) {
        _ if file.is_dir() => Err("this is a directory; add a file name, such as a.html".into()),
        Some(dir) if !dir.is_dir() => {
            Err(format!("there is no directory {}; create it", dir.display()))
        }
        _ => Ok(file),
    })
}

/// Parses the flags of one subcommand.
#[cfg(test)]
pub(crate) fn parse<A: clap::Args>(flags: &str) -> A {
    let command = A::augment_args(clap::Command::new("test")).no_binary_name(true);
    A::from_arg_matches(&command.try_get_matches_from(flags.split(' ')).unwrap()).unwrap()
}
