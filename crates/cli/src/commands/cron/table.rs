//! Reads a crontab, as crontab(5) of Debian describes it.
//!
//! | part | job |
//! | --- | --- |
//! | `line` | tell comments, variables and commands apart |
//! | `variables` | keep the variables, and name those without effect |
//! | `schedule` | find the schedule at the start of a line |
//! | `command` | split a command from its input, and check its first word |
//! | `options` | read the comment `# @roundelay …` |
//! | `name` | derive the default name of a job |
//! | `machine` | look up users, programs and directories |

mod command;
mod line;
mod machine;
mod name;
mod options;
mod schedule;
#[cfg(test)]
mod tests;
mod variables;

pub(super) use variables::Variables;

use line::Line;
use machine::{Machine, ThisMachine};
use options::{MARKER, Options};
use roundelay::{LockName, jobs::JOBS_MAX};
use roundelay_program::files::{self, ParseError};
use schedule::Timing;
use std::{
    collections::BTreeMap,
    io, mem,
    path::{self, Path},
};

/// A crontab without errors.
#[derive(Debug, Default)]
pub(crate) struct Table {
    /// The jobs with the numbers of their lines, in the order of the file. Their names differ.
    pub(crate) jobs: Vec<(usize, Job)>,
    /// The lines that have no effect, or probably not the intended one.
    pub(crate) notices: Vec<Remark>,
}

/// A line with a command. It stays equal if it moves within its file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Job {
    pub(crate) name: LockName,
    /// The lock has the name of the job, unless the line has `--lock`.
    pub(crate) lock: LockName,
    /// A valid value for `lock --schedule`.
    pub(crate) schedule: String,
    /// A valid value for `lock --timezone`, if the file names a zone.
    pub(crate) timezone: Option<String>,
    /// Further valid flags of `lock`, one per word, such as `--attempts=2`.
    pub(crate) options: Vec<String>,
    /// The text for the `-c` of the shell.
    pub(crate) command: String,
    /// The text for the standard input of the command.
    pub(crate) input: String,
    pub(crate) variables: Variables,
}

/// An error or a notice. Its text can quote the file, so escape it for a terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Remark {
    /// Counted from 1. A remark about the whole file has no line.
    pub(crate) line: Option<usize>,
    /// The cause, and the remedy.
    pub(crate) text: String,
}

impl Table {
    /// Reads a file, and returns its jobs or all its errors.
    pub(crate) fn read(path: &Path) -> Result<Self, Vec<Remark>> {
        let text = files::read_text(path).map_err(unreadable)?;
        let place = path::absolute(path).map_err(unreadable)?;
        Self::parse(&place, &text, &ThisMachine)
    }

    fn parse(place: &Path, text: &str, machine: &dyn Machine) -> Result<Self, Vec<Remark>> {
        let text = text.replace("\r\n", "\n");
        let lines: Vec<&str> = text.split(['\n', '\r']).map(str::trim).collect();
        check_file(place, &lines).map_err(|error| vec![error])?;

        let mut reader = Reader::new(machine);
        for (number, line) in (1..).zip(lines) {
            reader.read(number, line);
        }
        reader.finish()
    }
}

impl Remark {
    /// Returns the remark in the form `FILE:LINE: TEXT`.
    pub(crate) fn in_file(&self, path: &Path) -> String {
        match self.line {
            Some(line) => format!("{}:{line}: {}", path.display(), self.text),
            None => format!("{}: {}", path.display(), self.text),
        }
    }

    pub(crate) fn at(line: usize, text: impl Into<String>) -> Self {
        Self { line: Some(line), text: text.into() }
    }

    pub(crate) fn of_file(text: impl Into<String>) -> Self {
        Self { line: None, text: text.into() }
    }
}

/// Collects the jobs and the remarks, line by line.
struct Reader<'a> {
    machine: &'a dyn Machine,
    parser: options::Parser,
    variables: Variables,
    /// The options for the next command.
    options: Options,
    /// The last line with options, until a command follows it.
    options_line: Option<usize>,
    lines_by_name: BTreeMap<LockName, usize>,
    table: Table,
    errors: Vec<Remark>,
}

impl<'a> Reader<'a> {
    fn new(machine: &'a dyn Machine) -> Self {
        Self {
            machine,
            parser: options::Parser::new(),
            variables: Variables::default(),
            options: Options::default(),
            options_line: None,
            lines_by_name: BTreeMap::new(),
            table: Table::default(),
            errors: Vec::new(),
        }
    }

    fn read(&mut self, number: usize, text: &str) {
        let outcome = match Line::of(text) {
            Line::Comment(comment) if options::is_meant(comment) => {
                self.options_line = Some(number);
                self.parser.add(comment, &mut self.options).map(|()| None)
            }
            Line::Comment(_) => return self.refuse_unused_options(),
            Line::Variable { name, value } => {
                self.refuse_unused_options();
                line::unquote(value).and_then(|it| self.variables.set(name, it, self.machine))
            }
            Line::Command => self.read_command(number, text),
        };

        // Nobody can see such a character, so any other remark would be a riddle.
        let invisible = line::find_invisible(text);
        match outcome {
            Ok(notice) => {
                let notice = invisible.or(notice);
                self.table.notices.extend(notice.map(|notice| Remark::at(number, notice)));
            }
            Err(error) => self.errors.push(Remark::at(number, invisible.unwrap_or(error))),
        }
    }

    /// Adds the job of a line, and may return a notice.
    fn read_command(&mut self, number: usize, text: &str) -> Result<Option<String>, String> {
        let mut options = mem::take(&mut self.options);
        self.options_line = None;

        let (schedule, rest) = match schedule::split(text)? {
            Timing::Runs { schedule, rest } => (schedule, rest),
            Timing::Never(notice) => return Ok(Some(notice.into())),
        };
        options::check_absent(rest)?;

        let (command, input) = command::split(rest);
        let notice = command::check(&command, &input, self.variables.get("PATH"), self.machine)?;

        let lock = options.take_name("lock");
        let name = options.take_name("job");
        let name = name.unwrap_or_else(|| name::derive(&schedule, rest, lock.as_ref()));
        let first = *self.lines_by_name.entry(name.clone()).or_insert(number);
        if first != number {
            return Err(format!(
                "line {first} already is the job {name}; remove one of the two lines, or give this one \
                 its own name with \"# {MARKER} --job NAME\" above it"
            ));
        }

        let lock = lock.unwrap_or_else(|| name.clone());
        let timezone = options.take("timezone").or_else(|| self.variables.timezone());
        let options = options.into_words();
        let variables = self.variables.clone();
        let job = Job { name, lock, schedule, timezone, options, command, input, variables };

        self.table.jobs.push((number, job));
        Ok(notice)
    }

    /// Options never skip a line. Otherwise, a command that is commented out would pass its name on to the next one.
    fn refuse_unused_options(&mut self) {
        let Some(number) = self.options_line.take() else { return };

        self.options = Options::default();
        let error =
            "these options belong to no command; put them directly above its line, or remove them";
        self.errors.push(Remark::at(number, error));
    }

    fn finish(mut self) -> Result<Table, Vec<Remark>> {
        self.refuse_unused_options();
        if !self.errors.is_empty() {
            return Err(self.errors);
        }

        let expects_zone = |job: &Job| job.timezone.is_none() && job.variables.get("TZ").is_some();
        if self.table.jobs.iter().any(|(_, job)| expects_zone(job)) {
            let notice = "TZ applies only to the commands; for the schedules, set CRON_TZ, too";
            self.table.notices.push(Remark::of_file(notice));
        }
        if self.table.jobs.is_empty() {
            self.table.notices.push(Remark::of_file("the file has no jobs"));
        }
        Ok(self.table)
    }
}

/// Refuses a file as a whole, before any work is spent on its lines.
fn check_file(place: &Path, lines: &[&str]) -> Result<(), Remark> {
    if place == Path::new("/etc/crontab") || place.parent() == Some(Path::new("/etc/cron.d")) {
        return Err(Remark::of_file(
            "a crontab in this place has a user column, but `roundelay cron` runs all commands as its own \
             user; move the jobs to a file elsewhere, without that column, and start `roundelay cron` as \
             their user",
        ));
    }

    if let Some(at) = lines.iter().position(|line| line.contains('\0')) {
        let error = "this line has a NUL character; remove it, or save the file as UTF-8";
        return Err(Remark::at(at + 1, error));
    }

    let mut commands = (1..).zip(lines).filter(|(_, line)| Line::of(line) == Line::Command);
    if let Some((number, _)) = commands.nth(JOBS_MAX) {
        let error = format!(
            "the file has more than {JOBS_MAX} commands, which is the limit of jobs in a group; \
             remove some, or combine them in scripts"
        );
        return Err(Remark::at(number, error));
    }
    Ok(())
}

fn unreadable(error: io::Error) -> Vec<Remark> {
    vec![match error.downcast::<ParseError>() {
        Ok(error) => Remark::at(error.line, error.reason),
        Err(error) => Remark::of_file(format!("cannot read the file: {error}; check its path")),
    }]
}
