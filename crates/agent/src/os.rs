//! The parts of the agent that depend on the operating system.

use serde::{Deserialize, Serialize};
use std::{ffi::OsStr, fs, io, os::unix::net::SocketAddr};

/// One boot of one machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Boot {
    pub(crate) machine: String,
    pub(crate) id: String,
}

impl Boot {
    /// Returns the current boot. Only Linux names it, and most containers do not know their machine.
    pub(crate) fn current() -> Option<Self> {
        // Such a container gets a new id with each start, while commands outside of it go on.
        if fs::exists("/run/systemd/container").unwrap_or(true) {
            return None;
        }

        let read = |path| {
            Some(fs::read_to_string(path).ok()?.trim().to_owned()).filter(|id| id.len() >= 32)
        };

        // Machines from one image may have the same id.
        let machine = format!("{} {}", host_name(), read("/etc/machine-id")?);
        Some(Self { machine, id: read("/proc/sys/kernel/random/boot_id")? })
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

pub(crate) fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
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
