//! The commands, flags and values that `--help` lists.

use crate::harness::{Dir, Ended};
use regex::Regex;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::Path,
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flag {
    /// Whether it takes a value.
    value: bool,
    default: Option<String>,
    /// The possible values; none if they are not listed.
    choices: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Command {
    /// The usage line after the name of the command.
    usage: String,
    flags: BTreeMap<String, Flag>,
}

/// All commands, by their full names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Commands(BTreeMap<String, Command>);

fn run(program: &Path, words: &[&str], last: &str) -> Ended {
    Dir::new().start_other(program, &format!("{} {last}", words.join(" "))).pipe("")
}

impl Commands {
    /// Reads the help texts of a program.
    pub(crate) fn of(program: &Path) -> Self {
        let mut commands = Self::default();
        let mut unread = vec![Vec::<String>::new()];
        while let Some(words) = unread.pop() {
            let typed: Vec<&str> = words.iter().map(String::as_str).collect();
            let (command, inner) = read(&run(program, &typed, "--help").ok());
            unread.extend(inner.into_iter().map(|word| [&words[..], &[word]].concat()));
            let name = [&["roundelay"], &typed[..]].concat().join(" ");
            commands.0.insert(name, command);
        }
        commands
    }

    /// Parses the output of [`fmt::Display`].
    pub(crate) fn parse(text: &str) -> Self {
        let mut commands = Self::default();
        for block in text.split("\n\n").map(str::trim).filter(|block| !block.is_empty()) {
            let mut lines = block.lines().filter(|line| !line.starts_with('#'));
            let Some(first) = lines.next() else { continue };
            let (name, usage) = split_usage(first);
            commands.0.insert(name, Command { usage, flags: lines.map(parse_flag).collect() });
        }
        commands
    }

    /// Describes the commands and flags that were removed or changed in `now`.
    pub(crate) fn missing_in(&self, now: &Self, program: &Path) -> Vec<String> {
        let mut missing = Vec::new();
        for (name, command) in &self.0 {
            let words: Vec<&str> = name.split(' ').skip(1).collect();
            let Some(listed) = now.0.get(name) else {
                // It may still be there without being listed.
                if run(program, &words, "-h").code != Some(0) {
                    missing.push(format!("removed: the command `{name}`"));
                }
                continue;
            };
            missing
                .extend(command.usage_differs(&listed.usage).map(|how| format!("{how} `{name}`")));
            for (flag, was) in &command.flags {
                let how = match listed.flags.get(flag) {
                    Some(is) => was.differs(is),
                    None => {
                        (!is_accepted(program, &words, flag, was)).then(|| "removed".to_owned())
                    }
                };
                missing.extend(how.map(|how| format!("{how}: flag {flag} of `{name}`")));
            }
        }
        missing
    }
}

/// Whether the program accepts a flag that `--help` does not list.
fn is_accepted(program: &Path, words: &[&str], flag: &str, was: &Flag) -> bool {
    let choice = was.default.as_ref().or(was.choices.first()).map_or("1", String::as_str);
    let typed = if was.value { format!("{flag}={choice}") } else { flag.to_owned() };
    let stderr = run(program, &[words, &[&typed]].concat(), "--help").stderr;
    !["unexpected argument", "unexpected value", "a value is required"]
        .iter()
        .any(|no| stderr.contains(no))
}

impl Command {
    /// Describes newly required flags and changed arguments.
    fn usage_differs<'a>(&self, now: &'a str) -> impl Iterator<Item = String> + use<'a> {
        let needed = |usage: &str| {
            let parts = usage.replace("[OPTIONS]", "");
            // Alternatives and optional parts are in brackets.
            let optional = Regex::new(r"\[[^\]]*\]").unwrap().replace_all(&parts, "").into_owned();
            let flags = Regex::new(r"--[a-z][a-z-]*").unwrap();
            let flags: BTreeSet<String> =
                flags.find_iter(&optional).map(|flag| flag.as_str().to_owned()).collect();
            let values = Regex::new(r"(--[a-z][a-z-]* )?<[^>]*>").unwrap();
            let values =
                values.find_iter(&optional).filter(|value| !value.as_str().starts_with("--"));
            (flags, values.count())
        };
        let ((flags, values), (now_flags, now_values)) = (needed(&self.usage), needed(now));
        let new: Vec<String> = now_flags.difference(&flags).cloned().collect();
        let new = new.into_iter().map(|flag| format!("{flag} must be given now:"));
        let count = (now_values != values).then(|| format!("takes other arguments now, {now:?}:"));

        let optional = |usage: &str| {
            let arguments = Regex::new(r"\[[A-Z_]+\]").unwrap();
            arguments.find_iter(&usage.replace("[OPTIONS]", "")).count()
        };
        let has_fewer = optional(now) < optional(&self.usage);
        let fewer = has_fewer.then(|| "removed: an optional argument of".to_owned());

        new.chain(count).chain(fewer)
    }
}

impl Flag {
    /// Describes the first incompatible change.
    fn differs(&self, now: &Self) -> Option<String> {
        if self.value != now.value {
            return Some(
                if self.value { "takes no value now" } else { "takes a value now" }.into(),
            );
        }
        if let Some(choice) = self.choices.difference(&now.choices).next() {
            return Some(format!("removed value {choice}"));
        }
        let shown = |default: &Option<String>| default.clone().unwrap_or_else(|| "none".into());
        let (was, is) = (shown(&self.default), shown(&now.default));
        (was != is).then(|| format!("changed default from {was} to {is}"))
    }
}

impl fmt::Display for Commands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, command) in &self.0 {
            writeln!(f, "\n{}", format!("{name} {}", command.usage).trim_end())?;
            for (flag, Flag { value, default, choices }) in &command.flags {
                let choices = choices.iter().map(String::as_str).collect::<Vec<_>>().join("|");
                let value = match (value, choices.as_str()) {
                    (true, "") => " VALUE",
                    (true, choices) => &format!(" {choices}"),
                    _ => "",
                };
                let default = default.as_ref().map(|default| format!(" = {default}"));
                writeln!(f, "  {flag}{value}{}", default.unwrap_or_default())?;
            }
        }
        Ok(())
    }
}

/// Splits a usage line into the name of the command and the rest.
fn split_usage(usage: &str) -> (String, String) {
    let words: Vec<&str> = usage.split(' ').collect();
    let is_name = |word: &&&str| word.starts_with(|c: char| c.is_ascii_lowercase());
    let (name, rest) = words.split_at(words.iter().take_while(is_name).count());
    (name.join(" "), rest.join(" "))
}

fn parse_flag(line: &str) -> (String, Flag) {
    let (line, default) = match line.trim().split_once(" = ") {
        Some((line, default)) => (line, Some(default.to_owned())),
        None => (line.trim(), None),
    };
    let (name, value) = line.split_once(' ').unwrap_or((line, ""));
    let choices = if value == "VALUE" { "" } else { value };
    let choices = choices.split('|').filter(|choice| !choice.is_empty()).map(str::to_owned);
    (name.to_owned(), Flag { value: !value.is_empty(), default, choices: choices.collect() })
}

/// Parses the output of `--help`. Returns the command and the names of its subcommands.
fn read(help: &str) -> (Command, Vec<String>) {
    let option =
        Regex::new(r"^(?:-\w, )?(--[a-z][a-z-]*)(?:\.\.\.)?( <[^>]*>(?:\.\.\.)?)?").unwrap();
    let explained_choice = Regex::new(r" - ([a-z0-9-]+):").unwrap();
    let tag = |item: &str, name: &str| {
        let (value, _) = item.split_once(&format!("[{name}: "))?.1.split_once(']')?;
        Some(value.to_owned())
    };
    let (mut command, mut inner) = (Command::default(), Vec::new());
    for (heading, item) in items(help) {
        if let Some(usage) = item.strip_prefix("Usage: ") {
            command.usage = split_usage(usage).1;
        } else if command.usage.ends_with("<COMMAND>")
            && heading.ends_with(':')
            && !item.starts_with(['-', '<', '['])
        {
            let name = item.split(' ').next().unwrap();
            let aliases = tag(&item, "alias").or_else(|| tag(&item, "aliases")).unwrap_or_default();
            let names =
                aliases.split(", ").chain([name]).filter(|name| !["", "help"].contains(name));
            inner.extend(names.map(str::to_owned));
        } else if let Some(found) = option.captures(&item) {
            // A default that is described in words is not compared.
            let default = tag(&item, "default").filter(|default| !default.contains(' '));
            let choices = tag(&item, "possible values").unwrap_or_default();
            let choices =
                choices.split(", ").filter(|choice| !choice.is_empty()).map(str::to_owned);
            let explained = explained_choice.captures_iter(&item).map(|found| found[1].to_owned());
            let choices = choices.chain(explained);
            let flag = Flag { value: found.get(2).is_some(), default, choices: choices.collect() };
            // Every command has these.
            if !["--help", "--version"].contains(&&found[1]) {
                command.flags.insert(found[1].to_owned(), flag);
            }
        }
    }
    (command, inner)
}

/// The entries of all lists, each in one line and with the heading of its list.
fn items(help: &str) -> Vec<(String, String)> {
    let (mut heading, mut items) = (String::new(), Vec::<(String, String)>::new());
    let lines = help.lines().skip_while(|line| !line.starts_with("Usage: "));
    for line in lines.filter(|line| !line.trim().is_empty()) {
        let (text, depth) = (line.trim(), line.len() - line.trim_start().len());
        if depth == 0 {
            // Only examples and prose follow the lists.
            if text.starts_with("Example") || heading.ends_with(':') && !text.ends_with(':') {
                break;
            }
            text.clone_into(&mut heading);
            if !text.ends_with(':') {
                items.push((heading.clone(), text.to_owned()));
            }
        } else if depth == 2 || text.starts_with('-') && depth <= 6 {
            items.push((heading.clone(), text.to_owned()));
        } else if let Some((_, item)) = items.last_mut() {
            item.push(' ');
            item.push_str(text);
        }
    }
    items
}
