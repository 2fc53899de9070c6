//! The list of commands in `roundelay --help`, grouped by purpose. clap can only list them all under one heading.

use super::Cli;
use clap::{
    Command, CommandFactory as _, FromArgMatches as _,
    builder::StyledStr,
    error::{ContextKind, ContextValue, ErrorKind},
};
use std::{ffi::OsString, fmt::Write as _};

const GROUPS: [(&str, &[&str]); 7] = [
    ("Set up", &["agent", "key", "config", "completions", "man"]),
    ("Locks and jobs", &["lock", "unlock", "locks", "jobs"]),
    ("Messages", &["publish", "subscribe", "get", "set", "send", "deliveries", "chat"]),
    ("Watch the group", &["status", "members", "doctor", "top"]),
    ("Change the group", &["leave", "forget", "resize", "join", "force", "holds"]),
    ("Learn", &["demo", "tokenring", "gossip", "multicast"]),
    ("Test and measure", &["sim", "trace", "bench", "maelstrom"]),
];

const WIDTH: usize = 80;
const NAME_WIDTH: usize = 13;

/// Parses a command line. Exits after an error, or after printing the help.
pub(crate) fn parse(line: Vec<OsString>) -> Cli {
    try_parse(&line).unwrap_or_else(|error| error.exit())
}

fn try_parse(line: &[OsString]) -> Result<Cli, clap::Error> {
    let matches = command().try_get_matches_from(line).map_err(|error| with_tip(error, line))?;
    Cli::from_arg_matches(&matches)
}

/// Explains the usual mistake with `lock`: flock(1) takes its command without `--`.
fn with_tip(mut error: clap::Error, line: &[OsString]) -> clap::Error {
    let is_lock = line.get(1).is_some_and(|word| word == "lock");
    let lacks_separator = is_lock && !line.iter().any(|word| word == "--");

    if lacks_separator
        && error.kind() == ErrorKind::UnknownArgument
        && let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidArg)
        && !word.starts_with('-')
    {
        let tip = format!("to run it as the command, put '--' before '{word}'");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// The command line, with the grouped list in its help.
fn command() -> Command {
    let command = Cli::command();
    let heading = *command.get_styles().get_header();

    let mut template = StyledStr::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (title, names) in GROUPS {
        let _ = writeln!(template, "{heading}{title}:{heading:#}");
        for name in names {
            template
                .push_str(&entry(command.find_subcommand(name).expect("a test checks the groups")));
        }
        template.push_str("\n");
    }
    let _ = write!(template, "{heading}Options:{heading:#}\n{{options}}{{after-help}}");

    command.help_template(template)
}

fn entry(command: &Command) -> String {
    let mut about = command.get_about().map(ToString::to_string).unwrap_or_default();
    for alias in command.get_visible_aliases() {
        let _ = write!(about, " [alias: {alias}]");
    }

    let first = format!("  {:NAME_WIDTH$}", command.get_name());
    let others = " ".repeat(first.len());
    textwrap::fill(
        &about,
        textwrap::Options::new(WIDTH).initial_indent(&first).subsequent_indent(&others),
    ) + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_is_in_one_group() {
        let command = Cli::command();
        let visible = command.get_subcommands().filter(|command| !command.is_hide_set());

        let mut all: Vec<&str> = visible.map(Command::get_name).collect();
        let mut listed: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        all.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, all);
    }

    #[test]
    fn command_without_separator_gets_a_tip() {
        let error = |line: &str| {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            try_parse(&words).err().unwrap().to_string()
        };

        assert!(
            error("roundelay lock a ./backup.sh --full").contains("put '--' before './backup.sh'")
        );
        assert!(!error("roundelay lock a b -- true").contains("as the command"));
        assert!(!error("roundelay lock a --trie").contains("as the command"));
    }

    #[test]
    fn each_help_fits_80_columns() {
        let mut root = command();
        root.build();

        let mut all = vec![root];
        while let Some(mut command) = all.pop() {
            let help = format!("{}{}", command.render_help(), command.render_long_help());
            let too_long = help.lines().find(|line| line.chars().count() > WIDTH);
            assert_eq!(too_long, None, "{}", command.get_name());
            all.extend(command.get_subcommands().cloned());
        }
    }
}
