//! The Unix socket of an agent (`--socket`). Its file permissions decide who may connect.

use roundelay_program::Usage;
use rustix::fs::OFlags;
use socket2::{Domain, SockAddr, Socket, Type};
use std::{
    fs::{self, DirBuilder, File, Permissions, TryLockError},
    io,
    os::unix::fs::{
        DirBuilderExt as _, FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _,
        PermissionsExt as _,
    },
    path::{Path, PathBuf},
};
use tokio::net::UnixListener;

/// The system reduces this to its own limit.
const BACKLOG: i32 = 16_384;

/// The file of a socket. Dropping this value removes it.
pub(super) struct SocketFile {
    path: PathBuf,
    inode: u64,
    /// Keeps other agents from replacing the socket. The lock ends with the process, and its file
    /// stays, because removing it would let two agents lock different files.
    _lock: File,
}

/// Listens at `path`. A socket that an earlier process has left there is replaced.
pub(super) fn listen(path: &Path, mode: u32) -> Result<(UnixListener, SocketFile), Usage> {
    create(path, mode).map_err(|error| {
        let remedy = match error.kind() {
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
                "; choose a directory that the agent can write to"
            }
            _ => "",
        };
        Usage(format!("--socket: cannot listen at {}: {error}{remedy}", path.display()))
    })
}

fn create(path: &Path, mode: u32) -> io::Result<(UnixListener, SocketFile)> {
    let staged = with_suffix(path, "~");
    let too_long = |_| io::Error::other("the path is too long; use at most 100 bytes");
    let address = SockAddr::unix(&staged).map_err(too_long)?;
    if path.as_os_str().as_encoded_bytes().ends_with(b"/") || path.is_dir() {
        return Err(io::Error::other("this is a directory; add a file name, such as agent.sock"));
    }
    check_unused(path)?;

    if let Some(dir) = path.parent() {
        DirBuilder::new().recursive(true).mode(0o755).create(dir)?;
    }
    let lock = lock(&with_suffix(path, ".lock"))?;
    if fs::symlink_metadata(&staged).is_ok_and(|file| file.file_type().is_socket()) {
        fs::remove_file(&staged)?;
    }

    // Nobody can connect before `listen`, and clients see the socket only with its final mode.
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.bind(&address)?;
    fs::set_permissions(&staged, Permissions::from_mode(mode))?;
    socket.listen(BACKLOG)?;
    socket.set_nonblocking(true)?;

    let inode = fs::symlink_metadata(&staged)?.ino();
    fs::rename(&staged, path)?;

    let file = SocketFile { path: path.to_owned(), inode, _lock: lock };
    Ok((UnixListener::from_std(socket.into())?, file))
}

/// Fails unless the path is free, or has only a stale socket.
fn check_unused(path: &Path) -> io::Result<()> {
    let file = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => file?,
    };
    if !file.file_type().is_socket() {
        return Err(io::Error::other("this file exists and is not a socket; choose another path"));
    }

    let probe = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    probe.set_nonblocking(true)?;
    match probe.connect(&SockAddr::unix(path)?).map_err(|error| error.kind()) {
        Err(io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound) => Ok(()),
        Err(io::ErrorKind::PermissionDenied) => Err(io::Error::other(
            "the socket belongs to another user; choose another path, or remove it if no program uses it",
        )),
        _ => Err(in_use()),
    }
}

fn lock(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    // Anybody who can open the file could take the lock, and so keep the agent from starting.
    options.write(true).create(true).mode(0o600);
    options.custom_flags(OFlags::NOFOLLOW.bits().cast_signed());

    let named =
        |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
    let file = options.open(path).map_err(named)?;

    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(in_use()),
        Err(TryLockError::Error(error)) => Err(named(error)),
    }
}

fn in_use() -> io::Error {
    io::Error::other(
        "the socket is in use; stop the program that uses it (is an agent running already?), or choose another path",
    )
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // Somebody may have put another file there.
        if fs::symlink_metadata(&self.path).is_ok_and(|file| file.ino() == self.inode) {
            let _ = fs::remove_file(&self.path);
        }
    }
}
