//! Arranges the help. `-h` has the examples and the everyday flags, and `--help` has everything.
//!
//! The `after_help` of a command has its examples in one paragraph, and notes in the others.

pub(crate) mod overview;
pub(crate) mod sections;
mod texts;

use super::Cli;
use clap::{Command, CommandFactory as _};

const EXAMPLES: &str = "Examples:";
const TEMPLATE: &str =
    "{about-with-newline}\n{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}";

/// All commands with all their texts, and with their flags in sections.
pub(crate) fn documented() -> Command {
    let with_text = |command: Command| match command.get_name() {
        "lock" => command.after_help(texts::LOCK),
        "agent" => command.after_help(texts::AGENT),
        _ => command,
    };
    Cli::command().mut_subcommands(|command| sections::arrange(with_text(command), ""))
}

/// All commands, laid out for a terminal.
pub(super) fn command() -> Command {
    overview::add(with_examples_first(documented()))
}

/// Splits the text of a command into the lines of its examples, and its notes.
pub(crate) fn split(text: &str) -> (Option<&str>, String) {
    let paragraphs = || text.split("\n\n");
    let examples = paragraphs().find_map(|it| it.strip_prefix(EXAMPLES)?.strip_prefix('\n'));
    let notes: Vec<&str> = paragraphs().filter(|it| !it.starts_with(EXAMPLES)).collect();
    (examples, notes.join("\n\n"))
}

/// Moves the examples to the top and the notes to `--help`, also in the subcommands.
fn with_examples_first(mut command: Command) -> Command {
    let text = command.get_after_long_help().or(command.get_after_help());
    let text = text.map_or_default(ToString::to_string);
    let (examples, notes) = split(&text);

    if let Some(examples) = examples {
        let heading = *command.get_styles().get_header();
        command = command.before_help(format!("{heading}{EXAMPLES}{heading:#}\n{examples}"));
    }
    if !notes.is_empty() {
        command = command.after_long_help(notes);
    }
    command.after_help(None).help_template(TEMPLATE).mut_subcommands(with_examples_first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use regex::Regex;

    /// Two screens of a small terminal.
    const SHORT_LINES_MAX: usize = 48;

    /// The visible commands at all levels, with their full names.
    fn all() -> Vec<(String, Command)> {
        let mut root = command().bin_name("roundelay").term_width(overview::WIDTH);
        root.build();

        let mut found = Vec::new();
        let mut unread = vec![root];
        while let Some(command) = unread.pop() {
            let inner = command.get_subcommands();
            unread.extend(inner.filter(|it| !it.is_hide_set() && it.get_name() != "help").cloned());
            found.push((command.get_bin_name().unwrap().to_owned(), command));
        }
        found
    }

    #[test]
    fn each_help_fits_80_columns() {
        for (name, mut command) in all() {
            let help = format!("{}{}", command.render_help(), command.render_long_help());
            let too_long = help.lines().find(|line| line.chars().count() > overview::WIDTH);
            assert_eq!(too_long, None, "{name}");
        }
    }

    #[test]
    fn short_help_fits_two_screens_and_begins_with_examples() {
        for (name, mut command) in all() {
            let help = command.render_help().to_string();
            assert!(help.lines().count() <= SHORT_LINES_MAX, "{name} has too many lines:\n{help}");

            let after_summary = help.split_once("\n\n").unwrap().1;
            assert!(after_summary.starts_with(EXAMPLES), "{name} needs examples:\n{help}");
        }
    }

    #[test]
    fn short_help_mentions_the_lecture() {
        let help = command().render_help().to_string();
        assert!(help.contains("\n  sim play     Open the lecture"), "{help}");
    }

    #[test]
    fn long_help_has_all_flags_and_commands() {
        for (name, mut command) in all() {
            let help = command.render_long_help().to_string();

            for arg in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
                let flag = arg.get_long().map(|_| format!(" {arg}"));
                assert!(flag.is_none_or(|flag| help.contains(&flag)), "{name} lacks {arg}");
            }
            for inner in command.get_subcommands().filter(|it| !it.is_hide_set()) {
                let is_listed = help.contains(&format!("\n  {inner} "));
                assert!(is_listed || inner.get_name() == "help", "{name} lacks {inner}");
            }
        }
    }

    #[test]
    fn commands_for_agents_avoid_internal_terms() {
        let terms =
            r"(?i)\b(node|peer|fleet|quorum|rumor|stray|(a|detached)\s+hold|ordinary\s+lock)s?\b";
        let terms = Regex::new(terms).unwrap();

        for (name, mut command) in all() {
            let is_client = command.get_arguments().any(|arg| arg.get_long() == Some("agent"));
            // `holds` is named after its term, and explains it.
            if (is_client || name == "roundelay agent") && name != "roundelay holds" {
                let help = command.render_long_help().to_string();
                assert_eq!(terms.find(&help), None, "{name}");
            }
        }
    }
}
