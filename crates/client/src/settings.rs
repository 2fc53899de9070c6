//! Finds the agent of this machine in the environment and in the file of settings.

use crate::address::socket_path;
use std::{
    env,
    fmt::Display,
    fs,
    path::{Path, PathBuf},
};
use toml::de::{DeTable, DeValue};

/// The address of the agent if no setting names one.
pub const DEFAULT_ADDRESS: &str = "127.0.0.1:7464";
/// The file of settings for the whole machine.
pub const SYSTEM_FILE: &str = "/etc/roundelay/roundelay.toml";

/// The value of a setting.
#[derive(Clone, Debug)]
pub struct Setting {
    pub value: String,
    /// The environment variable, or the place in the file.
    pub origin: String,
}

/// A file of settings that has been read.
pub trait SettingsFile {
    /// The directory that relative paths in the file refer to.
    fn dir(&self) -> &Path;

    /// Returns the single value of a setting, as it is written.
    fn get(&self, name: &str) -> Result<Option<Setting>, String>;
}

/// Returns the address that the settings name for a program, if any.
pub(crate) fn agent() -> Result<Option<String>, String> {
    if let Some(named) = from_environment("agent")? {
        return Ok(Some(named.value.trim().into()));
    }

    let Some(path) = file_of_clients()? else {
        return Toml::default().agent();
    };
    let text = fs::read_to_string(&path).map_err(|error| unreadable(&path, error))?;
    Toml::parse(path, &text)?.agent()
}

/// Returns the socket and the directory that its path refers to, if the agent serves its clients only there.
pub fn only_socket(file: &impl SettingsFile) -> Result<Option<(Setting, &Path)>, String> {
    let find = |name| match from_environment(name)? {
        Some(setting) => Ok::<_, String>(Some((setting, Path::new("")))),
        None => Ok(file.get(name)?.map(|setting| (setting, file.dir()))),
    };

    let Some((Setting { value, origin }, _)) = find("socket-only")? else { return Ok(None) };
    let is_only = switch(value.trim()).map_err(|why| format!("{origin}: {why}"))?;
    if is_only { find("socket") } else { Ok(None) }
}

/// Returns the file that commands and programs read. They run anywhere, so they ignore one in their working directory,
/// which anybody could have planted.
pub fn file_of_clients() -> Result<Option<PathBuf>, String> {
    if let Some(named) = named_file() {
        return Ok(Some(named));
    }

    let path = Path::new(SYSTEM_FILE);
    match path.try_exists() {
        Ok(true) => Ok(Some(path.into())),
        Ok(false) => check_links(path).map(|()| None),
        // Not every user may enter its directory.
        Err(_) => Ok(None),
    }
}

/// Fails if a missing file is behind a link, as when its volume is not mounted yet.
pub fn check_links(path: &Path) -> Result<(), String> {
    let mut broken = path.ancestors().filter(|it| !it.exists());
    let Some((link, target)) = broken.find_map(|it| Some((it, it.read_link().ok()?))) else {
        return Ok(());
    };

    Err(format!(
        "cannot read the settings: {} is a link to {}, which does not exist; restore that, or remove the link",
        link.display(),
        target.display()
    ))
}

/// Returns the file that the environment names.
pub fn named_file() -> Option<PathBuf> {
    env::var_os("ROUNDELAY_CONFIG").filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Writes a path so that no client takes it for a host.
pub fn socket_address(path: &Path) -> Result<String, String> {
    let address = Path::new(".").join(path).into_os_string().into_string();
    address.map_err(|_| "the directory of the settings is not UTF-8; write the full path".into())
}

/// Returns the environment variable of a setting.
pub fn variable(name: &str) -> String {
    format!("ROUNDELAY_{}", name.to_uppercase().replace('-', "_"))
}

/// Parses the value of a switch.
pub fn switch(value: &str) -> Result<bool, String> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "1" => Ok(true),
        "false" | "0" => Ok(false),
        _ => Err(format!("{value:?} is invalid; use true or false")),
    }
}

/// Returns a value of the file as text, unless it is of a kind that no flag takes, such as a list.
pub fn single(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => Some(number.to_string()),
        DeValue::Boolean(is_on) => Some(is_on.to_string()),
        _ => None,
    }
}

fn from_environment(name: &str) -> Result<Option<Setting>, String> {
    let origin = variable(name);
    let value = env::var_os(&origin).unwrap_or_default().into_string();
    let value = value.map_err(|_| format!("{origin} is not UTF-8; correct it"))?;

    Ok((!value.trim().is_empty()).then_some(Setting { value, origin }))
}

fn unreadable(path: &Path, why: impl Display) -> String {
    let path = path.display();
    format!("cannot read the settings in {path}: {why}; fix the file, or set ROUNDELAY_AGENT")
}

/// The file as a program reads it. Only the agent and the commands check the other settings.
#[derive(Default)]
struct Toml<'a> {
    path: PathBuf,
    table: DeTable<'a>,
}

impl<'a> Toml<'a> {
    fn parse(path: PathBuf, text: &'a str) -> Result<Self, String> {
        match DeTable::parse(text) {
            Ok(table) => Ok(Self { path, table: table.into_inner() }),
            Err(error) => Err(unreadable(&path, error.message())),
        }
    }

    fn agent(&self) -> Result<Option<String>, String> {
        if let Some(Setting { value, .. }) = self.get("agent")? {
            let Some(path) = socket_path(&value) else { return Ok(Some(value)) };
            return socket_address(&self.dir().join(path)).map(Some);
        }

        let socket = only_socket(self)?;
        socket.map(|(socket, dir)| socket_address(&dir.join(socket.value))).transpose()
    }
}

impl SettingsFile for Toml<'_> {
    fn dir(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }

    fn get(&self, name: &str) -> Result<Option<Setting>, String> {
        let Some(value) = self.table.get(name) else { return Ok(None) };
        let origin = format!("{}: {name}", self.path.display());

        let value = single(value.get_ref())
            .ok_or_else(|| format!("{origin}: this setting takes one value"))?;
        Ok(Some(Setting { value, origin }))
    }
}
