//! Keeps the memory of the [join check](roundelay_core::stray) in the data directory.
//!
//! `addresses.txt` has a line `own host:port` for each machine that the group has contained, and a
//! line `other host:port [name]` if a join address leads to another group. A group that has only ever had
//! one member has a line `alone [host:port …]`, with the join addresses that may stay silent. Invalid lines are skipped.

use super::saver::Saver;
use crate::file;
use roundelay_core::{
    Name,
    stray::{ADDRESSES_MAX, Contact, Memory},
};
use std::{fs, io, path::Path};

pub(super) const FILE: &str = "addresses.txt";

/// The file of a running node. Dropping it waits until the last change is written.
pub(crate) struct AddressFile {
    /// `None` if there is no file, because an earlier version has used the directory.
    memory: Option<Memory>,
    saver: Saver<String>,
}

impl AddressFile {
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        let path = dir.join(FILE);
        let memory = load(dir);

        let what = path.display().to_string();
        let saver = Saver::start(what, move |text: &String| file::replace(&path, text.as_bytes()))?;
        Ok(Self { memory, saver })
    }

    pub(crate) fn memory(&self) -> Option<&Memory> {
        self.memory.as_ref()
    }

    /// Replaces the file, if anything has changed.
    pub(crate) fn save(&mut self, memory: &Memory) {
        if self.memory() != Some(memory) {
            self.saver.save(format(memory));
            self.memory = Some(memory.clone());
        }
    }
}

pub(super) fn load(dir: &Path) -> Option<Memory> {
    fs::read(dir.join(FILE)).ok().map(|bytes| parse(&String::from_utf8_lossy(&bytes)))
}

fn parse(text: &str) -> Memory {
    let mut memory = Memory::default();
    for line in text.lines() {
        let mut words = line.split_whitespace();
        match (words.next(), words.next()) {
            (Some("own"), Some(address)) if memory.own.len() < ADDRESSES_MAX => {
                memory.own.push(address.into());
            }
            (Some("other"), Some(address)) => {
                let name = words.next().and_then(|name| Name::new(name).ok());
                memory.other = Some(Contact::new(address, name));
            }
            (Some("alone"), first) => {
                memory.accepted = Some(first.into_iter().chain(words).map(Into::into).collect());
            }
            _ => {}
        }
    }

    memory
}

fn format(memory: &Memory) -> String {
    let own = memory.own.iter().map(|address| format!("own {address}\n"));
    let other = memory.other.iter().map(|Contact { address, name, .. }| match name {
        Some(name) => format!("other {address} {name}\n"),
        None => format!("other {address}\n"),
    });

    let alone = memory.accepted.iter().map(|addresses| {
        let line = addresses.iter().fold("alone".to_owned(), |line, it| line + " " + it);
        line + "\n"
    });

    own.chain(other).chain(alone).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_lines_are_skipped() {
        let full = "own a:1\nown [::1]:2\nother b:3 web1\nalone c:4 d:5\n";
        for text in [full, "other b:3\n", "alone\n", ""] {
            assert_eq!(format(&parse(text)), text);
            assert_eq!(format(&parse(&format!("own\n\u{fffd} x\n\n{text}"))), text);
        }
    }
}
