//! The parts of the library that depend on the operating system.
//!
//! The crates of Roundelay share this module. It is not part of the library's API.

pub use crate::host::clock::boot_time;

use crate::host::disk;
use socket2::Socket;
use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    io,
    path::Path,
    time::Duration,
};
use tokio::net::TcpStream;

#[cfg(unix)]
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
};

/// Returns options whose new files only their owner can read. On Windows, files inherit that from their directory.
pub(crate) fn private_file() -> OpenOptions {
    #[cfg_attr(windows, expect(unused_mut, reason = "Windows has no modes"))]
    let mut options = File::options();
    #[cfg(unix)]
    options.mode(0o600);
    options
}

/// Like [`private_file`], for a directory.
pub(crate) fn private_dir() -> DirBuilder {
    #[cfg_attr(windows, expect(unused_mut, reason = "Windows has no modes"))]
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    builder.mode(0o700);
    builder
}

/// Takes all access to a file or directory from other users. Links and devices stay as they are.
#[cfg_attr(
    windows,
    expect(unused_variables, clippy::unnecessary_wraps, reason = "Windows has no modes")
)]
pub(crate) fn make_private(path: &Path) -> io::Result<()> {
    #[cfg(unix)]
    if let Ok(found) = fs::symlink_metadata(path) {
        let mode = found.permissions().mode();
        if mode & 0o077 != 0 && (found.is_file() || found.is_dir()) {
            fs::set_permissions(path, fs::Permissions::from_mode(mode & !0o077))?;
        }
    }
    Ok(())
}

/// Whether every user of this machine is known to have access to a file.
#[cfg(feature = "tls")]
pub(crate) fn is_public(path: &Path) -> bool {
    #[cfg(unix)]
    let is_public = |file: fs::Metadata| file.permissions().mode() & 0o007 != 0;
    #[cfg(windows)]
    let is_public = |_| false;

    path.metadata().is_ok_and(is_public)
}

/// Returns the device and the inode of a file. Windows reports neither, so only a missing file is noticed there.
pub(crate) fn identify(path: &Path) -> io::Result<(u64, u64)> {
    #[cfg(unix)]
    let identity = |file: fs::Metadata| (file.dev(), file.ino());
    #[cfg(windows)]
    let identity = |_| (0, 0);

    fs::metadata(path).map(identity)
}

/// Makes the names in a directory survive a power failure. Windows cannot open a directory as a file.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    if cfg!(unix) { disk::sync_all(&File::open(dir)?) } else { Ok(()) }
}

/// Lets a restarted process listen while old connections time out. Windows allows that anyway, and its option of the
/// same name would let two processes share the port.
pub(crate) fn allow_restart(socket: &Socket) -> io::Result<()> {
    if cfg!(unix) { socket.set_reuse_address(true) } else { Ok(()) }
}

/// Sets how long the kernel waits for an acknowledgement before it closes a connection. Other systems than Linux keep
/// their default. The failure detector does not rely on it.
#[cfg_attr(
    not(target_os = "linux"),
    expect(unused_variables, clippy::unnecessary_wraps, reason = "only Linux has it")
)]
pub(crate) fn set_user_timeout(stream: &TcpStream, timeout: Option<Duration>) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(stream).set_tcp_user_timeout(timeout)?;
    Ok(())
}

/// Limits the unsent bytes that the kernel buffers. On other systems than Linux, only the pacer limits them.
#[cfg_attr(
    not(target_os = "linux"),
    expect(unused_variables, clippy::unnecessary_wraps, reason = "only Linux has it")
)]
pub(crate) fn limit_unsent(stream: &TcpStream, bytes: u32) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(stream).set_tcp_notsent_lowat(bytes)?;
    Ok(())
}
