//! The remedies for words that the parser takes for something else than the user means.

use crate::config;
use clap::{
    Arg, Command, Error,
    error::{ContextKind, ContextValue, ErrorKind},
};
use roundelay_program::args::decimal;
use std::ffi::OsString;

const REMOVAL: &str = "to remove a value, run 'roundelay publish TOPIC --remove'";

/// Words that users guess, each with its command and the way to do what they probably want.
const GUESSES: [(&str, &str, &str); 3] = [
    ("set", "--remove", REMOVAL),
    ("lock", "--wait", "to limit the wait for the lock, use '--timeout'"),
    ("roundelay", "remove", REMOVAL),
];

/// Adds the remedy to an error about a line of the program `root`.
pub(super) fn improve(error: Error, root: &Command, line: &[OsString]) -> Error {
    let words: Vec<String> = line.iter().map(|word| word.to_string_lossy().into()).collect();
    let own: Vec<&str> = words.iter().map(String::as_str).take_while(|it| *it != "--").collect();
    let Some(at) = unexpected(&error, &own) else { return error };

    let word = own[at];
    let previous = own[at.saturating_sub(1)];
    let command =
        own[..at].iter().skip(1).fold(root, |it, word| it.find_subcommand(word).unwrap_or(it));
    let is_lock = command.get_name() == "lock";
    let takes_command = command.get_positionals().any(Arg::is_last_set);
    let takes_words = !is_lock && command.get_positionals().any(|arg| !arg.is_last_set());

    let guess = GUESSES.iter().find(|it| (it.0, it.1) == (command.get_name(), word));
    let has_similar = error.get(ContextKind::SuggestedArg).is_some();

    let tip = if let Some((.., tip)) = guess {
        (*tip).to_owned()
    } else if error.kind() == ErrorKind::InvalidSubcommand {
        return error;
    } else if word.starts_with('-') && takes_value(command, previous) {
        format!("to pass it as the value, write '{previous}={word}'")
    } else if takes_command && !word.starts_with('-') && own.len() == words.len() {
        // flock(1) takes its command without `--`.
        format!("to run it as the command, put '--' before '{word}'")
    } else if takes_words && is_short(word) {
        format!("to pass it as a value, put all flags first, and then '--' before '{word}'")
    } else if is_short(word) {
        format!(
            "flags begin with '--'; '{} -h' lists them",
            command.get_bin_name().unwrap_or_default()
        )
    } else if word.starts_with("--") && !has_similar {
        // Clap would advise passing it as a value, which could send it or run it.
        format!("'{} -h' lists the flags", command.get_bin_name().unwrap_or_default())
    } else {
        return error;
    };

    let mut improved = Error::new(ErrorKind::UnknownArgument).with_cmd(command);
    improved.insert(ContextKind::InvalidArg, ContextValue::String(word.into()));
    improved.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    improved.insert(ContextKind::Usage, ContextValue::StyledStr(command.clone().render_usage()));
    improved
}

/// Warns of `--timeout 2 hours`, which means 2 s and the argument "hours". That is valid, but hardly intended.
pub(super) fn split_time(root: &Command, line: &[OsString]) -> Option<String> {
    let command = root.find_subcommand(line.get(1)?)?;
    let own = line.iter().map_while(|word| word.to_str()).take_while(|word| *word != "--");
    let words: Vec<&str> = own.collect();

    words.iter().enumerate().find_map(|(at, word)| {
        let (flag, number, unit) = match (word.split_once('='), &words[at + 1..]) {
            (Some((flag, number)), &[unit, ..]) => (flag, number, unit),
            (None, &[number, unit, ..]) => (*word, number, unit),
            _ => return None,
        };
        let name = flag.strip_prefix("--")?;
        let arg = command.get_arguments().find(|arg| arg.get_long() == Some(name))?;

        // Only a flag for a time takes the unit with the number, but not without it.
        let time = format!("{number}{unit}");
        let is_split = decimal(number).is_some()
            && unit.starts_with(char::is_alphabetic)
            && config::parse(arg, &time).is_ok()
            && config::parse(arg, unit).is_err();
        is_split.then(|| {
            format!("warning: '{unit}' is an argument of its own; for a time, write {flag} {time}")
        })
    })
}

/// The position of the word that the parser could not place.
fn unexpected(error: &Error, words: &[&str]) -> Option<usize> {
    // Clap reads `-hello` as a row of short flags, and stops at the first one. It would print the help, and succeed.
    let start = match (error.kind(), error.get(ContextKind::InvalidArg)) {
        (ErrorKind::UnknownArgument, Some(ContextValue::String(start))) => start.as_str(),
        (ErrorKind::InvalidSubcommand, _)
            if let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) =>
        {
            word.as_str()
        }
        (ErrorKind::DisplayHelp, _) => "-h",
        (ErrorKind::DisplayVersion, _) => "-V",
        _ => return None,
    };
    if !error.use_stderr() && words.iter().any(|word| asks_for_help(word)) {
        return None;
    }
    words.iter().rposition(|word| match word.strip_prefix(start) {
        Some(rest) => rest.is_empty() || rest.starts_with('=') || is_short(start),
        None => false,
    })
}

/// Whether this word asks for the help or the version.
pub(crate) fn asks_for_help(word: &str) -> bool {
    ["-h", "-help", "--help", "-V", "--version"].contains(&word)
}

/// Whether a word looks like short flags.
fn is_short(word: &str) -> bool {
    word.starts_with('-') && !word.starts_with("--") && word != "-"
}

fn takes_value(command: &Command, word: &str) -> bool {
    let mut flags = command.get_arguments().filter(|arg| arg.get_action().takes_values());
    word.strip_prefix("--").is_some_and(|name| flags.any(|arg| arg.get_long() == Some(name)))
}

#[cfg(test)]
mod tests {
    use crate::args::parser::parse;
    use std::ffi::OsString;

    fn error(line: &str) -> clap::Error {
        let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        parse(&words).err().unwrap()
    }

    #[test]
    fn command_without_separator_gets_a_tip() {
        let error = |line| error(line).to_string();

        assert!(
            error("roundelay lock a ./backup.sh --full").contains("put '--' before './backup.sh'")
        );
        assert!(error("roundelay deliveries ./apply.sh").contains("put '--' before './apply.sh'"));
        assert!(!error("roundelay lock a b -- true").contains("as the command"));
        assert!(!error("roundelay lock a --trie").contains("as the command"));
    }

    #[test]
    fn unknown_word_gets_no_harmful_tip() {
        for (line, tip) in [
            ("roundelay set config --remove", "publish TOPIC --remove"),
            ("roundelay remove config", "publish TOPIC --remove"),
            ("roundelay lock a --wait 5 -- true", "'--timeout'"),
            ("roundelay send --dry-run", "'roundelay send -h' lists the flags"),
            ("roundelay send --dry-run=1", "'roundelay send -h' lists the flags"),
        ] {
            let error = error(line).to_string();
            assert!(error.contains(tip), "{error}");
            assert!(!error.contains("as a value") && !error.contains("leave"), "{error}");
        }
    }

    #[test]
    fn value_with_a_hyphen_gets_a_tip() {
        for (line, tip) in [
            ("roundelay lock a --timeout -1 -- true", "\"-1\" is not a time"),
            ("roundelay lock a --note -draft -- true", "write '--note=-draft'"),
            ("roundelay lock -n a -- true", "'roundelay lock -h' lists them"),
            ("roundelay deliveries -n", "'roundelay deliveries -h' lists them"),
            ("roundelay sim run --html -a.html", "write '--html=-a.html'"),
            ("roundelay set offset -5s", "'--' before '-5s'"),
            ("roundelay subscribe -1", "'--' before '-1'"),
            ("roundelay send -hello", "'--' before '-hello'"),
            ("roundelay send -Very", "'--' before '-Very'"),
            ("roundelay send --timout 1s", "'--timeout'"),
        ] {
            let error = error(line);
            assert!(error.exit_code() == 2 && error.to_string().contains(tip), "{line}: {error}");
        }

        for line in ["roundelay send -h", "roundelay -help", "roundelay help", "roundelay -V"] {
            assert_eq!(error(line).exit_code(), 0, "{line}");
        }
    }
}
