//! Files that list nodes, such as `machines.txt` or `peers.json`. Their content decides how they are read.

mod columns;
#[cfg(test)]
mod fuzz;
mod header;
mod json;
mod lines;
mod rows;

use crate::Usage;
use encoding_rs::UTF_8;
use roundelay::{Name, core::view::MEMBERS_MAX};
use roundelay_client::address::{Address, DEFAULT_PORT, is_url, parse_port};
use std::{
    borrow::Cow,
    collections::HashMap,
    fs::File,
    io::{self, Read as _},
    net::{IpAddr, Ipv6Addr},
    path::Path,
};

/// The largest file that is read.
const FILE_BYTES_MAX: usize = 1 << 20;

/// A node of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    pub name: Name,
    /// The address to listen on.
    pub address: Address,
}

/// The listed nodes, in the order of the file.
#[derive(Clone, Debug)]
pub struct Peers {
    /// The name of the file.
    pub file: String,
    pub list: Vec<Peer>,
}

/// An error at a position in a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{line}:{column}: {reason}")]
pub struct ParseError {
    /// Counted from 1.
    pub line: usize,
    /// Counted from 1, in characters.
    pub column: usize,
    /// The cause, and the remedy.
    pub reason: String,
}

impl Peers {
    /// Reads the file. The name of this node, if known, resolves ambiguous lines.
    pub fn read(path: &Path, own: Option<&str>) -> Result<Self, Usage> {
        let file = path.display().to_string();
        if !path.exists() {
            let example = if path.extension().is_some_and(|extension| extension == "json") {
                r#"such as [{"name": "p1", "host": "127.0.0.1", "port": 7001}, …]"#
            } else {
                "with lines such as p1 127.0.0.1 7001"
            };
            return Err(Usage(format!(
                "{file} does not exist; create it, {example}, or name another file"
            )));
        }

        Ok(Self { list: read(path, |text| parse(text, own))?, file })
    }

    /// Parses a list that has the format of a file.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        parse(text, None).map(Self::of)
    }

    /// A list that was not read from a file.
    pub fn of(list: Vec<Peer>) -> Self {
        Self { file: "the command line".into(), list }
    }

    /// The peer called `name`.
    pub fn named(&self, name: &str) -> Result<&Peer, Usage> {
        self.list.iter().find(|peer| peer.name.as_str() == name).ok_or_else(|| {
            Usage(format!("{name:?} is not in {}, which lists {}", self.file, self.names()))
        })
    }

    /// Whether each node is named after its host or its address, as in a file that has no names.
    pub fn lacks_names(&self) -> bool {
        let is_derived = |Peer { name, address }: &Peer| {
            [address.to_string(), address.host.to_string()]
                .iter()
                .any(|it| it.eq_ignore_ascii_case(name.as_str()))
        };
        self.list.iter().all(is_derived)
    }

    /// The first names, for use in a message.
    pub fn names(&self) -> String {
        const SHOWN: usize = 12;
        let names = self.list.iter().take(SHOWN).map(|peer| peer.name.as_str());
        names.chain((self.list.len() > SHOWN).then_some("…")).collect::<Vec<_>>().join(", ")
    }

    /// Refuses a list that is too long for a group.
    pub fn check_group(&self) -> Result<(), Usage> {
        let file = &self.file;
        let count = self.list.len();
        if count <= MEMBERS_MAX {
            return Ok(());
        }
        Err(Usage(format!(
            "{file} has {count} entries, but a group can have at most {MEMBERS_MAX}; remove some lines"
        )))
    }
}

/// The nodes that a text lists: as JSON, or one per line.
fn parse(text: &str, own: Option<&str>) -> Result<Vec<Peer>, ParseError> {
    let start = content(text).lines().next().unwrap_or_default();
    if is_json(start) { json::parse(text) } else { lines::parse(text, own) }
}

/// The text without the empty lines and the comments at its beginning and its end.
fn content(text: &str) -> &str {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !is_comment(line));
    let mut places = lines.filter_map(|line| text.substr_range(line));

    let Some(first) = places.next() else { return &text[..0] };
    &text[first.start..places.next_back().map_or(first.end, |last| last.end)]
}

/// Whether a text with this first line is JSON. An IPv6 address also begins with a bracket.
fn is_json(start: &str) -> bool {
    let in_brackets = start.strip_prefix('[').and_then(|rest| rest.split(']').next());
    let is_ipv6 = in_brackets.is_some_and(|inner| inner.parse::<Ipv6Addr>().is_ok());
    (start.starts_with(['{', '[']) || start.starts_with("/*"))
        && !is_ipv6
        && !lines::is_legacy_node(start)
}

/// Whether a line is a comment, or a code fence that was copied from a page.
fn is_comment(line: &str) -> bool {
    ["#", "//", "```"].iter().any(|start| line.trim_start().starts_with(start))
}

/// Reads a text file and parses it.
pub fn read<T>(path: &Path, parse: impl FnOnce(&str) -> Result<T, ParseError>) -> Result<T, Usage> {
    let file = path.display();
    let bytes = read_bytes(path).map_err(|error| {
        Usage(format!("cannot read {file}: {error}; fix the file, or name another one"))
    })?;
    text(&bytes).and_then(|text| parse(&text)).map_err(|wrong| Usage(format!("{file}:{wrong}")))
}

/// Reads a text file that has a parser of its own.
pub fn read_text(path: &Path) -> io::Result<String> {
    text(&read_bytes(path)?).map(Cow::into_owned).map_err(io::Error::other)
}

/// Stops one byte after the limit, because a device or a pipe may never end.
fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The text of a file: UTF-8, or the encoding that its byte order mark names.
fn text(bytes: &[u8]) -> Result<Cow<'_, str>, ParseError> {
    if bytes.len() > FILE_BYTES_MAX {
        return Err(ParseError::at(
            "",
            0,
            format!("the file is larger than {FILE_BYTES_MAX} bytes"),
        ));
    }

    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if is_malformed {
        let at = text.find(char::REPLACEMENT_CHARACTER).unwrap_or_default();
        let reason = format!("this is not {}; save the file as UTF-8", encoding.name());
        return Err(ParseError::at(&text, at, reason));
    }
    Ok(text)
}

/// Parses a port. Spreadsheets may write it as `7001.0`.
fn port(text: &str) -> Result<u16, String> {
    parse_port(text.strip_suffix(".0").unwrap_or(text))
}

/// Whether one of the words is an address or a port, and so neither a label nor a remark.
fn has_value(words: &[&str]) -> bool {
    words.iter().any(|word| is_address(word) || port(word).is_ok())
}

/// Whether this can only be an address: an IP address, a URL, or `host:port`.
fn is_address(text: &str) -> bool {
    let is_ip = text.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    is_ip || is_url(text) || Address::is_complete(text)
}

/// A parsed node, with the places of its name and its address. A place is a part of the text, or a byte offset.
struct Entry<Place> {
    peer: Peer,
    name_at: Place,
    address_at: Place,
}

/// An error at a place in the text.
struct Mistake<Place> {
    at: Place,
    reason: String,
}

type Parsed<T, Place> = Result<T, Mistake<Place>>;

impl<Place> Mistake<Place> {
    fn new(at: Place, reason: impl Into<String>) -> Self {
        Self { at, reason: reason.into() }
    }
}

/// Returns the peers, unless two of them have the same name or address.
fn without_duplicates<Place>(entries: Vec<Entry<Place>>) -> Parsed<Vec<Peer>, Place> {
    let mut peers: Vec<Peer> = Vec::new();
    let mut by_name = HashMap::new();
    let mut by_address = HashMap::new();

    for Entry { peer: Peer { name, address }, name_at, address_at } in entries {
        let with_name = *by_name.entry(name.clone()).or_insert(peers.len());
        let with_address = *by_address.entry(address.to_string()).or_insert(peers.len());
        let Some(other) = peers.get(with_name.min(with_address)) else {
            peers.push(Peer { name, address });
            continue;
        };

        if other.name == name {
            let reason = format!("the name {name} is used twice; every entry needs its own");
            return Err(Mistake::new(name_at, reason));
        }

        let mut reason = format!("{address} is already the address of {}", other.name);
        if address.port == DEFAULT_PORT {
            let hint = format!("write {name} {} 7002", address.host);
            reason = format!("{reason}; without a port, an entry has port {DEFAULT_PORT}; {hint}");
        }
        return Err(Mistake::new(address_at, reason));
    }
    Ok(peers)
}

impl ParseError {
    /// An error at this byte of `text`.
    pub fn at(text: &str, byte: usize, reason: impl Into<String>) -> Self {
        let before = &text[..text.floor_char_boundary(byte)];
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        let line = before.matches('\n').count() + 1;
        Self { line, column: before[line_start..].chars().count() + 1, reason: reason.into() }
    }
}

/// The result of a parser as `name address, …`.
#[cfg(test)]
fn shown(parsed: Result<Vec<Peer>, ParseError>) -> String {
    let peers = parsed.unwrap().into_iter().map(|peer| format!("{} {}", peer.name, peer.address));
    peers.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_text_has_a_position() {
        let wrong = text(b"p1 h\n\xc3\xa4 \xff").unwrap_err();
        assert_eq!(wrong.to_string(), "2:3: this is not UTF-8; save the file as UTF-8");
        assert!(text(b"\xff\xfe\0\xd8").is_err());
        assert!(text(&vec![b'#'; FILE_BYTES_MAX + 1]).is_err());
    }

    #[test]
    fn all_encodings_are_read() {
        for bytes in [&b"p1"[..], b"\xef\xbb\xbfp1", b"\xff\xfep\x001\0", b"\xfe\xff\0p\x001"] {
            assert_eq!(text(bytes).as_deref(), Ok("p1"));
        }
    }

    #[test]
    fn format_is_detected() {
        for file in [
            "// a ring\np1 ::1 7001",
            "# a ring\n```json\n{\"p1\": \"[::1]:7001\"}\n```",
            "/* a ring */ {\"p1\": \"[::1]:7001\"}",
            "\n {'p1': '[::1]:7001'}",
            "[[\"p1\", \"::1\", 7001]]",
        ] {
            assert_eq!(shown(parse(file, None)), "p1 [::1]:7001");
        }
        assert_eq!(parse("[::1]:7001", None).unwrap()[0].name.as_str(), "[::1]:7001");
        assert_eq!(parse("[a] h 1\n{b} h 2", None).unwrap()[1].name.as_str(), "{b}");
    }

    #[test]
    fn missing_file_is_named() {
        let error = Peers::read(Path::new("no/such/file"), None).unwrap_err();
        assert!(error.0.starts_with("no/such/file does not exist; create it"), "{}", error.0);
    }

    #[test]
    fn unknown_name_lists_known_ones() {
        let list = parse("p1 a\np2 b\n", None).unwrap();
        let peers = Peers { file: "machines.txt".into(), list };
        let Usage(error) = peers.named("p9").unwrap_err();
        assert_eq!(error, "\"p9\" is not in machines.txt, which lists p1, p2");
        assert_eq!(peers.named("p2").unwrap().name.as_str(), "p2");
    }

    #[test]
    fn oversized_group_is_refused() {
        let many: Vec<String> = (0..=MEMBERS_MAX).map(|i| format!("p{i} h {}", i + 1)).collect();
        assert!(Peers::parse(&many.join("\n")).unwrap().check_group().is_err());
    }
}
