//! Generates the pages of commands from the help, and checks that they are current.

use crate::{
    args::help::{
        self,
        overview::{EVERYDAY, RARE},
        sections::CONNECTION,
    },
    config,
};
use clap::{Arg, Command, builder::StyledStr};
use regex::{Captures, Regex};
use std::{collections::BTreeMap, env, fmt::Write as _, fs, path::Path, sync::LazyLock};

const UPDATE: &str = "UPDATE_GOLDEN=1 cargo test --workspace --lib reference";
const WIDTH: usize = 120;

/// These commands test and measure Roundelay itself, so their page is among the internals.
const TOOLS: [&str; 4] = ["sim", "trace", "bench", "maelstrom"];
const TOOLS_PAGE: &str = "internals/commands.md";

/// A flag that means the same in this many commands is explained only once.
const SHARED_FROM: usize = 3;

/// An argument as it is typed, and its meaning.
type Row = [String; 2];

#[test]
fn commands_are_current() {
    let root = built_root();
    let find = |name: &str| root.find_subcommand(name).unwrap();
    let groups = || EVERYDAY.into_iter().chain(RARE);

    let mut page = vec![
        "`roundelay COMMAND -h` shows examples and the everyday flags. `--help` shows everything."
            .into(),
    ];
    let index = groups().map(|(title, names)| {
        let links = names.iter().map(|name| {
            let file = if TOOLS.contains(name) { TOOLS_PAGE } else { "" };
            format!("[{name}]({file}#roundelay-{name})")
        });
        [title.into(), links.collect::<Vec<_>>().join(", ")]
    });
    page.push(table(["Purpose", "Commands"], index));
    page.push(notes(&root));

    let shared = shared_flags(&root);
    let connection = CONNECTION.2.iter().map(|flag| code(&format!("--{flag}")));
    page.push(format!(
        "## Shared flags\n\nEvery command that uses an agent takes {}. Each command names its other shared flags.",
        connection.collect::<Vec<_>>().join(", ")
    ));
    page.push(table(["Flag", "Meaning"], shared.iter().cloned()));

    for (title, names) in groups() {
        let for_users = names.iter().filter(|name| !TOOLS.contains(name));
        page.push(format!("## {title}"));
        page.extend(for_users.flat_map(|name| section(find(name), &shared)));
    }

    page.extend(settings());
    check("commands.md", "Commands and settings", page);
}

#[test]
fn tools_are_current() {
    let root = built_root();

    let mut page = vec!["[Commands](../commands.md) has those for users.".into()];
    page.push("## Simulate, trace and measure".into());
    page.extend(TOOLS.iter().flat_map(|name| section(root.find_subcommand(name).unwrap(), &[])));
    check(TOOLS_PAGE, "Commands for developers", page);
}

fn settings() -> [String; 3] {
    let root = help::documented();
    let show = root.find_subcommand("config").unwrap().find_subcommand("show").unwrap();

    let (_, settings) = config::all_settings(&root);
    let rows = settings.into_iter().map(|arg| {
        let name = arg.get_long().unwrap();
        let value = if arg.get_action().takes_values() { value(arg) } else { "true|false".into() };
        [code(name), code(&config::variable(name)), code(&value), meaning(arg)]
    });

    let all = table(["Setting", "Variable", "Value", "Meaning"], rows);
    ["## Settings".into(), notes(show), all]
}

/// The flags that many commands for users have in common, in alphabetical order.
fn shared_flags(root: &Command) -> Vec<Row> {
    let for_users = root.get_subcommands().filter(|command| !TOOLS.contains(&command.get_name()));
    let flags = for_users.flat_map(shown_arguments).filter(|arg| !arg.is_positional());

    let mut counts = BTreeMap::<Row, usize>::new();
    for flag in flags {
        *counts.entry(row(flag)).or_default() += 1;
    }
    counts.retain(|_, count| *count >= SHARED_FROM);

    let shared: Vec<Row> = counts.into_keys().collect();
    let ambiguous = shared.windows(2).find(|pair| pair[0][0] == pair[1][0]);
    assert_eq!(ambiguous, None, "a shared flag needs one meaning");
    shared
}

fn built_root() -> Command {
    let mut root = help::documented().disable_help_subcommand(true);
    root.build();
    root
}

/// Compares a page below `docs` with these paragraphs.
fn check(file: &str, title: &str, mut paragraphs: Vec<String>) {
    paragraphs.retain(|paragraph| !paragraph.is_empty());
    let text = paragraphs.join("\n\n");
    let page = format!("# {title}\n\n<!-- Generated from the help by `{UPDATE}`. -->\n\n{text}\n");

    let name = format!("docs/{file}");
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(&name);
    if env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, &page).unwrap();
    }

    let is_current = fs::read_to_string(path).unwrap() == page;
    assert!(is_current, "{name} differs from the help; run `{UPDATE}`");
}

/// The paragraphs about a command and its subcommands.
fn section(command: &Command, shared: &[Row]) -> Vec<String> {
    let name = command.get_bin_name().unwrap();
    let usage = command.clone().render_usage().to_string().replace("Usage:", "");
    let usage: Vec<String> = usage.lines().map(|line| code(line.trim())).collect();
    let text = plain(command.get_after_help());

    let mut paragraphs = vec![
        format!("### {name}"),
        format!("{}.", inline(&plain(command.get_about()))),
        markdown(help::split(&text).0.unwrap()),
        format!("Usage: {}", usage.join(" or ")),
    ];

    if name != "roundelay agent" {
        paragraphs.push(arguments(command, shared));
    }
    paragraphs.push(pages(name).map_or_else(|| notes(command), |links| format!("See {links}.")));
    paragraphs.extend(command.get_subcommands().flat_map(|inner| section(inner, shared)));
    paragraphs
}

/// Links to the pages that explain a command. They replace the notes of its help, so that each rule stands once.
fn pages(name: &str) -> Option<&'static str> {
    Some(match name.strip_prefix("roundelay ")? {
        "lock" => "[Locks](locks.md), [their rules](lock-rules.md) and [Jobs](jobs.md)",
        "cron" => "[Jobs](jobs.md) and [Crontabs](crontab.md)",
        "unlock" => "[Locks](locks.md#detached-locks) and [their rules](lock-rules.md#exit-codes)",
        "publish" | "subscribe" | "send" | "deliveries" => {
            "[Messages](messages.md) and [their rules](message-rules.md)"
        }
        "set" | "get" => "[Values](values.md)",
        "agent" => "[Settings](#settings) for its flags, and [Run a group](group.md)",
        "config show" => "[Settings](#settings)",
        "members" | "leave" | "resize" | "forget" => "[Run a group](group.md#more-machines)",
        "init" => "[Other ways to start](group.md#other-ways-to-start)",
        "doctor" => "[Monitoring](monitoring.md#check-the-group)",
        "join" => "[An agent in the wrong group](troubleshooting.md#an-agent-in-the-wrong-group)",
        "force" => "[Lost majority](troubleshooting.md#lost-majority) before you use it",
        "holds" => "[Holds and ordinary locks](lock-rules.md#holds-and-ordinary-locks)",
        _ => return None,
    })
}

fn is_connection(arg: &Arg) -> bool {
    arg.get_help_heading() == Some(CONNECTION.0)
}

fn shown_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_built_in = |arg: &Arg| matches!(arg.get_long(), Some("help" | "version"));
    command.get_arguments().filter(move |arg| !arg.is_hide_set() && !is_built_in(arg))
}

/// A table of the command's own arguments, and a line that names the shared ones.
fn arguments(command: &Command, shared: &[Row]) -> String {
    let shown = shown_arguments(command).filter(|arg| !is_connection(arg));
    let (common, own): (Vec<&Arg>, Vec<&Arg>) = shown.partition(|arg| shared.contains(&row(arg)));

    let own = table(["Argument", "Meaning"], own.into_iter().map(row));
    if common.is_empty() {
        return own;
    }

    let names: Vec<String> =
        common.iter().map(|arg| code(&format!("--{}", arg.get_long().unwrap()))).collect();
    format!("{own}\n\n[Shared flags](#shared-flags): {}", names.join(", ")).trim_start().into()
}

fn row(arg: &Arg) -> Row {
    let typed = match arg.get_long() {
        Some(flag) if arg.get_action().takes_values() => format!("--{flag} {}", value(arg)),
        Some(flag) => format!("--{flag}"),
        None => value(arg),
    };
    [code(&typed), meaning(arg)]
}

/// The possible values of a flag, or else the name of its value.
fn value(arg: &Arg) -> String {
    let choices = arg.get_possible_values();
    if choices.is_empty() {
        return arg.get_value_names().unwrap()[0].to_string();
    }

    let shown = choices.iter().filter(|choice| !choice.is_hide_set());
    shown.map(clap::builder::PossibleValue::get_name).collect::<Vec<_>>().join("|")
}

fn meaning(arg: &Arg) -> String {
    let mut text = plain(arg.get_long_help().or(arg.get_help())).replace("\n\n", " ");
    for choice in arg.get_possible_values() {
        if let Some(help) = choice.get_help() {
            write!(text, ". `{}`: {help}", choice.get_name()).unwrap();
        }
    }

    if let Some(default) = config::default_value(arg) {
        write!(text, " [default: {default}]").unwrap();
    }
    for alias in arg.get_visible_aliases().unwrap_or_default() {
        write!(text, " [alias: --{alias}]").unwrap();
    }
    inline(&text)
}

fn notes(command: &Command) -> String {
    markdown(&help::split(&plain(command.get_after_help())).1)
}

/// Converts a help text. Indented lines become code, and each other line becomes a paragraph.
fn markdown(text: &str) -> String {
    let wrapping = textwrap::Options::new(WIDTH)
        .word_separator(textwrap::WordSeparator::AsciiSpace)
        .word_splitter(textwrap::WordSplitter::NoHyphenation)
        .wrap_algorithm(textwrap::WrapAlgorithm::FirstFit);

    let lines: Vec<&str> = text.lines().collect();
    let blocks = lines.chunk_by(|one, next| one.starts_with(' ') && next.starts_with(' '));
    let blocks = blocks.filter_map(|block| match block {
        [""] => None,
        [prose] if !prose.starts_with(' ') => Some(textwrap::fill(&inline(prose), &wrapping)),
        code => Some(textwrap::indent(&code.join("\n"), "  ")),
    });
    blocks.collect::<Vec<_>>().join("\n\n")
}

/// Marks flags and variables as code, and escapes other markup.
fn inline(text: &str) -> String {
    static MARKUP: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"`[^`]*`|--[a-z][a-z-]*|\$?[A-Z]+_[A-Z_]+|[*<>]").unwrap());

    let convert = |found: &Captures<'_>| match &found[0] {
        quoted if quoted.starts_with('`') => quoted.to_owned(),
        sign @ ("*" | "<" | ">") => format!("\\{sign}"),
        name => code(name),
    };
    MARKUP.replace_all(text, convert).into_owned()
}

/// A table, or nothing if there are no rows.
fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let rows: Vec<String> =
        rows.map(|row| row.map(|cell| cell.replace('|', "\\|")).join(" | ")).collect();
    if rows.is_empty() {
        return String::new();
    }
    format!("| {} |\n|{}\n| {} |", header.join(" | "), " --- |".repeat(N), rows.join(" |\n| "))
}

fn code(text: &str) -> String {
    format!("`{text}`")
}

fn plain(text: Option<&StyledStr>) -> String {
    text.map_or_default(ToString::to_string)
}
