//! `roundelay.toml`: settings by the names of their flags.

use roundelay_client::settings::{self, SYSTEM_FILE, Setting, SettingsFile, single};
use roundelay_program::{
    Usage,
    args::check_path,
    files::{self, ParseError},
};
use std::{
    collections::BTreeMap,
    env, io,
    path::{Path, PathBuf},
};
use toml::de::{DeTable, DeValue};

/// The file in the working directory.
const LOCAL_FILE: &str = "roundelay.toml";

/// The settings of a file.
#[derive(Default)]
pub(super) struct File {
    /// The path as given; none without a file.
    pub(super) path: Option<PathBuf>,
    /// In the order of the file.
    pub(super) lines: Vec<Line>,
}

/// A setting of the file.
#[derive(Debug)]
pub(super) struct Line {
    pub(super) key: String,
    pub(super) values: Vec<String>,
    /// Whether the value is `true` or `false`, without quotes.
    pub(super) is_boolean: bool,
    /// The position of the key: `file:line:column`.
    pub(super) key_at: String,
    /// The position of the value.
    pub(super) value_at: String,
}

impl File {
    /// Reads the file that `named` or the environment names, or else the default one. Only an agent
    /// uses the file in its working directory: other commands run anywhere, where a planted file
    /// could affect them.
    pub(super) fn find(named: Option<PathBuf>, is_agent: bool) -> Result<Self, Usage> {
        let named = match named {
            None if is_agent => settings::named_file(),
            None => settings::file_of_clients().map_err(Usage)?,
            named => named,
        };
        if let Some(path) = named {
            check_path(&path, Path::new(""))
                .map_err(|why| Usage(format!("cannot read the settings: {why}")))?;
            return Self::read(path);
        }

        let defaults: &[&str] = if is_agent { &[LOCAL_FILE, SYSTEM_FILE] } else { &[] };
        for path in defaults.iter().map(Path::new) {
            match path.metadata() {
                Ok(_) => return Self::read(path.into()),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    settings::check_links(path).map_err(Usage)?;
                }
                Err(error) => {
                    check_working_directory()?;
                    return Err(Usage(format!("cannot read {}: {error}", path.display())));
                }
            }
        }
        Ok(Self::default())
    }

    fn read(path: PathBuf) -> Result<Self, Usage> {
        let name = path.display().to_string();
        let lines = files::read(&path, |text| parse(text, &name))?;
        Ok(Self { path: Some(path), lines })
    }
}

impl SettingsFile for File {
    fn dir(&self) -> &Path {
        self.path.as_deref().and_then(Path::parent).unwrap_or(Path::new(""))
    }

    fn get(&self, name: &str) -> Result<Option<Setting>, String> {
        let Some(line) = self.lines.iter().find(|line| line.key == name) else { return Ok(None) };
        let [value] = &line.values[..] else {
            return Err(format!(
                "{}: {name}: this setting takes one value, not a list",
                line.value_at
            ));
        };
        Ok(Some(Setting { value: value.clone(), origin: line.key_at.clone() }))
    }
}

/// Fails if this user may not enter the working directory, which hides whether it has a file of settings.
fn check_working_directory() -> Result<(), Usage> {
    let Err(error) = Path::new(".").metadata() else { return Ok(()) };

    let dir = env::current_dir().unwrap_or_else(|_| ".".into());
    Err(Usage(format!(
        "cannot look for settings in the working directory {}: {error}; \
         change to a directory that this user may enter",
        dir.display()
    )))
}

fn parse(text: &str, name: &str) -> Result<Vec<Line>, ParseError> {
    let table = DeTable::parse(text).map_err(|error| {
        let at = error.span().map_or(0, |span| span.start);
        let cause = error.message().replace('\n', "; ");
        ParseError::at(text, at, format!("{cause}; a setting looks like lease = \"5s\""))
    })?;

    let mut lines = BTreeMap::new();
    for (key, value) in table.get_ref() {
        let place = |at: usize| {
            let ParseError { line, column, .. } = ParseError::at(text, at, "");
            format!("{name}:{line}:{column}")
        };

        let key_at = key.span().start;
        let value_at = value.span().start;
        let key = key.get_ref().to_string();
        let Some(values) = values(value.get_ref()) else {
            let kinds = "a string, a whole number, true, false, or a list of strings";
            let reason = format!("the value of {key} must be {kinds}");
            return Err(ParseError::at(text, value_at, reason));
        };

        let is_boolean = value.get_ref().is_bool();
        let line =
            Line { key, values, is_boolean, key_at: place(key_at), value_at: place(value_at) };
        lines.insert(key_at, line);
    }
    Ok(lines.into_values().collect())
}

fn values(value: &DeValue<'_>) -> Option<Vec<String>> {
    if let DeValue::Array(list) = value {
        return list.iter().map(|value| single(value.get_ref())).collect();
    }
    single(value).map(|value| vec![value])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_have_positions() {
        let text = "# web1\nname = \"web1\"\n  join = [\"a\", 'b']\ninsecure = true\nexpect = 3\n";
        let lines = parse(text, "f").unwrap();
        let shown: Vec<String> = lines
            .iter()
            .map(|line| format!("{} {} {}", line.value_at, line.key, line.values.join("+")))
            .collect();
        assert_eq!(
            shown,
            ["f:2:8 name web1", "f:3:10 join a+b", "f:4:12 insecure true", "f:5:10 expect 3"]
        );
        assert_eq!(lines[1].key_at, "f:3:3");
    }

    #[test]
    fn errors_have_position_and_reason() {
        for (text, line, column, reason) in [
            ("name = ", 1, 8, ""),
            ("a = 1\na = 2\n", 2, 1, "duplicate"),
            ("name = \"a\"\nlease = 1.5\n", 2, 9, "the value of lease must be"),
            ("\n[agent]\nname = \"a\"\n", 2, 1, "the value of agent must be"),
            ("join = [[]]", 1, 8, "the value of join"),
        ] {
            let wrong = parse(text, "f").unwrap_err();
            assert_eq!((wrong.line, wrong.column), (line, column), "{text:?}: {wrong}");
            assert!(wrong.reason.contains(reason) && !wrong.reason.is_empty(), "{text:?}: {wrong}");
        }
    }
}
