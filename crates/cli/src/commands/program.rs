//! Looks for a program that a command runs.

use roundelay_program::output::shell_word;
use std::{env, ffi::OsString, path::Path};
use which::which_in;

/// The advice for an executable file that the system cannot start.
pub(super) const CHECK_INTERPRETER: &str = "check the file and its #! line";
/// Every system searches at least these directories if `PATH` is not set.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// Whether this path or name may lead to an executable file. Without `PATH`, only the system knows that for a name.
pub(super) fn is_program(program: &Path) -> bool {
    is_found(program) || (is_name(program) && env::var_os("PATH").is_none())
}

/// Whether an executable file is where the system looks for this path or name.
pub(super) fn is_found(program: &Path) -> bool {
    is_found_in(program, None)
}

/// Like [`is_found`], for a command that may get another `PATH` than this process has.
pub(super) fn is_found_in(program: &Path, dirs: Option<&str>) -> bool {
    let dirs = dirs.map(OsString::from).or_else(|| env::var_os("PATH"));
    which_in(program, Some(dirs.unwrap_or_else(|| DEFAULT_PATH.into())), ".").is_ok()
}

/// Returns the advice for a command that is one string with the syntax of a shell, and names no file.
pub(super) fn shell_hint(command: &[OsString]) -> Option<String> {
    let [word] = command else { return None };
    let line = word.to_str()?;

    let has_syntax = line.contains(|c: char| c.is_whitespace() || "|&;<>()$`*?~".contains(c));
    let is_file = Path::new(line).exists() || is_found(Path::new(line));
    (has_syntax && !is_file)
        .then(|| format!("no shell reads the command, so start one: -- sh -c {}", shell_word(line)))
}

fn is_name(program: &Path) -> bool {
    program.components().count() <= 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hint(command: &[&str]) -> Option<String> {
        shell_hint(&command.iter().map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn only_a_line_for_a_shell_gets_the_hint() {
        assert!(hint(&["./dump && ./upload"]).unwrap().ends_with("sh -c './dump && ./upload'"));
        assert!(hint(&["date>now"]).is_some());

        assert_eq!(hint(&["./missing.sh"]), None);
        assert_eq!(hint(&["./my script", "a | b"]), None);
    }
}
