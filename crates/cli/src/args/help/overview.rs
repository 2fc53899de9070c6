//! The list of commands in `roundelay --help`, grouped by purpose. clap can only list them all under one heading.

use clap::Command;
use std::fmt::Write as _;

/// A heading, and the names of its commands.
type Group = (&'static str, &'static [&'static str]);

pub(crate) const EVERYDAY: [Group; 5] = [
    ("Locks and jobs", &["lock", "unlock", "locks", "cron", "jobs"]),
    ("Publish and values", &["publish", "subscribe", "set", "get"]),
    ("Ordered messages", &["send", "deliveries", "chat"]),
    ("Run a group", &["agent", "key", "status", "members", "doctor", "top"]),
    ("Classic programs", &["tokenring", "gossip", "multicast", "demo"]),
];

/// `-h` leaves these out.
pub(crate) const RARE: [Group; 2] = [
    (
        "Create, change or repair a group",
        &["init", "leave", "resize", "forget", "join", "force", "holds"],
    ),
    ("Other", &["config", "completions", "man", "sim", "trace", "bench", "maelstrom"]),
];

/// Ends the everyday commands. `sim` itself is a rare one, but its lecture is for newcomers.
const LECTURE: &str = "  sim play     Open the lecture on the three algorithms in a browser";

pub(super) const WIDTH: usize = 80;
const NAME_WIDTH: usize = 13;

/// Adds the list to the help of `roundelay` itself.
pub(super) fn add(root: Command) -> Command {
    let heading = *root.get_styles().get_header();
    let everyday = format!("{}\n{LECTURE}", list(&root, &EVERYDAY));
    let all = format!("{everyday}\n\n{}", list(&root, &RARE));

    // The list needs `before-help`, which has a short and a long form. So the examples move into the template.
    let examples = root.get_before_help().expect("the program has examples").ansi().to_string();
    let template = format!(
        "{{about-with-newline}}\n{examples}\n\n{{usage-heading}} {{usage}}\n\n\
         {{before-help}}{heading}Options:{heading:#}\n{{options}}{{after-help}}"
    );
    root.help_template(template).before_help(everyday).before_long_help(all)
}

fn list(root: &Command, groups: &[Group]) -> String {
    let heading = root.get_styles().get_header();

    let mut text = String::new();
    for (title, names) in groups {
        let _ = writeln!(text, "\n{heading}{title}:{heading:#}");
        for name in *names {
            text += &entry(root.find_subcommand(name).expect("a test checks the groups"));
        }
    }
    text.trim().into()
}

fn entry(command: &Command) -> String {
    let mut about = command.get_about().map_or_default(ToString::to_string);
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
    use crate::args::help;

    #[test]
    fn each_command_is_in_one_group() {
        let command = help::documented();
        let visible = command.get_subcommands().filter(|command| !command.is_hide_set());
        let groups = EVERYDAY.iter().chain(&RARE);

        let mut all: Vec<&str> = visible.map(Command::get_name).collect();
        let mut listed: Vec<&str> = groups.flat_map(|(_, names)| *names).copied().collect();
        all.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, all);
    }
}
