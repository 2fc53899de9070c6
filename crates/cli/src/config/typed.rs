//! Finds flags in the typed command line, which cannot be parsed before it has its settings.

use crate::args::tips::asks_for_help;
use clap::Command;
use std::{
    ffi::{OsStr, OsString},
    os::unix::ffi::OsStrExt as _,
};

/// The words of a command line, except those that are meant for another program.
pub(super) struct Typed<'a>(Vec<&'a [u8]>);

impl<'a> Typed<'a> {
    pub(super) fn new(command: &Command, line: &'a [OsString]) -> Self {
        let passing = command.get_arguments().filter(|arg| arg.is_allow_hyphen_values_set());
        let passing: Vec<String> =
            passing.filter_map(|arg| Some(format!("--{}", arg.get_long()?))).collect();

        let mut own = Vec::new();
        let mut words = line.iter();
        while let Some(word) = words.next().filter(|word| *word != "--") {
            own.push(word.as_bytes());
            if passing.iter().any(|flag| word == flag.as_str()) {
                words.next();
            }
        }
        Self(own)
    }

    pub(super) fn asks_for_help(&self) -> bool {
        self.0.iter().any(|word| str::from_utf8(word).is_ok_and(asks_for_help))
    }

    pub(super) fn has(&self, flag: &str) -> bool {
        self.value_of(flag).is_some()
            || self.0.iter().any(|word| word.strip_prefix(b"--") == Some(flag.as_bytes()))
    }

    /// The value typed after a flag.
    pub(super) fn value_of(&self, flag: &str) -> Option<&'a OsStr> {
        let value = self.0.iter().enumerate().find_map(|(at, word)| {
            match word.strip_prefix(b"--")?.strip_prefix(flag.as_bytes())? {
                [] => self.0.get(at + 1).copied(),
                rest => rest.strip_prefix(b"="),
            }
        });
        value.map(OsStr::from_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_flags_are_found() {
        let line = ["--name", "a", "--group-key=k", "--insecure", "--", "--ca"].map(OsString::from);
        let typed = Typed::new(&Command::new("agent"), &line);

        assert_eq!(typed.value_of("name").unwrap(), "a");
        assert_eq!(typed.value_of("group-key").unwrap(), "k");
        assert_eq!(typed.value_of("group"), None);
        assert!(typed.has("insecure") && !typed.has("in") && !typed.has("ca"));
    }
}
