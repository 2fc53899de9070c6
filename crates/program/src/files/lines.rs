//! Parses a text with one node per line: `name host port`, `name host:port` or `name host`. It also
//! accepts other orders and separators, such as those of spreadsheets and `/etc/hosts`.

use super::{
    Entry, Mistake, ParseError, Parsed, Peer, columns::Columns, is_comment, without_duplicates,
};
use roundelay::Name;
use roundelay_client::address::{Address, Host, is_url, parse_port, without_scheme};
use std::net::IpAddr;

/// Quotes that spreadsheets and word processors put around a value.
const QUOTES: [char; 12] = ['"', '\'', '`', '“', '”', '„', '‟', '‘', '’', '‚', '«', '»'];

/// Words that end a title, and are unlikely names of hosts.
const LIST_WORDS: [&str; 11] = [
    "cluster",
    "computers",
    "group",
    "hosts",
    "list",
    "machines",
    "members",
    "nodes",
    "peers",
    "ring",
    "servers",
];

/// A header must be among this many first lines.
const HEADER_LINE_MAX: usize = 5;

/// Characters that editors leave at the start of a line.
const INVISIBLE: [char; 2] = ['\u{feff}', '\u{200b}'];

/// Parses a text with one node per line. `own` is the name of this node, if it is known.
pub(super) fn parse(text: &str, own: Option<&str>) -> Result<Vec<Peer>, ParseError> {
    // Spreadsheets on old Macs end lines with `\r` alone; `lines` takes the `\r` of `\r\n` off.
    let text = if text.contains('\n') { text } else { &text.replace('\r', "\n") };
    let lines = text.lines().map(|line| line.split_once('#').map_or(line, |(before, _)| before));
    // Excel begins some files with the separator, as `sep=;`.
    let is_node = |line: &&str| {
        let is_other = is_comment(line) || line.starts_with("sep=");
        !words(line).is_empty() && (!is_other || is_legacy_node(line))
    };
    let lines: Vec<&str> = lines.filter(is_node).collect();

    let lines = &lines[usize::from(begins_with_title(&lines))..];
    let (header, lines) = split_header(&lines[caption_lines(lines)..], own);
    if lines.is_empty() {
        let reason = "the file lists no addresses; write one \"name host port\" per line, such as \
                      p1 127.0.0.1 7001";
        return Err(ParseError::at(text, 0, reason));
    }

    let is_legacy = keeps_legacy_names(lines, own);
    let is_plain = header.is_none() && lists_only_hosts(lines);
    let lines = &lines[usize::from(is_plain && is_label(words(lines[0])[0]))..];

    let entries = lines.iter().map(|line| match &header {
        None if is_plain
            && let [host] = words(line)[..]
            && !is_address(host) =>
        {
            entry(Some(host), host, None)
        }
        Some(header) => header.read(line, is_legacy),
        None => read(line, is_legacy),
    });
    let peers = entries.collect::<Result<_, _>>().and_then(without_duplicates);
    peers.map_err(|mistake| ParseError::at(text, mistake.offset(text), mistake.reason))
}

/// Whether each line has only a host. A single word is more likely an unfinished line, unless it has a domain.
fn lists_only_hosts(lines: &[&str]) -> bool {
    lines.iter().all(|line| words(line).len() == 1) && (lines.len() > 1 || lines[0].contains('.'))
}

/// Whether a word is the title of a list of hosts.
fn is_label(word: &str) -> bool {
    let labels = ["address", "host", "hostname", "ip", "name"];
    labels.iter().chain(&LIST_WORDS).any(|label| word.eq_ignore_ascii_case(label))
}

/// A line with the labels of the columns.
struct Header<'a> {
    /// None if blanks separate the columns.
    separator: Option<char>,
    labels: Vec<&'a str>,
    columns: Columns,
}

/// Whether the first line is a title of two words, such as `Lab machines`, and not a node with its host. All other
/// lines must have a port.
fn begins_with_title(lines: &[&str]) -> bool {
    let [first, others @ ..] = lines else { return false };
    let [_, last] = words(first)[..] else { return false };

    let has_port = |line: &&str| {
        words(line).iter().any(|word| port(word).is_ok() || Address::is_complete(word))
    };
    let names_list = LIST_WORDS.iter().any(|word| last.eq_ignore_ascii_case(word));
    names_list && !has_value(&words(first)) && !others.is_empty() && others.iter().all(has_port)
}

/// The number of lines above the header, such as the caption of a spreadsheet. The first release
/// refused such files, so no meaning changes.
fn caption_lines(lines: &[&str]) -> usize {
    let is_header = |at: &usize| {
        read_legacy(lines[*at]).is_none()
            && split_header(&lines[*at..], None).0.is_some()
            && !lines[..*at].iter().any(|line| has_value(&words(line)))
    };
    (1..lines.len().min(HEADER_LINE_MAX)).find(is_header).unwrap_or(0)
}

/// Splits off the header. Only known labels make one, because `ana ana.local laptop` is a mistyped
/// node. `node host` stays a node as in the first release, but `name` and `port` are always labels.
fn split_header<'a>(
    lines: &'a [&'a str],
    own: Option<&str>,
) -> (Option<Header<'a>>, &'a [&'a str]) {
    let [first, others @ ..] = lines else { return (None, lines) };
    let separator = first.chars().find(|c| [';', '\t', ','].contains(c));
    let labels = cells(first, separator);
    let columns = Columns::find(labels.iter().copied());

    let is_labeled = columns.address.is_some() && (columns.name.or(columns.port)).is_some();
    let is_reserved =
        |word: &&str| ["name", "port"].iter().any(|label| word.eq_ignore_ascii_case(label));
    let is_node = read_legacy(first).is_some_and(|node| {
        others.is_empty() || own == Some(node.peer.name.as_str()) || !labels.iter().any(is_reserved)
    });

    if is_labeled && !has_value(&labels) && !is_node {
        return (Some(Header { separator, labels, columns }), others);
    }
    (None, lines)
}

impl Header<'_> {
    /// Reads a line by the columns of the header.
    fn read<'a>(&self, line: &'a str, is_legacy: bool) -> Parsed<'a, Entry<'a>> {
        let cells = cells(line, self.separator);
        let cell =
            |column: Option<usize>| cells.get(column?).copied().filter(|text| !text.is_empty());

        let Some(host) = cell(self.columns.address) else { return read(line, is_legacy) };
        if self.columns.name.is_some() && cell(self.columns.name).is_none() {
            return Err(Mistake::new(host, format!("the name of {host} is missing")));
        }

        let port = match self.columns.port {
            None if !Address::has_port(host) => self.find_port(&cells)?,
            column => cell(column),
        };
        entry(cell(self.columns.name), host, port)
    }

    /// Finds the port in a column whose label is not exactly `port`.
    fn find_port<'a>(&self, cells: &[&'a str]) -> Parsed<'a, Option<&'a str>> {
        for (column, cell) in cells.iter().enumerate() {
            let label = self.labels.get(column).copied().unwrap_or_default();
            // Numbered nodes have an `id` beside their name.
            let is_name = Columns::find([label]).name.is_some();
            if is_name || Some(column) == self.columns.address || port(cell).is_err() {
                continue;
            }

            let mut words = label.split(|c: char| !c.is_alphanumeric());
            if label.is_empty() || words.any(|word| word.eq_ignore_ascii_case("port")) {
                return Ok(Some(cell));
            }
            let hint = format!("write port instead of {label} in the title, or delete this column");
            return Err(Mistake::new(cell, format!("{cell} could be a port; {hint}")));
        }
        Ok(None)
    }
}

/// Reads a line without a header. It begins with the name, or with the address as in `/etc/hosts`.
fn read(line: &str, is_legacy: bool) -> Parsed<'_, Entry<'_>> {
    if is_legacy && let Some(entry) = read_legacy(line) {
        return Ok(entry);
    }

    let words = words(line);
    let (&first, rest) = words.split_first().expect("lines without words were left out");
    match rest.iter().position(|word| is_address(word)) {
        None if is_address(first) => {
            let (ports, names): (Vec<_>, Vec<_>) = rest.iter().partition(|word| port(word).is_ok());
            if let [_, other, ..] = *ports {
                let reason = format!("{other} is a second port; delete one of them");
                return Err(Mistake::new(other, reason));
            }
            // Further names in `/etc/hosts` are aliases.
            entry(names.first().copied(), first, ports.first().copied())
        }
        None if rest.is_empty() => {
            let reason = format!("the host of {first} is missing; write {first} 127.0.0.1 7001");
            Err(Mistake::new(&line[line.trim_end().len()..], reason))
        }
        Some(at @ 1..) => {
            let (name, rest) = words.split_at(at + 1);
            let hint = format!("write {} {}", name.join("-"), rest.join(" "));
            let name = name.join(" ");
            let reason = format!("a name cannot contain blanks, and {name:?} does; {hint}");
            Err(Mistake::new(first, reason))
        }
        _ => named(first, rest),
    }
}

/// Whether to read lines as the first release did, where `10.0.0.1 p1` named a node 10.0.0.1 and
/// `p1: 10.0.0.1` named one `p1:`. That applies if another line or this node's name confirms it.
fn keeps_legacy_names(lines: &[&str], own: Option<&str>) -> bool {
    lines.iter().copied().filter_map(read_legacy).any(|node| {
        let name = node.peer.name.as_str();
        own == Some(name) || (bare(name) == name && !is_address(name))
    })
}

/// Whether the first release read this line as a node, even if it looks like a comment or JSON.
pub(super) fn is_legacy_node(line: &str) -> bool {
    read_legacy(line).is_some_and(|node| node.peer.name.as_str().contains(char::is_alphanumeric))
}

/// Reads a line as the first release did, which allowed more characters in names. Invisible
/// characters are the exception, because they are never intended.
fn read_legacy(line: &str) -> Option<Entry<'_>> {
    let mut words = line.split_whitespace();
    let name = words.next()?;
    let host = words.next()?;
    let port = words.next();
    if name.contains(INVISIBLE) || is_url(host) {
        return None;
    }

    let address = match port {
        None => Address::parse(host).ok()?,
        Some(_) if words.next().is_some() || Address::has_port(host) => return None,
        Some(port) => Address { host: Host::parse(host).ok()?, port: parse_port(port).ok()? },
    };
    let peer = Peer { name: Name::new(name).ok()?, address };
    Some(Entry { peer, name_at: name, address_at: host })
}

/// Reads what follows a name: a host, perhaps a port, and further fields, which are ignored.
fn named<'a>(name: &'a str, rest: &[&'a str]) -> Parsed<'a, Entry<'a>> {
    let host = rest[0];
    let has_port = Address::has_port(host);
    let further = if has_port { &rest[1..] } else { rest.get(2..).unwrap_or_default() };
    if has_value(further) {
        let word = further[0];
        let reason = if has_port && port(word).is_ok() {
            format!("{host:?} already has a port; write {name} {host}")
        } else {
            format!("unexpected {word:?}; write one \"name host port\" per line")
        };
        return Err(Mistake::new(word, reason));
    }

    let port_word = if has_port { None } else { rest.get(1).copied() };
    entry(Some(name), host, port_word)
}

/// Builds an entry. Without a name, the address is the name.
fn entry<'a>(
    name: Option<&'a str>,
    host: &'a str,
    port_word: Option<&'a str>,
) -> Parsed<'a, Entry<'a>> {
    let example = name.unwrap_or_default();
    let place = without_scheme(host);
    let wrong_host = |reason| Mistake::new(host, reason);

    let address = match port_word {
        None if is_url(host) && !Address::has_port(place) => {
            return Err(wrong_host(format!("{host:?} has no port; write {example} {place}:7001")));
        }
        // A name with a domain is the host, and not the name of a node on this machine.
        None if example.contains('.') && parse_port(host).is_ok() => {
            let reason = format!("{host:?} is a port without an address; write {example}:{host}");
            return Err(wrong_host(reason));
        }
        // A short name can be either.
        None if Host::parse(example).is_ok() && parse_port(host).is_ok() => {
            let remedy = format!(
                "write 127.0.0.1:{host}, or replace the line with {example}:{host} if {example} is the host"
            );
            return Err(wrong_host(format!("{host:?} is a port without an address; {remedy}")));
        }
        None => Address::parse(place).map_err(wrong_host)?,
        Some(word) if Address::has_port(place) => {
            return Err(Mistake::new(word, format!("{host:?} already has a port")));
        }
        Some(word) => Address {
            host: Host::parse_column(place).map_err(wrong_host)?,
            port: port(word).map_err(|error| {
                let hint = format!("such as {example} {host} 7001, or put # before a title");
                Mistake::new(word, format!("{error}, {hint}"))
            })?,
        },
    };

    let name_at = name.unwrap_or(host);
    let name = Name::new(name.unwrap_or(&address.to_string()));
    let name = name.map_err(|error| Mistake::new(name_at, error.to_string()))?;
    Ok(Entry { peer: Peer { name, address }, name_at, address_at: host })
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

/// The words of a line, without punctuation around them.
fn words(line: &str) -> Vec<&str> {
    let mut words = cells(line, None);
    // "p1=127.0.0.1:7001" and "p1:127.0.0.1:7001"
    if let Some(&first) = words.first() {
        let at_colon =
            first.split_once(':').filter(|(_, host)| !first.contains("::") && is_address(host));
        if let Some((name, host)) = first.split_once('=').or(at_colon) {
            words.splice(..1, [name, host].map(bare));
        }
    }

    words.retain(|word| !word.is_empty());
    words
}

/// The cells of a line, without blanks and quotes around them.
fn cells(line: &str, separator: Option<char>) -> Vec<&str> {
    match separator {
        Some(separator) => line.split(separator).map(bare).collect(),
        None => line.split(is_blank).map(bare).filter(|word| !word.is_empty()).collect(),
    }
}

/// Whether this character separates words.
fn is_blank(c: char) -> bool {
    c.is_whitespace() || [',', ';'].contains(&c) || INVISIBLE.contains(&c)
}

/// Removes the quotes around a word, and a trailing `:` or `=`.
fn bare(text: &str) -> &str {
    let is_edge = |c: char| is_blank(c) || QUOTES.contains(&c);
    text.trim_start_matches(is_edge).trim_end_matches(|c| is_edge(c) || [':', '='].contains(&c))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> String {
        crate::files::shown(parse(text, None))
    }

    #[test]
    fn basic_lines_are_parsed() {
        let text = "# the ring\r\n\r\np1 127.0.0.1 7001\r\np2\t127.0.0.1:7002   # the second\r\n  \
                    p3 ring.example.org\n\np4 [::1] 7004\np5 [::1]:7005\np6 [fe80::1]\n";
        let nodes = "p1 127.0.0.1:7001, p2 127.0.0.1:7002, p3 ring.example.org:7464, \
                     p4 [::1]:7004, p5 [::1]:7005, p6 [fe80::1]:7464";
        assert_eq!(shown(text), nodes);
        assert_eq!(shown("p1 h 1"), "p1 h:1", "the last line may lack its newline");
    }

    #[test]
    fn line_variants_are_parsed() {
        let same = "p1 127.0.0.1:7001, p2 localhost:7002";
        for text in [
            "p1,127.0.0.1,7001\np2,localhost,7002",
            "p1, 127.0.0.1, 7001\n\np2, localhost, 7002,,\n,,,,\n",
            "\"p1\";\"127.0.0.1\";\"7001\"\r\n\"p2\";\"localhost\";\"7002\"\r\n",
            "p1;127.0.0.1;7001.0\np2;localhost;7002.0",
            "p1\t127.0.0.1\t7001\rp2\tlocalhost\t7002\r",
            "p1\u{a0}127.0.0.1\u{a0}7001\n\u{feff}p2 localhost 7002",
            "sep=;\r\np1;127.0.0.1;7001\r\np2;localhost;7002",
            "p1: 127.0.0.1:7001\np2 : localhost:7002",
            "p1:127.0.0.1:7001\np2:localhost:7002",
            "p1=127.0.0.1:7001\np2 = localhost:7002",
            "\"p1\": \"127.0.0.1:7001\",\n“p2”: “localhost:7002”",
            "p1 http://127.0.0.1:7001/\np2 tcp://localhost:7002",
            "127.0.0.1:7001 p1\nlocalhost:7002 p2",
            "127.0.0.1 p1 7001\nlocalhost:7002 p2",
            "127.0.0.1 7001 p1\np2 localhost 7002 backup",
            "name host port\np1 127.0.0.1 7001\np2 localhost 7002",
            "Name;Host;Port\np1;127.0.0.1;7001\np2;localhost;7002",
            "Port,Role,IP Address,Node\n7001,,127.0.0.1,p1\n7002,backup,localhost,p2",
            "name\taddress\np1\t127.0.0.1:7001\np2\tlocalhost:7002",
            "IP Name\n127.0.0.1:7001 p1\nlocalhost:7002 p2",
            "name host\np1 127.0.0.1 7001\np2 localhost 7002",
            "Our ring,,\n,,\nname,host,port\np1,127.0.0.1,7001\np2,localhost,7002",
            "name,host,port (tcp)\np1,127.0.0.1,7001\np2,localhost,7002",
            "Listen-Port;ID;Name;IP\n7001;1;p1;127.0.0.1\n7002;2;p2;localhost",
            "nome endereço porta\np1 127.0.0.1 7001\np2 localhost 7002",
        ] {
            assert_eq!(shown(text), same, "{text:?}");
        }
    }

    #[test]
    fn address_is_the_default_name() {
        let same = "127.0.0.1:7001 127.0.0.1:7001, [::1]:7002 [::1]:7002";
        for text in [
            "127.0.0.1:7001\n[::1]:7002",
            "127.0.0.1 7001\n::1 7002",
            "host port\n127.0.0.1 7001\n::1 7002",
            "http://127.0.0.1:7001\nhttp://[::1]:7002/",
        ] {
            assert_eq!(shown(text), same, "{text:?}");
        }
    }

    #[test]
    fn title_is_no_node() {
        for title in ["Lab machines", "our nodes", "Token ring"] {
            assert_eq!(shown(&format!("{title}\np1 h 7001\np2 h:7002")), "p1 h:7001, p2 h:7002");
        }

        assert_eq!(shown("Ana laptop\nbo desktop 7002"), "Ana laptop:7464, bo desktop:7002");
        assert_eq!(shown("p1 ring\np2 desktop"), "p1 ring:7464, p2 desktop:7464");
    }

    #[test]
    fn etc_hosts_is_parsed() {
        let nodes = shown("10.0.0.1 p1\n10.0.0.2 p2.example.org p2\n[::1] p3");
        assert_eq!(nodes, "p1 10.0.0.1:7464, p2.example.org 10.0.0.2:7464, p3 [::1]:7464");
    }

    #[test]
    fn legacy_lines_keep_their_meaning() {
        for (text, nodes) in [
            ("node host 7001\np2 h 7002", "node host:7001, p2 h:7002"),
            ("host machine 7001\np2 h 7002", "host machine:7001, p2 h:7002"),
            ("node host\np2 h 7002", "node host:7464, p2 h:7002"),
            ("a;b h 1\na=b h 2", "a;b h:1, a=b h:2"),
            ("10.0.0.1 10.0.0.2\na:7 10.0.0.3", "10.0.0.1 10.0.0.2:7464, a:7 10.0.0.3:7464"),
            ("db:1 dbhost\np2 h 7002", "db:1 dbhost:7464, p2 h:7002"),
            ("p2 h 7002\n10.0.0.1 web1 7001", "p2 h:7002, 10.0.0.1 web1:7001"),
            ("p1: 10.0.0.1 7001\np2 h 7002", "p1: 10.0.0.1:7001, p2 h:7002"),
            ("//a h 1\nsep=x h 2", "//a h:1, sep=x h:2"),
        ] {
            assert_eq!(shown(text), nodes, "{text:?}");
        }
    }

    #[test]
    fn own_name_resolves_ambiguity() {
        for (text, old, new) in [
            ("10.0.0.1 web1 7001\n10.0.0.2 web2 7001", "10.0.0.1", "web1"),
            ("p1: 10.0.0.1 7001\np2: 10.0.0.2 7001", "p1:", "p1"),
            ("name host\np1 h 7001", "name", "p1"),
        ] {
            for name in [old, new] {
                assert_eq!(parse(text, Some(name)).unwrap()[0].name.as_str(), name, "{text:?}");
            }
        }
    }

    #[test]
    fn errors_have_position_and_reason() {
        for (text, line, column, reason) in [
            ("", 1, 1, "lists no addresses"),
            ("# nobody\n\n", 1, 1, "lists no addresses"),
            ("name,host,port\n", 1, 1, "lists no addresses"),
            ("p1", 1, 3, "the host of p1 is missing"),
            ("p1 h\np2   # later\n", 2, 3, "the host of p2 is missing"),
            ("p1 h 7001 7", 1, 11, "unexpected"),
            ("p1 h 7001 p2 h 7002", 1, 11, "one \"name host port\" per line"),
            ("Ana Silva 127.0.0.1 7001", 1, 1, "write Ana-Silva 127.0.0.1 7001"),
            ("p2 h\n  \"Ana Silva\";h:1", 2, 4, "write Ana-Silva h:1"),
            ("p1 http://h", 1, 4, "has no port; write p1 h:7001"),
            ("name.example,6729", 1, 14, "write name.example:6729"),
            ("north-hall,4101", 1, 12, "with north-hall:4101 if north-hall is the host"),
            ("p1 6729", 1, 4, "write 127.0.0.1:6729"),
            ("p1 h port", 1, 6, "not a port"),
            ("ana ana.local laptop\nbob bob.local 7002", 1, 15, "\"laptop\" is not a port"),
            ("Machines of our class\np1 h 1", 1, 13, "put # before a title"),
            ("p1 h 0", 1, 6, "not a port"),
            ("10.0.0.1 p1 7001 7002", 1, 18, "a second port"),
            ("name,ip,seat\np1,10.0.0.1,7001", 2, 13, "write port instead of seat"),
            ("p1 h 65536", 1, 6, "not a port"),
            ("p1 h -1", 1, 6, "not a port"),
            ("p1 h:7001 7002", 1, 11, "already has a port"),
            ("p1 h:70001", 1, 4, "not a port"),
            ("p1\t::1", 1, 4, "brackets"),
            ("p1 [::1 7001", 1, 4, "not an IPv6 address"),
            ("p1 [::x]:7001", 1, 4, "not an IPv6 address"),
            ("p1 256.0.0.1", 1, 4, "not an IPv4 address"),
            ("p1 a_b/c", 1, 4, "neither"),
            ("p\u{7} h", 1, 1, "cannot contain"),
            ("p1 a\np1 b", 2, 1, "the name p1 is used twice"),
            ("p1 a 1\n  p2 a:1", 2, 6, "a:1 is already the address of p1"),
            ("p1 A\np2 a.", 2, 4, "is already the address of p1"),
            ("p1 A\np2 A", 2, 4, "without a port, an entry has port 7464; write p2 a 7002"),
            ("p1 [::1]\np2 [0::1]:7464", 2, 4, "is already the address of p1"),
            ("ä h 1\nö ß", 2, 3, "xn--"),
        ] {
            let wrong = parse(text, None).unwrap_err();
            assert_eq!((wrong.line, wrong.column), (line, column), "{text:?}: {wrong}");
            assert!(wrong.reason.contains(reason), "{text:?}: {wrong}");
        }
        let long = format!("{} h", "n".repeat(65));
        assert!(parse(&long, None).unwrap_err().reason.contains("at most 64 bytes"));
    }
}
