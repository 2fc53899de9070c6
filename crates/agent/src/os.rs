//! The parts of the agent that depend on the operating system.

use roundelay::host::process::{boot_ids, host_name};
use serde::{Deserialize, Serialize};
use std::{ffi::OsStr, fs, io, os::unix::net::SocketAddr};

/// One boot of one machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Boot {
    pub(crate) machine: String,
    pub(crate) id: String,
}

impl Boot {
    /// Returns the current boot, if the system names it.
    pub(crate) fn current() -> Option<Self> {
        let (machine, id) = boot_ids()?;

        // Machines from one image may have the same id.
        Some(Self { machine: format!("{} {machine}", host_name()), id })
    }
}

/// Names a process that has all of these variables, if this user may read its environment.
pub(crate) fn process_with(variables: &[String]) -> Option<String> {
    fs::read_dir("/proc").ok()?.flatten().find_map(|entry| {
        let environment = fs::read(entry.path().join("environ")).ok()?;
        let has = |wanted: &String| {
            environment.split(|byte| *byte == 0).any(|it| it == wanted.as_bytes())
        };
        if !variables.iter().all(has) {
            return None;
        }

        let name =
            fs::read_to_string(entry.path().join("comm")).ok()?.replace(char::is_control, "");
        Some(format!("{name} (process {})", entry.file_name().display()))
    })
}

/// The address of a Unix socket. On Linux, `@` stands for the abstract namespace.
pub(crate) fn socket_address(name: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let [b'@', name @ ..] = name.as_encoded_bytes() {
        use std::os::linux::net::SocketAddrExt as _;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(name)
}
