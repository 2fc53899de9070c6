//! Checks a program that a command runs much later.

use rustix::fs::{Access, access};
use std::{env, path::Path};

/// Whether this path or name leads to an executable file.
pub(super) fn is_program(program: &Path) -> bool {
    let is_executable = |path: &Path| path.is_file() && access(path, Access::EXEC_OK).is_ok();
    if program.components().count() > 1 {
        return is_executable(program);
    }
    env::var_os("PATH")
        .is_none_or(|dirs| env::split_paths(&dirs).any(|dir| is_executable(&dir.join(program))))
}
