//! Addresses as people write them: a host and a port.

mod endpoint;

pub use endpoint::{Endpoint, is_localhost, socket_path};

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

/// The default port: "RING" on a telephone keypad.
pub const DEFAULT_PORT: u16 = 7464;

/// The address of a node. Two host names may still belong to one machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub host: Host,
    /// Never 0.
    pub port: u16,
}

/// A host: an address, or a name to look up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Host {
    Ip(IpAddr),
    /// A DNS name, in lower case.
    Dns(String),
}

impl Address {
    /// Parses `host:port`, `host`, or a URL with a port. An IPv6 address needs brackets.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::parse_with_default(text, DEFAULT_PORT)
    }

    /// Like [`Address::parse`], with another default port.
    pub fn parse_with_default(text: &str, default_port: u16) -> Result<Self, String> {
        let text = text.trim();
        let (host, port) = split(text)?;
        if port.is_none() && is_url(text) {
            return Err(format!(
                "{text:?} needs a port, because a scheme is not a port; write {host}:{default_port}"
            ));
        }
        if port.is_none() && parse_port(host).is_ok() {
            return Err(format!("{text:?} is a port without an address; write 127.0.0.1:{text}"));
        }

        let port = port.map_or(Ok(default_port), parse_port)?;
        Ok(Self { host: Host::parse(host)?, port })
    }

    /// The IP address, unless the host is a DNS name.
    pub fn ip(&self) -> Option<IpAddr> {
        if let Host::Ip(ip) = self.host { Some(ip) } else { None }
    }

    /// Whether `text` is a valid address with a port.
    pub fn is_complete(text: &str) -> bool {
        Self::has_port(text) && Self::parse(text).is_ok()
    }

    /// Whether `text` contains a port.
    pub fn has_port(text: &str) -> bool {
        matches!(split(text), Ok((_, Some(_))))
    }
}

/// Like [`IpAddr::is_loopback`], but also true for an IPv4-mapped loopback address.
pub fn is_loopback(ip: IpAddr) -> bool {
    ip.to_canonical().is_loopback()
}

/// Whether `text` has a scheme, such as `http://`.
pub fn is_url(text: &str) -> bool {
    text.contains("://")
}

/// Whether a slash makes a path of `text`. It does not in a URL, or after `host:port`.
pub fn has_directory(text: &str) -> bool {
    text.contains('/') && !is_url(text) && !Address::is_complete(text)
}

/// Returns the `host:port` of a URL. Other texts are returned unchanged.
pub fn without_scheme(text: &str) -> &str {
    match text.split_once("://") {
        Some((_, rest)) => rest.split('/').next().unwrap_or(rest),
        None => text,
    }
}

/// Splits `host:port`, which may be part of a URL. The host keeps its brackets.
fn split(text: &str) -> Result<(&str, Option<&str>), String> {
    let text = without_scheme(text);
    let host_end = if text.starts_with('[') {
        text.find(']').ok_or_else(|| format!("{text:?} has no closing bracket"))? + 1
    } else if text.matches(':').count() > 1 {
        return Err(format!(
            "{text:?} has several colons; put an IPv6 address in brackets, like [::1]:7001"
        ));
    } else {
        text.find(':').unwrap_or(text.len())
    };

    let (host, rest) = text.split_at(host_end);
    match rest.strip_prefix(':') {
        None if !rest.is_empty() => {
            Err(format!("unexpected {rest:?} after the bracket; write [address]:port"))
        }
        // A browser adds the slash.
        port => Ok((host, port.map(|port| port.strip_suffix('/').unwrap_or(port)))),
    }
}

/// Parses a port from 1 to 65535.
pub fn parse_port(text: &str) -> Result<u16, String> {
    let digits = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    match text.parse() {
        Ok(port @ 1..) if digits => Ok(port),
        _ => Err(format!("{text:?} is not a port; use a number from 1 to 65535")),
    }
}

impl Host {
    /// Parses an IPv4 address, an IPv6 address in brackets, or a DNS name.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("the host is missing; write it like 10.0.0.4 or web1".into());
        }
        if let Some(inner) = text.strip_prefix('[') {
            let ip = inner.strip_suffix(']').and_then(|ip| ip.parse::<Ipv6Addr>().ok());
            return ip
                .map(|ip| Self::Ip(ip.into()))
                .ok_or_else(|| format!("{text:?} is not an IPv6 address in brackets"));
        }

        if text.contains(':') {
            return Err(format!(
                "{text:?} looks like an IPv6 address, which needs brackets: [{text}]"
            ));
        }

        if let Ok(ip) = text.parse::<Ipv4Addr>() {
            return Ok(Self::Ip(ip.into()));
        }
        dns(text).map(Self::Dns)
    }

    /// Parses a host whose port is given separately, so that an IPv6 address needs no brackets.
    pub fn parse_column(text: &str) -> Result<Self, String> {
        text.parse::<Ipv6Addr>().map(|ip| Self::Ip(ip.into())).or_else(|_| Self::parse(text))
    }
}

/// Checks a DNS name (RFC 1123, section 2.1) and puts it into lower case.
fn dns(text: &str) -> Result<String, String> {
    if !text.is_ascii() {
        return Err(format!(
            "{text:?} is not a host name; write international names in their xn--… form"
        ));
    }

    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    if name.len() > 253 || !name.split('.').all(is_label) {
        return Err(format!(
            "{text:?} is neither an address nor a DNS name; write it like 10.0.0.4 or web1"
        ));
    }

    let last = name.rsplit('.').next().unwrap_or(&name);
    if last.bytes().all(|b| b.is_ascii_digit()) {
        return Err(format!("{text:?} is not an IPv4 address"));
    }
    Ok(name)
}

/// Whether this is a valid part of a DNS name.
fn is_label(label: &str) -> bool {
    // Underscores are not in the RFC, but in the names of containers.
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    let has_outer_hyphen = label.starts_with('-') || label.ends_with('-');
    (1..=63).contains(&label.len()) && label.bytes().all(is_allowed) && !has_outer_hyphen
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(IpAddr::V6(ip)) => write!(f, "[{ip}]"),
            Self::Ip(IpAddr::V4(ip)) => write!(f, "{ip}"),
            Self::Dns(name) => f.write_str(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_addresses_are_parsed() {
        for (text, shown) in [
            ("127.0.0.1:7001", "127.0.0.1:7001"),
            ("127.0.0.1", "127.0.0.1:7464"),
            ("[::1]:7001", "[::1]:7001"),
            ("[::1]", "[::1]:7464"),
            ("[0:0::1]:1", "[::1]:1"),
            ("Ring.Example.org.:65535", "ring.example.org:65535"),
            ("localhost", "localhost:7464"),
            ("node_1:80", "node_1:80"),
            ("1a", "1a:7464"),
            (" web1:80\r", "web1:80"),
            ("web1:80/", "web1:80"),
        ] {
            let address = Address::parse(text).unwrap();
            assert_eq!(address.to_string(), shown, "{text}");
        }
    }

    #[test]
    fn invalid_addresses_are_explained() {
        for (text, reason) in [
            ("", "the host is missing"),
            (":7001", "the host is missing"),
            ("7001", "write 127.0.0.1:7001"),
            ("h:", "\"\" is not a port"),
            ("h:0", "\"0\" is not a port"),
            ("h:+1", "\"+1\" is not a port"),
            ("h:65536", "\"65536\" is not a port"),
            ("h:port", "\"port\" is not a port"),
            ("::1", "several colons"),
            ("::1:7001", "several colons"),
            ("[::1", "no closing bracket"),
            ("[::1]7001", "after the bracket"),
            ("[::g]", "not an IPv6 address"),
            ("[127.0.0.1]", "not an IPv6 address"),
            ("127.0.0.300", "not an IPv4 address"),
            ("127.0.0.1.5", "not an IPv4 address"),
            ("bücher", "xn--"),
            ("-a", "neither"),
            ("a..b", "neither"),
            ("a/b", "neither"),
            ("http://a", "not a port"),
        ] {
            let error = Address::parse(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
        assert!(Address::parse(&"a".repeat(64)).is_err());
        assert!(Address::parse(&["abcdefg"; 40].join(".")).is_err());
    }

    #[test]
    fn url_with_a_port_is_an_address() {
        for place in ["127.0.0.1:7464", "[::1]:1", "web1:80"] {
            assert_eq!(Address::parse(&format!("http://{place}/")).unwrap().to_string(), place);
        }
        assert!(Address::parse("http://web1/").unwrap_err().ends_with("write web1:7464"));
    }
}
