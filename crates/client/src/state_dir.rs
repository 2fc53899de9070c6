//! The state directory, which has the progress of readers and the default directories of agents.

use std::{env, path::PathBuf};

/// The state directory of a systemd service, or that of the user.
pub fn default() -> Option<PathBuf> {
    let variable = |name| env::split_paths(&env::var_os(name)?).find(|path| path.is_absolute());
    let user = variable("XDG_STATE_HOME").or_else(|| Some(env::home_dir()?.join(".local/state")));
    variable("STATE_DIRECTORY").or_else(|| Some(user?.join("roundelay")))
}

/// Escapes the characters that have a meaning in a path.
pub fn file_name(name: &str) -> String {
    let name = name.replace('%', "%25").replace('/', "%2F");
    name.strip_prefix('.').map_or_else(|| name.clone(), |rest| format!("%2E{rest}"))
}
