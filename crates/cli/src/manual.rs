//! `roundelay completions` and `roundelay man`: scripts and pages generated from the command line.

#[cfg(test)]
mod reference;

use crate::args::{
    Cli, help,
    tools::{Completions, Manual},
};
use clap::{Command, CommandFactory};
use clap_mangen::Man;
use roundelay_program::{Usage, output::print};
use std::{fs, io, path::Path, process::ExitCode};

/// Prints a completion script.
pub(crate) fn complete(args: &Completions) -> ExitCode {
    let all = Cli::command();
    // Shells would complete hidden commands, too.
    let shown = all.get_subcommands().filter(|command| !command.is_hide_set()).cloned();
    let mut shown = Command::new("roundelay")
        .version(env!("CARGO_PKG_VERSION"))
        .propagate_version(true)
        .subcommands(shown);
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut shown, "roundelay", &mut script);
    print(script);
    ExitCode::SUCCESS
}

/// Prints a man page, or writes all of them.
pub(crate) fn run(args: &Manual) -> anyhow::Result<ExitCode> {
    let mut command = help::documented().disable_help_subcommand(true);
    command.build();
    if let Some(dir) = &args.dir {
        write_all(&command, dir).map_err(|error| {
            Usage(format!("cannot write to {}: {error}; choose another --dir", dir.display()))
        })?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut found = &command;
    for word in &args.command {
        found = found.find_subcommand(word).ok_or_else(|| {
            let name = args.command.join(" ");
            Usage(format!("unknown command {name:?}; `roundelay help` lists all commands"))
        })?;
    }
    print(page(found)?);
    Ok(ExitCode::SUCCESS)
}

/// Writes the man pages of a command and its subcommands.
fn write_all(command: &Command, dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    for subcommand in command.get_subcommands().filter(|command| !command.is_hide_set()) {
        write_all(subcommand, dir)?;
    }
    let name = Man::new(command.clone()).get_filename();
    fs::write(dir.join(name), page(command)?)
}

fn page(command: &Command) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let page = &mut bytes;
    // The generator would omit the descriptions of the flags that `-h` hides.
    let man = Man::new(command.clone().mut_args(|arg| arg.hide_short_help(false)));
    man.render_title(page)?;
    man.render_name_section(page)?;
    man.render_synopsis_section(page)?;
    man.render_description_section(page)?;
    man.render_options_section(page)?;
    if command.has_subcommands() {
        man.render_subcommands_section(page)?;
    }
    if let Some(help) = command.get_after_long_help().or(command.get_after_help()) {
        page.extend(notes(&help.to_string()).into_bytes());
    }
    man.render_version_section(page)?;
    Ok(bytes)
}

/// Converts the text below the options for roff. Indented lines are examples and keep their line
/// breaks, which `render_extra_section` would lose.
fn notes(help: &str) -> String {
    let mut roff = String::from(".SH NOTES\n");
    let mut is_example = false;
    for line in help.lines() {
        if line.starts_with(' ') != is_example {
            is_example = !is_example;
            roff += if is_example { ".nf\n" } else { ".fi\n" };
        }
        if line.is_empty() {
            roff += ".PP\n";
            continue;
        }
        let line = line.replace('\\', "\\e").replace('-', "\\-");
        let line = line.replace('\'', "\\(aq").replace('`', "\\(ga");
        // A line that starts with a dot would be a roff command.
        roff.extend(["\\&", &line, "\n"]);
    }
    if is_example {
        roff += ".fi\n";
    }
    roff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_keep_the_lines_of_examples() {
        let help = "Two\nlines.\n\nExample:\n  a --b 'c'\n  .d\nEnd";
        let prose = ".SH NOTES\n\\&Two\n\\&lines.\n.PP\n\\&Example:\n";
        let example = ".nf\n\\&  a \\-\\-b \\(aqc\\(aq\n\\&  .d\n.fi\n";
        assert_eq!(notes(help), format!("{prose}{example}\\&End\n"));
    }
}
