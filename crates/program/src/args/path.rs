//! The parser of every path in a flag, a variable or a settings file.

use crate::Usage;
use clap::builder::{PathBufValueParser, TypedValueParser};
use std::{
    env,
    path::{Path, PathBuf},
};

/// The cause and the remedy for a value that is still in quotes.
pub const QUOTED: &str = "remove the quotes, which no shell has removed here";

/// Parses a path that is relative to the working directory.
pub fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| check_path(&path, Path::new("")).map(|()| path))
}

/// Refuses a path that only a shell would have made right, such as `~/data`. It is relative to `dir`.
///
/// The path is valid if its doubtful part exists: earlier versions created such directories, and they may hold data.
/// For the same reason, a path is never corrected.
pub fn check_path(path: &Path, dir: &Path) -> Result<(), String> {
    let text = path.to_string_lossy();
    let first = path.iter().next().map_or(path, Path::new);
    let is_variable =
        |part: &&Path| part.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b"$"));

    let (doubtful, reason) = if text.is_empty() {
        (path, "is empty; name a path".into())
    } else if text.starts_with('~') {
        (first, format!("begins with a ~ that no shell has expanded; write {}", full_path(path)))
    } else if text.starts_with(['"', '\'']) {
        (first, format!("begins with a quote; {QUOTED}"))
    } else if text.starts_with(char::is_whitespace) {
        (first, "begins with a blank; remove it".into())
    } else if text.ends_with(char::is_whitespace) {
        (path, "ends with a blank or a line break; remove it".into())
    } else if text == "-" {
        (path, "does not stand for stdin or stdout here; name a file".into())
    } else if let Some(part) = path.ancestors().find(is_variable) {
        (part, "has a variable that no shell has expanded; write its value".into())
    } else {
        return Ok(());
    };

    match dir.join(doubtful).try_exists() {
        Ok(false) => Err(format!("{text:?} {reason}")),
        // The command reports other errors when it uses the path.
        Ok(true) | Err(_) => Ok(()),
    }
}

/// The directory that `ROUNDELAY_STATE_DIR` names, if that is set.
pub fn state_dir_variable() -> Result<Option<PathBuf>, Usage> {
    const NAME: &str = "ROUNDELAY_STATE_DIR";
    let Some(dir) = env::var_os(NAME).filter(|dir| !dir.is_empty()) else { return Ok(None) };

    check_path(Path::new(&dir), Path::new("")).map_err(|why| Usage(format!("{NAME}: {why}")))?;
    Ok(Some(dir.into()))
}

/// What to write instead of a path that begins with `~`.
fn full_path(path: &Path) -> String {
    match (env::home_dir(), path.strip_prefix("~")) {
        (Some(home), Ok(rest)) => format!("the full path, such as {}", home.join(rest).display()),
        _ => "the full path".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn doubtful_paths_are_refused_unless_they_exist() {
        let dir = tempfile::tempdir().unwrap();
        let base = dir.path().join("base");
        let check = |text| check_path(Path::new(text), &base);

        for (text, doubtful, reason) in [
            ("", "", "is empty"),
            ("~/data", "~", "begins with a ~"),
            ("~ana/data", "~ana", "begins with a ~"),
            ("\"/var/data\"", "\"", "remove the quotes"),
            (" data/a", " data", "begins with a blank"),
            ("data/a\r", "data/a\r", "line break"),
            ("-", "-", "stdin or stdout"),
            ("$HOME/data", "$HOME", "a variable"),
            ("data/${NAME}/a", "data/${NAME}", "a variable"),
        ] {
            assert!(check(text).unwrap_err().contains(reason), "{text:?}");
            fs::create_dir_all(base.join(doubtful)).unwrap();
            assert_eq!(check(text), Ok(()));
        }
        dir.close().unwrap();

        for text in [".", "/", "a/", "./~", "a~", "a/~b", "a b", "it's", "5$", "./-", "-a"] {
            assert_eq!(check(text), Ok(()));
        }
    }
}
