//! The comment that gives options to the line below it: `# @roundelay --job backup --attempts 2`.

use crate::args::{client::Lock, tips::asks_for_help};
use clap::{
    Arg, Args as _, Command, Id, builder::Resettable, error::ErrorKind, parser::ValueSource,
};
use roundelay::LockName;
use roundelay_client::api::lock_name;
use roundelay_program::args::time;
use std::{collections::BTreeMap, time::Duration};

/// The first word of the comment. No sentence begins like this.
pub(super) const MARKER: &str = "@roundelay";
/// A word that is at most this many typing mistakes away from the marker probably means it.
const TYPOS_MAX: usize = 2;

/// The option for the first argument of `lock`.
const LOCK: &str = "lock";
/// The flags of `lock` that a single line can have.
const FLAGS: [&str; 12] = [
    "job",
    "timezone",
    "attempts",
    "retry-delay",
    "keep-output",
    "max-delay",
    "time-limit",
    "timeout",
    "grace",
    "ttl",
    "note",
    "close",
];

/// The valid options of a line, by their flags without the dashes. A switch has no value.
#[derive(Default)]
pub(super) struct Options(BTreeMap<String, Option<String>>);

impl Options {
    pub(super) fn take(&mut self, flag: &str) -> Option<String> {
        self.0.remove(flag).flatten()
    }

    pub(super) fn take_name(&mut self, flag: &str) -> Option<LockName> {
        LockName::new(&self.take(flag)?)
    }

    /// Returns the options that nobody has taken, as words for `lock`.
    pub(super) fn into_words(self) -> Vec<String> {
        let word = |(flag, value): (String, Option<String>)| match value {
            Some(value) => format!("--{flag}={value}"),
            None => format!("--{flag}"),
        };
        self.0.into_iter().map(word).collect()
    }
}

/// Checks options with the definitions of `lock`.
pub(super) struct Parser(Command);

impl Parser {
    pub(super) fn new() -> Self {
        let lock = Lock::augment_args(Command::new("lock"));
        let is_allowed = |arg: &&Arg| arg.get_long().is_some_and(|long| FLAGS.contains(&long));

        // Their conditions refer to flags such as `--schedule`, and each line of a crontab meets them.
        let alone = |arg: &Arg| {
            arg.clone().requires(Resettable::<Id>::Reset).conflicts_with(Resettable::<Id>::Reset)
        };

        let command = Command::new(MARKER)
            .no_binary_name(true)
            .disable_help_flag(true)
            .arg(Arg::new(LOCK).long(LOCK).value_name("NAME").value_parser(lock_name))
            .args(lock.get_arguments().filter(is_allowed).map(alone));
        Self(command)
    }

    /// Adds the options of a comment that [`is_meant`] to have some.
    pub(super) fn add(&mut self, comment: &str, options: &mut Options) -> Result<(), String> {
        let words = shlex::split(comment).ok_or("a quote is not closed; close it")?;
        let words = match words.split_first() {
            Some((first, words)) if first == MARKER && !words.is_empty() => words,
            _ => return Err(format!("write the options as in \"# {MARKER} --job NAME\"")),
        };

        for (flag, value) in self.parse(words)? {
            if options.0.contains_key(&flag) {
                return Err(format!("the command already has --{flag}; remove one of the two"));
            }
            check(&flag, value.as_deref().unwrap_or_default())?;
            options.0.insert(flag, value);
        }
        Ok(())
    }

    fn parse(&mut self, words: &[String]) -> Result<Vec<(String, Option<String>)>, String> {
        let matches = self.0.try_get_matches_from_mut(words).map_err(|error| explain(&error))?;

        let given = |arg: &Arg| {
            let id = arg.get_id().as_str();
            if matches.value_source(id) != Some(ValueSource::CommandLine) {
                return None;
            }

            let value = matches.get_raw(id)?.next().filter(|_| arg.get_action().takes_values());
            let value = value.map(|value| value.to_string_lossy().into_owned());
            Some((arg.get_long()?.to_owned(), value))
        };
        Ok(self.0.get_arguments().filter_map(given).collect())
    }
}

/// Returns whether a comment is meant to have options, even if its marker has a typing mistake.
pub(super) fn is_meant(comment: &str) -> bool {
    let text = comment.trim_start_matches(['@', ' ']);
    let (word, rest) = text.split_at(text.find(|c: char| !c.is_alphabetic()).unwrap_or(text.len()));
    if strsim::osa_distance(&word.to_lowercase(), &MARKER[1..]) > TYPOS_MAX {
        return false;
    }

    // Without the `@`, this can be a sentence about the program.
    let next = rest.trim_start_matches(':').split_whitespace().next().unwrap_or_default();
    let is_flag = next.strip_prefix("--").is_some_and(|name| name.starts_with(char::is_alphabetic));
    comment.starts_with('@') || is_flag && !asks_for_help(next)
}

/// Refuses options at the end of a command, where the shell would ignore them.
pub(super) fn check_absent(command: &str) -> Result<(), String> {
    if command.split('#').skip(1).any(|comment| comment.trim_start().starts_with(MARKER)) {
        return Err("options have no effect after a command; move them to a line above it".into());
    }
    Ok(())
}

/// Refuses the values that only a call of the job would refuse.
fn check(flag: &str, value: &str) -> Result<(), String> {
    match flag {
        "timeout" if time(value) == Ok(Duration::ZERO) => Err(
            "--timeout cannot be 0: a job waits, so that it can take over if the run before it fails".into(),
        ),
        "job" | LOCK if value.starts_with('-') => {
            Err(format!("the name {value:?} looks like an option; begin it with another character"))
        }
        _ => Ok(()),
    }
}

fn explain(error: &clap::Error) -> String {
    let text = error.to_string();
    let cause = text.lines().next().unwrap_or_default().trim_start_matches("error: ");

    if error.kind() == ErrorKind::UnknownArgument {
        return format!("{cause}; the options are --{LOCK}, --{}", FLAGS.join(", --"));
    }
    cause.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::parser;
    use std::ffi::OsString;

    #[test]
    fn lock_accepts_all_options() {
        let comment = "@roundelay --job a --timezone UTC --attempts 2 --max-delay 1h --time-limit 2h \
                       --timeout 3h --grace 5s --ttl 1m --note 'a b' --close --retry-delay 1m --keep-output";
        let mut options = Options::default();
        Parser::new().add(comment, &mut options).unwrap();
        let words = options.into_words();
        assert_eq!(words.len(), FLAGS.len());

        let start = ["roundelay", "lock", "a", "--schedule=@daily", "--repeat"];
        let line = start.into_iter().chain(words.iter().map(String::as_str)).chain(["--", "true"]);
        assert!(parser::parse(&line.map(OsString::from).collect::<Vec<_>>()).is_ok());
    }

    #[test]
    fn wrong_option_is_explained() {
        for (words, expected) in [
            ("--atempts 2", "'--atempts' found; the options are --lock, --job, "),
            ("job=a", "'job=a' found; the options are"),
            ("--schedule @daily", "the options are"),
            ("--help", "the options are"),
            ("--max-delay never", "use a time from 1s to 366d"),
            ("--timezone Mars", "is not a time zone"),
            ("--lock ''", "a lock name must have"),
            ("--timeout 0s", "cannot be 0"),
            ("--lock=-x", "looks like an option"),
            ("--job", "a value is required"),
            ("--job a --job b", "multiple times"),
        ] {
            let comment = format!("@roundelay {words}");
            let error = Parser::new().add(&comment, &mut Options::default()).unwrap_err();
            assert!(error.contains(expected) && !error.contains('\n'), "{words}: {error}");
        }
    }
}
