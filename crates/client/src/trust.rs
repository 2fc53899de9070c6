//! Decides whether a client may use the agent at the default address.
//!
//! Any user can listen there while the agent of the machine is away. That user would then grant the locks of everybody
//! else, and choose their values and messages.

use crate::{
    explanation::Explanation,
    fault::{CallError, CallResult},
    settings::DEFAULT_ADDRESS,
    socket_owner,
};
use roundelay::host::net::TcpStream;
use rustix::{
    io::Errno,
    net::{RecvFlags, recv},
    process::geteuid,
};
use std::{fs, io, ops::RangeInclusive};

/// The ids that only an administrator gives to a process: root and the system users, the user of the container image,
/// the dynamic users of systemd, and `nobody`.
const SERVICE_USERS: [RangeInclusive<u32>; 4] =
    [0..=999, IMAGE_USER..=IMAGE_USER, 61_184..=65_519, 65_534..=65_534];
/// The user in `deploy/Containerfile`.
const IMAGE_USER: u32 = 7464;

/// Checks a new connection before anything is sent. The outer error means that the connection has ended.
pub(crate) fn check(stream: &TcpStream) -> io::Result<CallResult<()>> {
    let problem = match socket_owner::of_server(stream) {
        Ok(user) if is_trusted(user) => return Ok(Ok(())),
        Ok(user) => format!(
            "the agent at {DEFAULT_ADDRESS} belongs to another user ({}), who could forge its answers; \
             stop it and start the agent of this machine",
            describe(user)
        ),
        Err(error) if error.kind() == io::ErrorKind::Unsupported => return Ok(Ok(())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return check_forwarded(stream).map(Ok);
        }
        Err(error) => format!(
            "cannot tell which user runs the agent at {DEFAULT_ADDRESS} ({error}); \
             allow this process to use AF_NETLINK"
        ),
    };

    let remedy = Explanation::either(
        format!("add --agent {DEFAULT_ADDRESS}"),
        format!("set ROUNDELAY_AGENT={DEFAULT_ADDRESS}"),
    );
    Ok(Err(CallError::misconfigured(
        remedy.map(|it| format!("{problem}, or {it} if you trust that agent")),
    )))
}

/// Accepts a connection whose other end is in a container, because only root can forward a port there.
///
/// A socket that its server has closed has no owner either. But it has sent its answers or its end by now, while an
/// agent waits for the client to speak first.
fn check_forwarded(stream: &TcpStream) -> io::Result<()> {
    let socket = stream.share()?;
    let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;

    match socket.descriptor().map(|socket| recv(socket, &mut [0], flags).map(drop)) {
        Some(Err(Errno::AGAIN)) => Ok(()),
        _ => Err(io::ErrorKind::ConnectionReset.into()),
    }
}

fn is_trusted(user: u32) -> bool {
    let own = geteuid().as_raw();
    if user == own || SERVICE_USERS.iter().any(|ids| ids.contains(&user)) {
        return true;
    }

    let ranges = fs::read_to_string("/etc/subuid").unwrap_or_default();
    let names = [Some(own.to_string()), name_of(own)];
    names.iter().flatten().any(|name| is_subordinate(user, name, &ranges))
}

/// Whether `/etc/subuid` gives this id to `owner`. A rootless container runs its agent with such an id.
fn is_subordinate(user: u32, owner: &str, ranges: &str) -> bool {
    let contains = |line: &str| {
        let (first, count) = line.strip_prefix(owner)?.strip_prefix(':')?.split_once(':')?;
        Some(user.checked_sub(first.parse().ok()?)? < count.parse().ok()?)
    };
    ranges.lines().any(|line| contains(line) == Some(true))
}

fn describe(user: u32) -> String {
    name_of(user).map_or_else(|| format!("id {user}"), |name| format!("{name}, id {user}"))
}

fn name_of(user: u32) -> Option<String> {
    let users = fs::read_to_string("/etc/passwd").ok()?;
    let id = user.to_string();

    let line = users.lines().find(|line| line.split(':').nth(2) == Some(&id))?;
    line.split(':').next().map(Into::into)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subordinate_ids_belong_to_their_user() {
        let ranges = "ann:100000:65536\nbroken\nanna:165536:65536\n";

        for (user, is_hers) in [(99_999, false), (100_000, true), (165_535, true), (165_536, false)]
        {
            assert_eq!(is_subordinate(user, "ann", ranges), is_hers, "{user}");
        }
    }
}
