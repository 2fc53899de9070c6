//! Remembers the members of the group, in text files of the data directory.
//!
//! `members.txt` has a line `name host:port` for each other member, which operators may edit. An
//! observer also lists a few other observers.
//! `names.txt` has the names of current and recent members, because a delivery contains only a hash
//! of its sender's name.
//! `others.txt` has the lines of the nodes that the only member of a group expects, such as its observers.
//! The files are only hints for the next start, so invalid lines are skipped.

use super::{encoding::decode, saver::Saver};
use crate::file;
use roundelay_core::Name;
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Read as _},
    path::Path,
};

pub(super) const ADDRESSES: &str = "members.txt";
pub(super) const NAMES: &str = "names.txt";
pub(super) const OTHERS: &str = "others.txt";
/// The maximum number of saved addresses. No group has this many members.
const ADDRESSES_MAX: usize = 256;
/// The maximum number of names to read. A node never saves this many.
const NAMES_READ_MAX: usize = 1 << 16;
/// The rest of a longer file is ignored. The limit is above the size of the most names.
const FILE_BYTES_MAX: u64 = 8 << 20;

/// The name of a member and its address, `host:port`.
pub(crate) type Contact = (Name, String);

/// What a node knows about the members of its group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Roster {
    /// The names and addresses of the other members.
    pub(crate) contacts: Vec<Contact>,
    /// The names of members and former members.
    pub(crate) names: BTreeSet<Name>,
    /// The nodes that could confirm a rumor, if this node is the only member.
    pub(crate) others: Vec<Contact>,
}

/// The files of a running node. Dropping it waits until the last change is written.
pub(crate) struct Members {
    known: Roster,
    saver: Saver<Roster>,
}

impl Members {
    /// Reads the files of an earlier instance.
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        let known = load(dir);
        let what = format!("the addresses of the other members in {}", dir.display());

        let dir = dir.to_owned();
        let saver = Saver::start(what, move |known| save(&dir, known))?;
        Ok(Self { known, saver })
    }

    pub(crate) fn known(&self) -> &Roster {
        &self.known
    }

    /// Replaces the files, if anything has changed.
    pub(crate) fn save(&mut self, known: Roster) {
        if known != self.known {
            self.saver.save(known.clone());
            self.known = known;
        }
    }
}

pub(super) fn load(dir: &Path) -> Roster {
    let contacts = |file: &str| {
        let all = read(&dir.join(file), "`name host:port`", parse_contact);
        all.into_iter().take(ADDRESSES_MAX).collect::<Vec<_>>()
    };
    let names = read(&dir.join(NAMES), "a name", parse_name);

    Roster {
        contacts: contacts(ADDRESSES),
        names: names.into_iter().take(NAMES_READ_MAX).collect(),
        others: contacts(OTHERS),
    }
}

/// Reads the valid lines of a file, and warns of the others. `expected` describes a valid line.
fn read<T>(path: &Path, expected: &str, parse: fn(&str) -> Option<T>) -> Vec<T> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    let path = path.display();
    if let Err(error) = read
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "cannot read {path}; starting without it");
    }

    let (items, skipped) = parse_lines(&bytes, parse);
    if let Some(first) = skipped.first() {
        let count = skipped.len();
        tracing::warn!(
            count,
            "{path}:{first}: this line is not {expected}; invalid lines are skipped"
        );
    }

    items
}

/// Returns the items of the valid lines, and the numbers of the lines that are neither valid nor comments.
fn parse_lines<T>(bytes: &[u8], parse: fn(&str) -> Option<T>) -> (Vec<T>, Vec<usize>) {
    let text = decode(bytes).replace("\r\n", "\n");

    let mut items = Vec::new();
    let mut skipped = Vec::new();
    for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
        let line = line.trim_start_matches('\u{feff}').trim();
        match parse(line) {
            Some(item) => items.push(item),
            None if line.is_empty() || line.starts_with('#') => {}
            None => skipped.push(number),
        }
    }

    (items, skipped)
}

fn parse_name(text: &str) -> Option<Name> {
    if !is_intact(text) {
        return None;
    }
    Name::new(text).ok()
}

/// Parses `name host:port`, which a comment may follow.
fn parse_contact(line: &str) -> Option<Contact> {
    let words: Vec<&str> =
        line.split_whitespace().take_while(|word| !word.starts_with('#')).collect();
    let [name, address] = *words else { return None };

    let (host, port) = address.rsplit_once(':')?;
    if !is_intact(host) || port.parse::<u16>().is_err() {
        return None;
    }

    Some((parse_name(name)?, address.to_owned()))
}

fn is_intact(text: &str) -> bool {
    !text.contains(|c: char| c == char::REPLACEMENT_CHARACTER || c.is_control())
}

fn save(dir: &Path, known: &Roster) -> io::Result<()> {
    let line = |(name, address): &Contact| format!("{name} {address}");
    replace(dir, ADDRESSES, known.contacts.iter().take(ADDRESSES_MAX).map(line))?;
    replace(dir, NAMES, known.names.iter().map(ToString::to_string))?;

    // Most nodes never need this file.
    if !known.others.is_empty() || dir.join(OTHERS).exists() {
        replace(dir, OTHERS, known.others.iter().map(line))?;
    }
    Ok(())
}

/// Replaces a file with these lines as a whole, unless it has them. Every node of a fleet saves when the members change.
fn replace(dir: &Path, name: &str, lines: impl Iterator<Item = String>) -> io::Result<()> {
    let text: String = lines.map(|line| line + "\n").collect();
    let path = dir.join(name);

    let has_size = fs::metadata(&path).is_ok_and(|saved| saved.len() == text.len() as u64);
    if has_size && fs::read(&path).is_ok_and(|saved| saved == text.as_bytes()) {
        return Ok(());
    }
    file::replace(&path, text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{testing::name, wire::tests::random::check};

    fn contacts(bytes: &[u8]) -> (Vec<String>, Vec<usize>) {
        let (contacts, skipped) = parse_lines(bytes, parse_contact);
        (contacts.iter().map(|(name, address)| format!("{name} {address}")).collect(), skipped)
    }

    #[test]
    fn files_of_all_editors_are_read() {
        let windows = || "\u{feff}web1 h:1\r\nbüro h:2\r\n".encode_utf16();
        for bytes in [
            "\u{feff}web1 h:1\r\nbüro h:2\r\n".into(),
            "web1 h:1\rbüro h:2".into(),
            " web1\u{a0}h:1  # moved\n\n\u{feff}büro\th:2\n".into(),
            [b"# B\xfcro\nweb1 h:1 # B\xfcro\n", "büro h:2".as_bytes()].concat(),
            windows().flat_map(u16::to_le_bytes).collect(),
            windows().flat_map(u16::to_be_bytes).collect::<Vec<u8>>(),
        ] {
            assert_eq!(
                contacts(&bytes),
                (vec!["web1 h:1".into(), "büro h:2".into()], vec![]),
                "{bytes:?}"
            );
        }
    }

    #[test]
    fn bad_byte_costs_its_line() {
        let read = contacts(b"b\xfcro h:1\r\nweb2 h:2\r\nweb3 h\0:3\r\n");
        assert_eq!(read, (vec!["web2 h:2".into()], vec![1, 3]));
        assert_eq!(parse_lines(b"b\xfcro\nweb2 \n", parse_name), (vec![name("web2")], vec![1]));
    }

    #[test]
    fn fuzz_damage_stays_in_its_line() {
        check(1_000, |random| {
            let lines = random.list(3..=3, |random| {
                let name = random.text(8, "web1.ü");
                let host = random.text(8, "db.1[:]");
                format!("{name} {host}:{}", random.below(1 << 16))
            });
            assert_eq!(contacts(lines.join("\n").as_bytes()), (lines.clone(), vec![]));

            let damaged = random.corrupt(lines[1].as_bytes());
            let (read, _) =
                contacts(&[lines[0].as_bytes(), &damaged, lines[2].as_bytes()].join(&b'\n'));
            assert_eq!((read.first(), read.last()), (lines.first(), lines.last()));
        });
    }

    #[test]
    fn unreadable_lines_are_skipped() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(load(dir.path()), Roster::default());

        let contacts = [("web1", "10.0.0.4:7464"), ("web2", "[::1]:7")];
        let known = Roster {
            contacts: contacts.map(|(member, address)| (name(member), address.to_owned())).into(),
            names: ["web1", "web3"].map(name).into(),
            others: vec![(name("edge"), "h:9".into())],
        };
        for known in [known.clone(), Roster { others: Vec::new(), ..known }] {
            save(dir.path(), &known).unwrap();
            assert_eq!(load(dir.path()), known);
        }

        fs::write(dir.path().join(ADDRESSES), "web1\n\nweb2  h:x\n# web3 h:1\nweb4\th:1 \n")
            .unwrap();
        fs::write(dir.path().join(NAMES), "\nweb 3\nweb5").unwrap();
        let known = Roster {
            contacts: vec![(name("web4"), "h:1".into())],
            names: [name("web5")].into(),
            others: Vec::new(),
        };
        assert_eq!(load(dir.path()), known);
    }
}
