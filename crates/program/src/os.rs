//! The parts of a program that depend on the operating system.

use std::{io, path::PathBuf};

/// The path that starts this program again, on Linux even if its file has been replaced.
pub fn own_program() -> io::Result<PathBuf> {
    let path = std::env::current_exe()?;
    let is_replaced = cfg!(target_os = "linux") && !path.exists();
    // `/proc/self/exe` is only the fallback, because process lists would show that path.
    Ok(if is_replaced { "/proc/self/exe".into() } else { path })
}
