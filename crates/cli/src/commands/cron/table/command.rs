//! The part of a line after its schedule: a command, and its input after the first `%`.

use super::{line::split_word, machine::Machine, schedule};

/// The words that sh and bash know without a program of that name.
const SHELL_WORDS: &str = ". alias builtin case cd command declare echo eval exec exit export false for hash \
    if kill let printf pushd pwd read readonly set shopt source test time trap true type ulimit umask unset \
    until wait while";

/// Returns the command and its input.
pub(super) fn split(text: &str) -> (String, String) {
    let mut command = String::new();
    let mut chars = text.chars().peekable();

    while let Some(c) = chars.next() {
        match c {
            '%' => break,
            // The cron of Debian also turns two backslashes into one.
            '\\' => command.push(chars.next_if(|next| matches!(next, '%' | '\\')).unwrap_or(c)),
            _ => command.push(c),
        }
    }
    (command, input(chars))
}

/// Refuses a command that is none, and may return a notice. `path` is the `PATH` of the crontab.
pub(super) fn check(
    command: &str,
    input: &str,
    path: Option<&str>,
    machine: &dyn Machine,
) -> Result<Option<String>, String> {
    let (word, _) = split_word(command);
    if word.is_empty() {
        return Err("the line has no command before its %; add one".into());
    }
    if word.starts_with('-') {
        return Err(format!("a command cannot begin with the option {word:?}; remove it"));
    }

    if is_missing(word, path, machine) {
        return explain_missing(word, machine).map(Some);
    }

    let is_cut_off =
        !input.is_empty() && (command.ends_with('+') || shlex::split(command).is_none());
    let notice = "the command ends at its first %, and gets the rest as input; for a percent sign, write \\%";
    Ok(is_cut_off.then(|| notice.into()))
}

/// Turns each further `%` into a line break, and ends the text with one.
fn input(mut chars: impl Iterator<Item = char>) -> String {
    let mut input = String::new();
    while let Some(c) = chars.next() {
        match c {
            '%' => input.push('\n'),
            '\\' => match chars.next() {
                Some('%') => input.push('%'),
                next => input.extend([c].into_iter().chain(next)),
            },
            _ => input.push(c),
        }
    }

    if !input.is_empty() && !input.ends_with('\n') {
        input.push('\n');
    }
    input
}

/// Returns whether the shell will find no command of this name. Only the shell can tell that for other syntax.
fn is_missing(word: &str, path: Option<&str>, machine: &dyn Machine) -> bool {
    let is_literal = word.chars().all(|c| c.is_alphanumeric() || "/._-,".contains(c));
    let is_relative = word.contains('/') && !word.starts_with('/');
    let is_shell_word = SHELL_WORDS.split(' ').any(|known| known == word);

    is_literal && !is_relative && !is_shell_word && !machine.has_program(word, path)
}

/// Returns a notice if the program may be installed later, and an error if the word is something else.
fn explain_missing(word: &str, machine: &dyn Machine) -> Result<String, String> {
    if word.starts_with('/') {
        return Ok(format!(
            "{word} is not an executable file, so its runs will fail; check its path"
        ));
    }
    if machine.has_user(word) {
        return Err(format!(
            "{word} is a user and no command, but `roundelay cron` runs all commands as its own user; \
             remove the user column, and start `roundelay cron` as {word}. If you mean a program, write \
             its full path"
        ));
    }
    if schedule::is_weekday(word) {
        return Err(schedule::EXTRA_FIELD.into());
    }
    Ok(format!(
        "{word} is no command on this machine, so its runs will fail; check PATH, or remove the word if it \
         is a user column"
    ))
}
