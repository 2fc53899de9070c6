//! The address of an agent, as clients name it: a host with a port, or the path of a socket.

use super::{Address, has_directory, is_url};
use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::{Path, PathBuf},
};

/// The address of an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Endpoint {
    Tcp(Address),
    Socket(PathBuf),
}

impl Endpoint {
    /// Parses the value of `--agent`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match socket_path(text) {
            Some(path) => Ok(Self::Socket(path.to_owned())),
            None => Address::parse(text).map(Self::Tcp),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Socket(path) => path.display().fmt(f),
        }
    }
}

/// The path, if the address names a socket: it contains a slash, ends in `.sock`, or begins with
/// `unix:` as in gRPC libraries.
pub fn socket_path(address: &str) -> Option<&Path> {
    // `unix:7464` is a host with a port.
    let marked = address.strip_prefix("unix:").filter(|rest| rest.parse::<u16>().is_err());
    if let Some(path) = marked {
        return Some(Path::new(path.strip_prefix("//").unwrap_or(path)));
    }

    let path = Path::new(address);
    let has_ending = path.extension().is_some_and(|ending| ending == "sock") && !is_url(address);
    (has_directory(address) || has_ending).then_some(path)
}

/// Whether this is 127.0.0.1 or `::1`. An agent with a key serves local programs only there.
pub fn is_localhost(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_told_from_hosts() {
        for text in ["/run/a", "./a", "a.sock"] {
            assert_eq!(socket_path(text), Some(Path::new(text)));
        }
        for (text, path) in [("unix:a", "a"), ("unix:/run/a", "/run/a"), ("unix:///a", "/a")] {
            assert_eq!(socket_path(text), Some(Path::new(path)));
        }
        for text in
            ["web1", "unix", "unix:7464", "a.sock:1", "[::1]:1", "a:1/", "http://web1:7464/"]
        {
            assert_eq!(socket_path(text), None, "{text}");
        }
    }
}
