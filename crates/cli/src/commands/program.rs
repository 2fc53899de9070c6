//! Looks for a program that a command runs.

use rustix::fs::{Access, access};
use std::{env, path::Path};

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
    let is_executable = |path: &Path| path.is_file() && access(path, Access::EXEC_OK).is_ok();
    if !is_name(program) {
        return is_executable(program);
    }

    let dirs = env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into());
    env::split_paths(&dirs).any(|dir| is_executable(&dir.join(program)))
}

fn is_name(program: &Path) -> bool {
    program.components().count() <= 1
}
