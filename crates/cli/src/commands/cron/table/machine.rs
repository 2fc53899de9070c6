//! The users, programs and directories of a machine, as far as a crontab names them.

use crate::commands::program::is_found_in;
use nix::unistd::User;
use std::path::Path;

pub(super) trait Machine {
    fn has_user(&self, name: &str) -> bool;

    /// Looks for a name or an absolute path. `path` is the `PATH` of the crontab, if that has one.
    fn has_program(&self, name: &str, path: Option<&str>) -> bool;

    fn has_directory(&self, path: &str) -> bool;
}

pub(super) struct ThisMachine;

impl Machine for ThisMachine {
    fn has_user(&self, name: &str) -> bool {
        matches!(User::from_name(name), Ok(Some(_)))
    }

    fn has_program(&self, name: &str, path: Option<&str>) -> bool {
        is_found_in(Path::new(name), path)
    }

    fn has_directory(&self, path: &str) -> bool {
        Path::new(path).is_dir()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_and_programs_are_looked_up() {
        assert!(ThisMachine.has_user("root"));
        assert!(!ThisMachine.has_user("no-such-user"));

        assert!(ThisMachine.has_program("sh", None));
        assert!(ThisMachine.has_program("/bin/sh", Some("/no/such/directory")));
        assert!(!ThisMachine.has_program("sh", Some("/no/such/directory")));
    }
}
