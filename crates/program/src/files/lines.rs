//! Parses a text with one node per line: `name host port`, `name host:port` or `name host`. It also
//! accepts tables, as spreadsheets save them, and the order of `/etc/hosts`.

use super::{
    Entry, Mistake, ParseError, Parsed, Peer,
    columns::Columns,
    has_value,
    header::{Header, Layout, Values},
    is_address, is_comment, port,
    rows::{self, INVISIBLE, Row, bare, before_comment, is_formula_error},
    without_duplicates,
};
use roundelay::Name;
use roundelay_client::address::{Address, Host, is_url, parse_port, without_scheme};

/// The separators of a table with a header. Without one, tabs count as blanks.
const SEPARATORS: [u8; 3] = *b";\t,";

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

type ParsedEntry<'a> = Parsed<Entry<&'a str>, &'a str>;

/// Parses a text with one node per line. `own` is the name of this node, if it is known.
pub(super) fn parse(text: &str, own: Option<&str>) -> Result<Vec<Peer>, ParseError> {
    // Spreadsheets on old Macs end lines with `\r` alone.
    let text = if text.contains('\n') { text } else { &text.replace('\r', "\n") };

    let (separator, layout) = choose_form(text, own);
    let rows: Vec<Row<'_>> = match separator {
        Some(separator) => rows::split(text, separator).collect(),
        None => text.lines().map(Row::of_line).collect(),
    };

    let peers = read_rows(&rows, layout, own).map_err(|Mistake { at, reason }| {
        let place = text.substr_range(rows::source_of(&rows, at));
        ParseError::at(text, place.map_or(0, |place| place.start), reason)
    })?;
    if peers.is_empty() {
        let reason = "the file lists no addresses; write one \"name host port\" per line, such as \
                      p1 127.0.0.1 7001";
        return Err(ParseError::at(text, 0, reason));
    }
    Ok(peers)
}

/// Chooses the separator of the cells: that of the header, or else the first comma or semicolon.
fn choose_form(text: &str, own: Option<&str>) -> (Option<u8>, Layout) {
    let has_header = |separator: &u8| {
        let rows = rows::split(text, *separator).filter(has_content);
        let first: Vec<Row<'_>> = rows.take(HEADER_LINE_MAX + 1).collect();
        split_header(&Vec::from_iter(&first), Layout::Cells, own).0.is_some()
    };
    if let Some(separator) = SEPARATORS.into_iter().find(has_header) {
        return (Some(separator), Layout::Cells);
    }

    let lines = text.lines().filter(|line| !is_comment(line)).map(before_comment);
    (lines.flat_map(str::bytes).find(|byte| b",;".contains(byte)), Layout::Words)
}

fn read_rows<'a>(
    rows: &'a [Row<'_>],
    layout: Layout,
    own: Option<&str>,
) -> Parsed<Vec<Peer>, &'a str> {
    rows.iter().try_for_each(Row::check_quotes)?;

    let rows: Vec<&Row<'_>> = rows.iter().filter(|row| has_content(row)).collect();
    let (header, rows) = split_header(&rows, layout, own);
    let rows = if header.is_some() { rows } else { without_title(rows, own)? };

    let is_legacy = keeps_legacy_names(rows, own);
    let is_plain = header.is_none() && lists_only_hosts(rows);

    let own_rows = || rows.iter().filter(|row| own.is_some_and(|own| row.line().contains(own)));
    let has_own_name = own_rows().any(|row| row.words().first().copied() == own);
    // `p1 web1, 7001` looks like `Ana Silva, 7001`, so only the name of this node tells that it has a host.
    let is_mixed =
        own_rows().filter_map(|row| row.mixed_words()).flatten().any(|it| Some(it) == own);

    let mut entries = Vec::new();
    for row in rows {
        let values = match &header {
            Some(header) if header.is_repeated_by(row) => continue,
            Some(header) => header.read(row)?,
            None => None,
        };

        entries.push(match values {
            Some(Values { name, host, port }) => entry(name, host, port)?,
            None if is_legacy && let Some(entry) = read_legacy(row) => entry,
            None if is_mixed && let Some(words) = row.mixed_words() => {
                read(row.line(), &words, has_own_name)?
            }
            None => match &*row.words() {
                [] => continue,
                [host] if is_plain && !is_address(host) => entry(Some(host), host, None)?,
                words => read(row.line(), words, has_own_name)?,
            },
        });
    }
    without_duplicates(entries)
}

/// Whether a row is neither empty, nor a comment, nor the line `sep=;` of Excel.
fn has_content(row: &Row<'_>) -> bool {
    let line = row.line();
    let is_other = is_comment(line) || line.starts_with("sep=");
    !row.is_empty() && (!is_other || is_legacy_node(line))
}

/// Splits off the header, and the caption of a spreadsheet above it.
fn split_header<'a, 'b, 'c>(
    rows: &'c [&'a Row<'b>],
    layout: Layout,
    own: Option<&str>,
) -> (Option<Header<'a>>, &'c [&'a Row<'b>]) {
    for (at, row) in rows.iter().enumerate().take(HEADER_LINE_MAX) {
        let words = row.words();
        let others = &rows[at + 1..];

        // `node host` stays a node as in the first release, but `name` and `port` in the first line are labels.
        let is_reserved =
            |word: &&str| ["name", "port"].iter().any(|label| word.eq_ignore_ascii_case(label));
        let is_node = read_legacy(row).is_some_and(|node| {
            let is_own = own == Some(node.peer.name.as_str());
            at > 0 || others.is_empty() || is_own || !words.iter().any(is_reserved)
        });

        if !is_node && let Some(header) = Header::of(row, layout) {
            return (Some(header), others);
        }
        if has_value(&words) {
            break;
        }
    }
    (None, rows)
}

/// Leaves out the title of a list without a header. Refuses labels that make no header, because they are no node either.
fn without_title<'a, 'b, 'c>(
    rows: &'c [&'a Row<'b>],
    own: Option<&str>,
) -> Parsed<&'c [&'a Row<'b>], &'a str> {
    let [first, others @ ..] = rows else { return Ok(rows) };
    let words = first.words();
    if others.is_empty() || has_value(&words) {
        return Ok(rows);
    }

    let has_port =
        |row: &&Row<'_>| row.words().iter().any(|it| port(it).is_ok() || Address::is_complete(it));
    let labels_hosts = is_label(&words.concat()) && others.iter().all(|row| row.words().len() == 1);
    let names_list =
        matches!(*words, [_, last] if is_list_word(last)) && others.iter().all(has_port);
    if labels_hosts || names_list {
        return Ok(others);
    }

    // In a table, a name and its host have a cell each.
    let filled = |row: &Row<'_>| row.cells().iter().filter(|cell| !cell.is_empty()).count();
    if words.len() > 1
        && filled(first) == 1
        && others.iter().all(|row| filled(row) > 1)
        && words.first().copied() != own
    {
        // A spreadsheet gives its caption as many cells as the other rows have.
        let is_caption = first.cells().len() > 1;
        let reason = "this line is no row of the table; separate its values like the others, or put # before a title";
        return if is_caption { Ok(others) } else { Err(Mistake::new(first.line(), reason)) };
    }

    let has_label = Columns::find(words.iter().copied()).address.is_some()
        || words.iter().any(|word| word.eq_ignore_ascii_case("name"));
    let is_table = first.cells().len() > 1 || first.line().contains('\t');
    let is_node = read_legacy(first).is_some() && Header::of(first, Layout::Words).is_some();
    if has_label && is_table && !is_node && words.first().copied() != own {
        let reason = "this title line does not say where the names and the addresses are; call those \
                      columns name and host";
        return Err(Mistake::new(first.line(), reason));
    }
    Ok(rows)
}

/// Whether each line has only a host. A single word is more likely an unfinished line, unless it has a domain.
fn lists_only_hosts(rows: &[&Row<'_>]) -> bool {
    rows.iter().all(|row| row.words().len() == 1)
        && (rows.len() > 1 || rows.iter().any(|row| row.line().contains('.')))
}

/// Whether a word is the title of a list of hosts.
fn is_label(word: &str) -> bool {
    let labels = ["address", "host", "hostname", "ip", "ipaddress", "name"];
    labels.iter().any(|label| word.eq_ignore_ascii_case(label)) || is_list_word(word)
}

fn is_list_word(word: &str) -> bool {
    LIST_WORDS.iter().any(|known| word.eq_ignore_ascii_case(known))
}

/// Reads a line without a header. It begins with the name, or with the address as in `/etc/hosts`.
///
/// `has_own_name` says that a line begins with the name of this node, so that names may look like addresses.
fn read<'a>(line: &'a str, words: &[&'a str], has_own_name: bool) -> ParsedEntry<'a> {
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
        Some(at) if is_address(first) && (at > 0 || !(has_own_name || is_name_of(first, rest))) => {
            let second = rest[at];
            let reason =
                format!("{first} and {second} are both addresses; write one machine per line");
            Err(Mistake::new(second, reason))
        }
        Some(at @ 1..) => Err(name_with_blanks(&words[..=at], &rest[at..])),
        _ => named(first, rest),
    }
}

/// Whether an address is the name of the machine whose host and port follow, and not a second machine.
fn is_name_of(name: &str, rest: &[&str]) -> bool {
    let has_port_column = rest.get(1).is_some_and(|word| port(word).is_ok());
    let is_own_address = |Entry { peer, .. }: Entry<_>| {
        [peer.address.to_string(), peer.address.host.to_string()].contains(&name.to_lowercase())
    };

    (has_port_column && !Address::has_port(name)) || named(name, rest).is_ok_and(is_own_address)
}

fn name_with_blanks<'a>(name: &[&'a str], rest: &[&str]) -> Mistake<&'a str> {
    let hint = format!("write {} {}", name.join("-"), rest.join(" "));
    let reason = format!("a name cannot contain blanks, and {:?} does; {hint}", name.join(" "));
    Mistake::new(name[0], reason)
}

/// Whether to read lines as the first release did, where `10.0.0.1 p1` named a node 10.0.0.1 and
/// `p1: 10.0.0.1` named one `p1:`. That applies if another line or this node's name confirms it.
fn keeps_legacy_names(rows: &[&Row<'_>], own: Option<&str>) -> bool {
    rows.iter().filter_map(|row| read_legacy(row)).any(|node| {
        let name = node.peer.name.as_str();
        own == Some(name) || (bare(name) == name && !is_address(name))
    })
}

/// Whether the first release read this line as a node, even if it looks like a comment or JSON.
pub(super) fn is_legacy_node(line: &str) -> bool {
    let node = read_legacy_line(line);
    node.is_some_and(|node| node.peer.name.as_str().contains(char::is_alphanumeric))
}

/// Reads a row as the first release did. A name may contain semicolons, but `p1;h;7001;my laptop` is a row of a table.
fn read_legacy<'a>(row: &Row<'a>) -> Option<Entry<&'a str>> {
    let entry = read_legacy_line(row.line())?;
    if !bare(entry.name_at).contains(';') {
        return Some(entry);
    }

    let cells = row.cells();
    let is_table = cells.iter().any(|cell| is_address(cell))
        || cells.iter().skip(2).any(|cell| port(cell).is_ok());
    (!is_table).then_some(entry)
}

/// Reads a line as the first release did, which allowed more characters in names. Invisible
/// characters are the exception, because they are never intended.
fn read_legacy_line(line: &str) -> Option<Entry<&str>> {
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
fn named<'a>(name: &'a str, rest: &[&'a str]) -> ParsedEntry<'a> {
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
fn entry<'a>(name: Option<&'a str>, host: &'a str, port_word: Option<&'a str>) -> ParsedEntry<'a> {
    if let Some(cell) =
        [name, Some(host), port_word].into_iter().flatten().find(|it| is_formula_error(it))
    {
        return Err(Mistake::new(
            cell,
            format!("{cell} is an error of the spreadsheet; correct that cell"),
        ));
    }
    if let Some(name) = name.filter(|name| name.contains(char::is_whitespace)) {
        let words: Vec<&str> = name.split_whitespace().collect();
        let rest: Vec<&str> = [host].into_iter().chain(port_word).collect();
        return Err(name_with_blanks(&words, &rest));
    }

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

        assert_eq!(shown("Lab machines\nh:1\nh:2"), "h:1 h:1, h:2 h:2");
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
            ("10.0.0.1 10.0.0.2 7001", "10.0.0.1 10.0.0.2:7001"),
            ("10.0.0.1 10.0.0.1\na:7 a:7", "10.0.0.1 10.0.0.1:7464, a:7 a:7"),
            ("db:1 dbhost\np2 h 7002", "db:1 dbhost:7464, p2 h:7002"),
            ("p2 h 7002\n10.0.0.1 web1 7001", "p2 h:7002, 10.0.0.1 web1:7001"),
            ("p1: 10.0.0.1 7001\np2 h 7002", "p1: 10.0.0.1:7001, p2 h:7002"),
            ("name host port\nn=1 h 1", "n=1 h:1"),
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
    fn own_name_may_look_like_an_address() {
        for text in ["10.0.0.1 10.0.0.2\na:7 10.0.0.3", "10.0.0.1,10.0.0.2\na:7,10.0.0.3"] {
            let nodes = crate::files::shown(parse(text, Some("a:7")));
            assert_eq!(nodes, "10.0.0.1 10.0.0.2:7464, a:7 10.0.0.3:7464");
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
            ("p2 h 2\n  \"Ana Silva\";h:1", 2, 4, "write Ana-Silva h:1"),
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
            ("name,note,ip\np1,\"a \"\"b\"\"\nc\",h:x", 3, 4, "not a port"),
            ("p1,h,1\r\n\r\np2,h,1", 3, 4, "already the address of p1"),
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
