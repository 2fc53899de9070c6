//! The settings of the agent and of the commands that use it. A flag overrides the environment,
//! which overrides `roundelay.toml`.
//!
//! Each setting is a flag. Settings from other sources are added to the command line before it is
//! parsed, so the rest of the program sees only flags.

mod file;
mod typed;
mod variables;

pub(crate) use roundelay_client::settings::variable;
pub(crate) use variables::{warn_of_agent_variables, warn_of_command_variables};

use clap::{
    Arg, ArgAction, Args as _, Command, FromArgMatches as _, ValueHint,
    error::{ContextKind, ContextValue, ErrorKind},
};
use file::{File, Line};
use roundelay::Name;
use roundelay_agent::args::{Agent, DNS_PREFIX, is_file};
use roundelay_client::{
    address::{Address, socket_path},
    settings::{self, SettingsFile as _, socket_address, switch},
};
use roundelay_program::{
    Usage,
    args::{QUOTED, check_path, item},
    log,
};
use serde::Serialize;
use std::{
    collections::BTreeMap,
    env,
    error::Error as _,
    ffi::OsString,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::timeout;
use typed::Typed;

/// The settings of commands that use an agent.
const CLIENT_SETTINGS: [&str; 5] = ["agent", "group-key", "ca", "cert", "cert-key"];
/// Most commands need none of these, because their agent is on the same machine.
const KEY_SETTINGS: [&str; 4] = ["group-key", "ca", "cert", "cert-key"];

/// How long the checks of the agent may wait for DNS.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// The settings that an agent would run with.
#[derive(Debug)]
pub(crate) struct Settings {
    /// The path of `roundelay.toml`, if there is one.
    pub(crate) file: Option<String>,
    pub(crate) list: Vec<Setting>,
    /// The error for the first value that the agent will refuse.
    pub(crate) flaw: Option<Usage>,
    /// The settings as the command line of an agent.
    pub(crate) agent_flags: Vec<OsString>,
}

/// A setting of the agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Setting {
    /// The name of its flag.
    pub(crate) name: String,
    pub(crate) value: Option<String>,
    /// The environment variable or the position in a file. None for a default.
    pub(crate) origin: Option<String>,
}

/// A setting in one of the sources.
#[derive(Debug)]
struct Entry<'a> {
    arg: &'a Arg,
    values: Vec<String>,
    /// The environment variable, or the position in the file.
    origin: String,
    /// The error message if the agent will refuse the value.
    flaw: Option<String>,
}

/// The settings of the running command that are not typed on its command line.
#[derive(Default)]
struct Found<'a> {
    used: Vec<Entry<'a>>,
    /// The reason why the settings for a key or a certificate are left out.
    key_flaw: Option<Usage>,
}

/// The typed command line with the settings from other sources.
pub(crate) fn command_line(all: &Command) -> Result<Vec<OsString>, Usage> {
    let mut line: Vec<OsString> = env::args_os().collect();
    // The flags go after the name of the command.
    let at = line.len().min(2);
    line.splice(at..at, find(all)?.used.iter().flat_map(Entry::flags));
    Ok(line)
}

/// The values of the settings that do not come from the command line, by name.
pub(crate) fn values(all: &Command) -> Result<BTreeMap<String, String>, Usage> {
    let settings = find(all)?.used;
    Ok(settings.iter().map(|entry| (name(entry.arg).into(), entry.values.join(","))).collect())
}

/// Returns the error for the key that the settings name, if the command runs without it.
pub(crate) fn key_flaw(all: &Command) -> Option<Usage> {
    find(all).ok()?.key_flaw
}

/// All settings, for `roundelay config show`.
pub(crate) fn show(all: &Command, config: Option<PathBuf>) -> Result<Settings, Usage> {
    let ([agent, _], known) = all_settings(all);
    let file = File::find(config, true)?;
    check_keys(all, &file)?;

    let mut chosen = choose(agent, &[], [from_environment(&known)?, from_file(&known, &file)?])?;
    if !chosen.iter().any(|entry| name(entry.arg) == "agent") {
        chosen.extend(only_socket(&known, &file)?);
    }

    let settings = known.iter().map(|arg| {
        let entry = chosen.iter().find(|entry| name(entry.arg) == name(arg));
        Setting {
            name: name(arg).to_owned(),
            value: entry.map(|entry| entry.values.join(",")).or_else(|| default_value(arg)),
            origin: entry.map(|entry| entry.origin.clone()),
        }
    });
    let file = file.path.map(|path| path.display().to_string());
    let of_agent = chosen.iter().filter(|entry| name(entry.arg) != "agent");
    let agent_flags = of_agent.flat_map(Entry::flags).collect();
    Ok(Settings { file, list: settings.collect(), flaw: first_flaw(&chosen), agent_flags })
}

/// Returns the reason why an agent would refuse these flags, although each one is valid.
pub(crate) async fn refusal(flags: Vec<OsString>) -> Option<String> {
    let parser = Agent::augment_args(Command::new("agent")).no_binary_name(true);
    let parsed = parser.try_get_matches_from(flags).and_then(|it| Agent::from_arg_matches(&it));

    match parsed {
        Ok(args) => {
            let checked = timeout(CHECK_TIMEOUT, roundelay_agent::check(args)).await.ok()?;
            checked.err().map(|error| format!("{error:#}"))
        }
        Err(error) => Some(match (error.kind(), error.get(ContextKind::InvalidArg)) {
            (ErrorKind::MissingRequiredArgument, Some(missing)) => {
                format!("it also needs {missing}")
            }
            (kind, _) => kind.to_string(),
        }),
    }
}

/// The default of a flag, unless it has none or is a switch.
pub(crate) fn default_value(arg: &Arg) -> Option<String> {
    let values: Vec<_> =
        arg.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    if is_switch(arg) || values.is_empty() {
        return None;
    }
    Some(values.join(","))
}

/// Finds the settings for the running command, except those typed on its command line.
fn find(all: &Command) -> Result<Found<'_>, Usage> {
    let line: Vec<OsString> = env::args_os().skip(1).collect();
    let Some(command) = line.first().and_then(|word| all.find_subcommand(word)) else {
        return Ok(Found::default());
    };

    let is_agent = command.get_name() == "agent";
    let known = if is_agent { agent_settings(command) } else { client_settings(command) };
    let words = Typed::new(command, &line[1..]);
    if known.is_empty() || words.asks_for_help() || (is_agent && words.has("dev")) {
        return Ok(Found::default());
    }

    let named = if is_agent { words.value_of("config") } else { None };
    let file = File::find(named.map(PathBuf::from), is_agent)?;
    if is_agent {
        check_keys(all, &file)?;
    }

    let typed = known.iter().copied().filter(|arg| {
        let aliases = arg.get_all_aliases().unwrap_or_default();
        aliases.into_iter().chain([name(arg)]).any(|name| words.has(name))
    });
    let typed: Vec<&Arg> = typed.collect();
    let mut chosen =
        choose(command, &typed, [from_environment(&known)?, from_file(&known, &file)?])?;
    let mut set = chosen.iter().map(|entry| entry.arg).chain(typed.iter().copied());
    if !set.any(|arg| name(arg) == "agent") {
        chosen.extend(only_socket(&known, &file)?);
    }

    // A typed flag shows that the command needs its certificate.
    let is_key = |arg: &Arg| KEY_SETTINGS.contains(&name(arg));
    let is_optional = !is_agent && !typed.into_iter().any(is_key);
    let keys: Vec<_> = chosen.extract_if(.., |entry| is_optional && is_key(entry.arg)).collect();

    let key_flaw = first_flaw(&keys);
    if key_flaw.is_none() {
        chosen.extend(keys);
    }
    match first_flaw(&chosen) {
        Some(flaw) => Err(flaw),
        None => Ok(Found { used: chosen, key_flaw }),
    }
}

/// The setting `agent`, if the agent of this machine serves commands only at its socket.
fn only_socket<'a>(known: &[&'a Arg], file: &File) -> Result<Option<Entry<'a>>, Usage> {
    let Some(arg) = known.iter().find(|arg| name(arg) == "agent") else { return Ok(None) };
    let Some((socket, dir)) = settings::only_socket(file).map_err(Usage)? else { return Ok(None) };

    let path = Path::new(&socket.value);
    let values = vec![socket_address(&dir.join(path)).map_err(Usage)?];
    let flaw = check_path(path, dir).err().map(|why| format!("{}: {why}", socket.origin));
    Ok(Some(Entry { arg, values, origin: socket.origin, flaw }))
}

/// The first value that the agent will refuse.
fn first_flaw(chosen: &[Entry<'_>]) -> Option<Usage> {
    chosen.iter().find_map(|entry| entry.flaw.clone()).map(Usage)
}

/// Selects the settings in effect. An earlier source overrides the same or a conflicting setting.
fn choose<'a>(
    command: &Command,
    typed: &[&Arg],
    sources: [Vec<Entry<'a>>; 2],
) -> Result<Vec<Entry<'a>>, Usage> {
    let mut chosen: Vec<Entry<'a>> = Vec::new();
    for source in sources {
        let count = chosen.len();
        for entry in source {
            let (earlier, same_source) = chosen.split_at(count);
            let is_same = |arg: &Arg| arg.get_id() == entry.arg.get_id();
            // A switch that is off conflicts with nothing.
            let excludes_flag = |arg: &Arg| !entry.is_off() && conflict(command, entry.arg, arg);
            let excludes = |other: &Entry<'_>| !other.is_off() && excludes_flag(other.arg);

            let is_overridden = typed.iter().any(|arg| is_same(arg) || excludes_flag(arg))
                || earlier.iter().any(|other| is_same(other.arg) || excludes(other));
            if is_overridden {
                continue;
            }

            if let Some(other) = same_source.iter().find(|other| excludes(other)) {
                let own = name(entry.arg);
                let others = name(other.arg);
                let reason = format!("{own} cannot be combined with {others} ({})", other.origin);
                return Err(Usage(format!("{}: {reason}", entry.origin)));
            }
            chosen.push(entry);
        }
    }
    Ok(chosen)
}

fn conflict(command: &Command, one: &Arg, other: &Arg) -> bool {
    let excludes = |one: &Arg, other: &Arg| {
        // Arguments of other commands do not conflict.
        command.get_arguments().any(|arg| arg.get_id() == one.get_id())
            && command.get_arg_conflicts_with(one).iter().any(|arg| arg.get_id() == other.get_id())
    };
    excludes(one, other) || excludes(other, one)
}

/// The settings of the agent: all of its flags except `--config` and `--dev`.
fn agent_settings(agent: &Command) -> Vec<&Arg> {
    let flags = agent.get_arguments().filter(|arg| arg.get_long().is_some());
    flags.filter(|arg| !matches!(name(arg), "config" | "dev")).collect()
}

/// The settings of a command that uses an agent; none for other commands.
fn client_settings(command: &Command) -> Vec<&Arg> {
    let flags: Vec<&Arg> = command.get_arguments().filter(|arg| arg.get_long().is_some()).collect();
    if !flags.iter().any(|arg| name(arg) == "agent") {
        return Vec::new();
    }
    flags.into_iter().filter(|arg| CLIENT_SETTINGS.contains(&name(arg))).collect()
}

/// The agent's command and a client command, and the settings of both.
pub(crate) fn all_settings(all: &Command) -> ([&Command; 2], Vec<&Arg>) {
    let commands @ [agent, client] =
        ["agent", "status"].map(|name| all.find_subcommand(name).expect("the command exists"));
    let client_only = client_settings(client).into_iter().filter(|arg| name(arg) == "agent");
    (commands, agent_settings(agent).into_iter().chain(client_only).collect())
}

fn name(arg: &Arg) -> &str {
    arg.get_long().expect("a setting has a long flag")
}

fn is_switch(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::SetTrue)
}

/// Whether this is a switch that only a value turns off, as in `--durable=false`.
fn is_on_by_default(arg: &Arg) -> bool {
    arg.get_default_values() == ["true"]
}

/// Refuses an unknown key and suggests a similar one.
fn check_keys(all: &Command, file: &File) -> Result<(), Usage> {
    let (commands, known) = all_settings(all);
    let known: Vec<&str> = known.into_iter().map(name).collect();
    let Some(line) = file.lines.iter().find(|line| !known.contains(&line.key.as_str())) else {
        return Ok(());
    };

    let mut guesses = commands.into_iter().filter_map(|command| suggested_flag(&line.key, command));
    let hint = match guesses.find(|name| known.contains(&name.as_str())) {
        Some(name) => format!("did you mean {name}?"),
        None => format!("valid settings are {}", known.join(", ")),
    };
    Err(Usage(format!("{}: unknown setting {}; {hint}", line.key_at, line.key)))
}

/// The flag that the command-line parser suggests for a misspelled one.
fn suggested_flag(key: &str, command: &Command) -> Option<String> {
    let probe = command.clone().no_binary_name(true);
    let refused = probe.try_get_matches_from([format!("--{key}=")]).err()?;
    match refused.get(ContextKind::SuggestedArg)? {
        ContextValue::String(flag) => flag.strip_prefix("--").map(str::to_owned),
        _ => None,
    }
}

fn from_environment<'a>(known: &[&'a Arg]) -> Result<Vec<Entry<'a>>, Usage> {
    let mut found = Vec::new();
    for arg in known {
        let variable = variable(name(arg));
        let value = env::var_os(&variable).unwrap_or_default().into_string().map_err(|_| {
            Usage(format!("{variable} is not UTF-8; correct it, or use --{}", name(arg)))
        })?;

        // A file of variables may have blanks at the end of a line, or the line breaks of Windows.
        let value = if is_path(arg) { &value } else { value.trim() };
        if !value.is_empty() {
            found.push(Entry::new(arg, &[value.into()], Path::new(""), &variable, &variable)?);
        }
    }
    Ok(found)
}

fn from_file<'a>(known: &[&'a Arg], file: &File) -> Result<Vec<Entry<'a>>, Usage> {
    let mut found = Vec::new();
    for Line { key, values, is_boolean, key_at, value_at } in &file.lines {
        let Some(arg) = known.iter().find(|arg| name(arg) == key) else { continue };
        let place = format!("{value_at}: {key}");
        let mut entry = Entry::new(arg, values, file.dir(), key_at, &place)?;

        // As in `check_path`, a path that exists may hold data.
        if *is_boolean && is_path(arg) && !file.dir().join(&values[0]).exists() {
            let remedy = "write its value in quotes, or remove the line";
            entry.flaw = Some(format!("{place}: this setting is not a switch; {remedy}"));
        }
        found.push(entry);
    }
    Ok(found)
}

fn is_path(arg: &Arg) -> bool {
    arg.get_value_hint() == ValueHint::AnyPath
}

/// The path in a value, if it has one.
fn path_in<'v>(arg: &Arg, value: &'v str) -> Option<&'v Path> {
    match name(arg) {
        "agent" => socket_path(value),
        "join" => is_file(value).then(|| Path::new(value)),
        _ => is_path(arg).then(|| Path::new(value)),
    }
}

/// Returns a value as its flag takes it. A path is relative to `dir`.
fn resolve(arg: &Arg, value: &str, dir: &Path) -> Result<String, String> {
    if is_switch(arg) || is_on_by_default(arg) {
        return switch(value).map(|is_on| is_on.to_string());
    }

    let path = path_in(arg, value);
    // Paths and the items of lists are left to `check`.
    if path.is_none() && arg.get_value_delimiter().is_none() {
        parse(arg, value)?;
    }
    let Some(path) = path.filter(|_| !dir.as_os_str().is_empty()) else { return Ok(value.into()) };

    let path = dir.join(path);
    let text =
        path.to_str().ok_or("the directory of this file is not UTF-8; write the full path")?;
    if name(arg) == "agent" { socket_address(&path) } else { Ok(text.into()) }
}

impl<'a> Entry<'a> {
    /// Checks the values of a setting like those of its flag. Paths are relative to `dir`. Errors begin with `place`.
    fn new(
        arg: &'a Arg,
        written: &[String],
        dir: &Path,
        origin: &str,
        place: &str,
    ) -> Result<Self, Usage> {
        if written.len() != 1 && !matches!(arg.get_action(), ArgAction::Append) {
            return Err(Usage(format!("{place}: this setting takes one value, not a list")));
        }
        let explain = |value: &str, why: String| {
            // `docker --env-file` keeps the quotes.
            if value.starts_with(['"', '\'']) {
                return format!("{place}: {value} is invalid; {QUOTED}");
            }
            format!("{place}: {why}")
        };

        let mut entry = Self { arg, values: Vec::new(), origin: origin.into(), flaw: None };
        for value in written {
            let resolved = resolve(arg, value, dir).map_err(|why| Usage(explain(value, why)))?;
            entry.values.push(resolved);
            entry.flaw = entry.flaw.or(check(arg, value, dir).err().map(|why| explain(value, why)));
        }
        Ok(entry)
    }

    fn is_off(&self) -> bool {
        is_switch(self.arg) && self.values == ["false"]
    }

    /// The setting as words of a command line.
    fn flags(&self) -> impl Iterator<Item = OsString> {
        let flag = name(self.arg);
        self.values.iter().filter_map(move |value| match (is_switch(self.arg), value.as_str()) {
            (false, value) => Some(format!("--{flag}={value}").into()),
            (true, "true") => Some(format!("--{flag}").into()),
            (true, _) => None,
        })
    }
}

/// Runs the value parser of a flag.
pub(crate) fn parse(arg: &Arg, value: &str) -> Result<(), String> {
    // A value parser can only run as part of a command-line parser.
    let alone = Arg::new("value").long("value").value_parser(arg.get_value_parser().clone());
    let probe = Command::new("probe").no_binary_name(true).arg(alone.ignore_case(true));
    let Err(error) = probe.try_get_matches_from([format!("--value={value}")]) else {
        return Ok(());
    };

    Err(match (error.source(), error.get(ContextKind::ValidValue)) {
        (Some(why), _) => why.to_string(),
        (None, Some(possible)) => format!("{value:?} is invalid; use one of {possible}"),
        (None, None) => format!("{value:?} is invalid"),
    })
}

/// Checks what the command would refuse later. That matters only for a value that nothing overrides.
fn check(arg: &Arg, value: &str, dir: &Path) -> Result<(), String> {
    if let Some(path) = path_in(arg, value) {
        return check_path(path, dir);
    }

    match name(arg) {
        "name" => Name::new(value).map(drop).map_err(|error| error.to_string()),
        "log" => log::parse_filter(value).map(drop),
        "agent" => Address::parse(value).map(drop),
        "join" => value.split(',').try_for_each(|target| {
            let target = item(target)?;
            Address::parse(target.strip_prefix(DNS_PREFIX).unwrap_or(&target)).map(drop)
        }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::LazyLock;

    static AGENT: LazyLock<Command> = LazyLock::new(|| Agent::augment_args(Command::new("agent")));

    fn entry(flag: &str, values: &[&str]) -> Result<Entry<'static>, String> {
        let arg = AGENT.get_arguments().find(|arg| arg.get_long() == Some(flag)).unwrap();
        let values: Vec<String> = values.iter().map(|value| (*value).to_owned()).collect();
        Entry::new(arg, &values, Path::new(""), "origin", "place").map_err(|Usage(reason)| reason)
    }

    #[test]
    fn disabled_switch_conflicts_with_nothing() {
        let insecure = |value| entry("insecure", &[value]).unwrap();
        let key = || entry("group-key", &["k"]).unwrap();
        let flags = |sources| -> Vec<OsString> {
            choose(&AGENT, &[], sources).unwrap().iter().flat_map(Entry::flags).collect()
        };

        assert_eq!(flags([vec![insecure("false")], vec![key()]]), ["--group-key=k"]);
        assert_eq!(flags([vec![], vec![insecure("false"), key()]]), ["--group-key=k"]);
        assert_eq!(flags([vec![insecure("true")], vec![key()]]), ["--insecure"]);
        assert!(flags([vec![insecure("false")], vec![insecure("true")]]).is_empty());
    }

    #[test]
    fn values_are_checked_like_flags() {
        assert!(entry("lease", &["5s"]).is_ok() && entry("insecure", &["true"]).is_ok());
        assert!(entry("join", &["a", "b"]).is_ok());

        let flaw = |name, values: &[&str]| entry(name, values).unwrap().flaw.unwrap_or_default();
        assert_eq!(flaw("join", &["dns:web", "10.0.0.4:1", "machines.txt"]), "");
        assert_eq!(flaw("log", &["warn,roundelay=debug"]), "");
        assert!(flaw("name", &["web 1"]).contains("cannot contain ' '"));
        assert!(flaw("log", &["loud"]).contains("is not a log level"));
        assert!(flaw("join", &["a", "web 2"]).contains("neither an address"));

        assert!(entry("lease", &["soon"]).unwrap_err().contains("is not a time"));
        assert!(entry("name", &["a", "b"]).unwrap_err().contains("one value"));
        assert!(entry("insecure", &["yes"]).unwrap_err().contains("true or false"));
        let format = entry("output", &["xml"]).unwrap_err();
        assert!(format.contains("human") && format.contains("json"), "{format}");
    }
}
